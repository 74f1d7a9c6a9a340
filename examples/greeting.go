// Stores and reads a key with only the standard library: go run greeting.go
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"strings"
	"time"
)

var client = http.Client{Timeout: 10 * time.Second}

func call(method, key, body string) (int, string) {
	address := "http://localhost:8001/v1/kv/" + url.PathEscape(key)
	request, err := http.NewRequest(method, address, strings.NewReader(body))
	if err != nil {
		log.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()
	value, err := io.ReadAll(response.Body)
	if err != nil {
		log.Fatal(err)
	}
	return response.StatusCode, string(value)
}

func main() {
	status, _ := call("PUT", "greeting", "hello")
	fmt.Println(status)                      // 201
	fmt.Println(call("GET", "greeting", "")) // 200 hello
}
