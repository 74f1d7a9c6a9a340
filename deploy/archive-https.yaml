# Rendered from the Helm chart of kv, for a cluster with HTTPS.
# Check the image before you apply this file.
---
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
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 10Gi } }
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
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: archive
          image: "registry.example.org/kv:3.0.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          command:
            - sh
            - -c
            # Without TLS in the chart, the secret may name other endpoints. The secret of an open cluster has no token.
            - |
              export KV_ENDPOINTS=https://kv-0.kv:8001,https://kv-1.kv:8001,https://kv-2.kv:8001
              test -s "$KV_TOKEN_FILE" || unset KV_TOKEN_FILE
              exec kv "$@"
            - kv
          args: [archive, run, "s3://bucket/prod", --keep, "7d", --spool-dir, /data]
          envFrom: [{ secretRef: { name: "kv-archive" } }]
          env:
            - { name: KV_TOKEN_FILE, value: /secret/KV_TOKEN }
            - { name: KV_TOKEN, value: "" } # overrides the copy of envFrom
            - { name: KV_CA_FILE, value: /tls/ca.crt }
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          volumeMounts:
            - { name: spool, mountPath: /data }
            - { name: secret, mountPath: /secret }
            - { name: tls, mountPath: /tls }
      volumes:
        - { name: spool, persistentVolumeClaim: { claimName: kv-archive } }
        - { name: secret, secret: { secretName: "kv-archive", defaultMode: 0440 } }
        - { name: tls, secret: { secretName: "kv-tls", items: [{ key: ca.crt, path: ca.crt }] } }
