{{- /*
Existing installations depend on the names, the selector, serviceName, podManagementPolicy and the claims.
Kubernetes cannot change them, so they do not have the name or the labels of the release.
*/ -}}
{{- $replicas := int .Values.replicas }}
{{- include "kv.checks" . }}
{{- $members := list }}
{{- range until $replicas }}
{{- $members = append $members (printf "%d=kv-%d.kv:63001/kv-%d.kv:8001" (add1 .) . .) }}
{{- end }}
{{- $tls := .Values.tls.secretName }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty $tls) -}}
# The nodes of kv. docs/operate/kubernetes.md has the steps.
apiVersion: v1
kind: Service
metadata:
  name: kv
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes look for each other before they are ready
  selector: { app: kv }
  ports:
    - { name: http, port: 8001 }
    - { name: raft, port: 63001 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
spec:
  serviceName: kv
  replicas: {{ $replicas }}
  podManagementPolicy: Parallel # the first start waits for all nodes
  # A rolling update would restart a pod while another one is down. After a change, run replace-pods.sh.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: kv }
  template:
    metadata:
      labels: { app: kv }
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: kv }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: kv }
      {{- include "kv.pod" . | nindent 6 }}
      containers:
        - name: kv
          {{- include "kv.container" . | nindent 10 }}
          command: [sh, -c]
          args:
            # [::] serves IPv6 and IPv4, unless the kernel lacks IPv6.
            - |
              if [ -e /proc/net/if_inet6 ]; then any='[::]'; else any=0.0.0.0; fi
              exec kv --no-repl --nodeid $((${HOSTNAME##*-} + 1)) --data-dir /data --secret-file /secret/secret \
                --raft "$any:63001" --http "$any:8001" --allowed-hosts kv
          env:
            - name: KV_CLUSTER
              value: {{ join "," $members }}
            - name: KV_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            {{- with .Values.featuresOf }}
            - { name: KV_FEATURES_OF, value: {{ quote . }} }
            {{- end }}
            {{- if $tls }}
            - { name: KV_TLS_CERT, value: /tls/tls.crt }
            - { name: KV_TLS_KEY, value: /tls/tls.key }
            # For commands inside the pod, so that the certificate need not name 127.0.0.1.
            - { name: KV_PLAIN_HTTP, value: "127.0.0.1:8080" }
            - { name: KV_ENDPOINTS, value: "http://127.0.0.1:8080" }
            {{- else }}
            - { name: KV_NO_TLS, value: "1" }
            {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          readinessProbe: # paces updates and evictions
            httpGet: { path: /memberz, port: 8001, scheme: {{ $scheme }} }
            timeoutSeconds: 10
          startupProbe: # allows for a start that migrates the database
            httpGet: { path: /livez, port: 8001, scheme: {{ $scheme }} }
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: { path: /livez, port: 8001, scheme: {{ $scheme }} }
            initialDelaySeconds: 30
            timeoutSeconds: 10 # a node that is only busy must not be restarted
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret }
            {{- if $tls }}
            - { name: tls, mountPath: /tls }
            {{- end }}
      volumes:
        - name: secret
          secret: { secretName: {{ quote .Values.secretName }}, defaultMode: 0440 }
        {{- if $tls }}
        - name: tls
          secret: { secretName: {{ quote $tls }}, defaultMode: 0440 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kv.claim" .Values.storage | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: kv }
