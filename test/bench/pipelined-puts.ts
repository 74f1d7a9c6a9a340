/** Sends very many puts to one node, several at a time on each connection. It takes little processor time itself. */

import { once } from "node:events";
import { connect } from "node:net";

export interface PipelinedPuts {
  readonly port: number;
  readonly count: number;
  readonly connections: number;
  /** Requests that are under way on each connection. */
  readonly requests: number;
  /** The key and the additional header lines of a put. */
  readonly put: (at: number) => { readonly key: string; readonly headers: string };
  readonly value: string;
  /** A put that is answered with one of these statuses is sent again. Every other status than 201 is an error. */
  readonly retried?: readonly string[];
}

const statusLine = "HTTP/1.1 ";

export async function sendPuts(options: PipelinedPuts): Promise<void> {
  const { port, count, connections, requests, put, value, retried = [] } = options;
  const end = `Content-Length: ${value.length}\r\n\r\n${value}`;
  const again: number[] = [];
  let next = 0;
  const load = async (): Promise<void> => {
    const socket = connect(port, "127.0.0.1").setEncoding("latin1");
    await once(socket, "connect");
    const underWay: number[] = [];
    const send = (): void => {
      let sent = "";
      while (underWay.length < requests && (again.length > 0 || next < count)) {
        const at = again.pop() ?? next++;
        const { key, headers } = put(at);
        sent += `PUT /v1/kv/${key} HTTP/1.1\r\nHost: localhost\r\n${headers}${end}`;
        underWay.push(at);
      }
      if (underWay.length === 0) socket.end();
      else if (sent !== "") socket.write(sent);
    };
    let text = "";
    send();
    for await (const chunk of socket) {
      text += chunk as string;
      for (
        let at = text.indexOf(statusLine);
        at >= 0 && text.length >= at + 12;
        at = text.indexOf(statusLine)
      ) {
        const status = text.slice(at + statusLine.length, at + 12);
        const answered = underWay.shift() ?? 0;
        if (retried.includes(status)) again.push(answered);
        else if (status !== "201") throw new Error(`a PUT was answered with ${status}`);
        text = text.slice(at + 12);
      }
      if (!socket.writableEnded) send();
    }
    if (underWay.length > 0) throw new Error("the node has closed a connection");
  };
  await Promise.all(Array.from({ length: connections }, load));
}
