# The archiver in Kubernetes. Put your registry into `image`, and your bucket into `args`. Then create its secret:
#
#   kubectl create secret generic kv-archive --from-env-file=archive.env
#
# archive.env has these variables. For another server than Amazon's, add AWS_ENDPOINT_URL.
#
#   KV_ENDPOINTS=kv-0.kv:8001,kv-1.kv:8001,kv-2.kv:8001
#   KV_TOKEN, which needs --backup. The archiver reads it as a file, so a new token needs no restart.
#   AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
#
# For HTTPS, add the key ca.pem to the secret, and KV_CA_FILE=/secret/ca.pem.
# For an archive in a directory, mount a second claim at /archive, and put /archive/prod into `args`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: kv-archive }
spec:
  accessModes: [ReadWriteOnce]
  # The largest shard, and the changes that wait while the store is down. These changes must outlast the pod.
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
      securityContext: { runAsUser: 10001, fsGroup: 10001 }
      containers:
        - name: archive
          image: registry.example.org/kv
          # The secret of an open cluster has no token.
          command: [sh, -c, 'test -s "$KV_TOKEN_FILE" || unset KV_TOKEN_FILE; exec kv "$@"', kv]
          args: [archive, run, "s3://bucket/prod", --keep, 7d, --spool-dir, /data]
          envFrom: [{ secretRef: { name: kv-archive } }]
          env:
            - { name: KV_TOKEN_FILE, value: /secret/KV_TOKEN }
            - { name: KV_TOKEN, value: "" } # overrides the copy of envFrom
          resources: { requests: { memory: 256Mi } }
          volumeMounts:
            - { name: spool, mountPath: /data }
            - { name: secret, mountPath: /secret }
      volumes:
        - { name: spool, persistentVolumeClaim: { claimName: kv-archive } }
        - { name: secret, secret: { secretName: kv-archive, defaultMode: 0440 } }
