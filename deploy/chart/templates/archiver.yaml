{{- $archiver := .Values.archiver }}
{{- if $archiver.location }}
{{- $tls := .Values.tls.secretName }}
{{- $endpoints := list }}
{{- range until (int .Values.replicas) }}
{{- $endpoints = append $endpoints (printf "%skv-%d.kv:8001" (ternary "" "https://" (empty $tls)) .) }}
{{- end -}}
# The archiver of kv. docs/operate/kubernetes.md#the-archiver has the steps, and the variables of its secret.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kv-archive
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
spec:
  # The largest shard, and the changes that wait while the store is down. These changes must outlast the pod.
  {{- include "kv.claim" $archiver.storage | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: kv-archive }
spec:
  # One location has one archiver.
  replicas: 1
  strategy: { type: Recreate }
  selector: { matchLabels: { app: kv-archive } }
  template:
    metadata: { labels: { app: kv-archive } }
    spec:
      {{- include "kv.pod" . | nindent 6 }}
      containers:
        - name: archive
          {{- include "kv.container" . | nindent 10 }}
          command:
            - sh
            - -c
            # Without TLS in the chart, the secret may name other endpoints. The secret of an open cluster has no token.
            - |
              {{ if not $tls }}test -s /secret/KV_ENDPOINTS || {{ end }}export KV_ENDPOINTS={{ join "," $endpoints }}
              test -s "$KV_TOKEN_FILE" || unset KV_TOKEN_FILE
              exec kv "$@"
            - kv
          {{- /* The key is a flag, because an image that cannot encrypt rejects the flag, but ignores the variable. */}}
          args: [archive, run, {{ replace "$" "$$" $archiver.location | quote }}, --keep, {{ quote $archiver.keep }}, --spool-dir, /data{{ if $archiver.keySecretName }}, --key-file, /key/key{{ end }}]
          envFrom: [{ secretRef: { name: {{ quote $archiver.secretName }} } }]
          env:
            - { name: KV_TOKEN_FILE, value: /secret/KV_TOKEN }
            - { name: KV_TOKEN, value: "" } # overrides the copy of envFrom
            {{- if $tls }}
            - { name: KV_CA_FILE, value: /tls/ca.crt }
            {{- end }}
            {{- if $archiver.keySecretName }}
            - { name: KV_KEY_FILE, value: /key/key } # for commands inside the pod
            {{- end }}
          resources: {{- toYaml $archiver.resources | nindent 12 }}
          volumeMounts:
            - { name: spool, mountPath: /data }
            - { name: secret, mountPath: /secret }
            {{- if $tls }}
            - { name: tls, mountPath: /tls }
            {{- end }}
            {{- if $archiver.keySecretName }}
            - { name: key, mountPath: /key }
            {{- end }}
      volumes:
        - { name: spool, persistentVolumeClaim: { claimName: kv-archive } }
        - { name: secret, secret: { secretName: {{ quote $archiver.secretName }}, defaultMode: 0440 } }
        {{- if $tls }}
        - { name: tls, secret: { secretName: {{ quote $tls }}, items: [{ key: ca.crt, path: ca.crt }] } }
        {{- end }}
        {{- with $archiver.keySecretName }}
        - { name: key, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
        {{- end }}
{{- end }}
