# The archiver in Kubernetes. The secret kv-archive has the variables
#   KV_ENDPOINTS, KV_TOKEN, AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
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
      containers:
        - name: archive
          image: kv
          args: [archive, run, "s3://bucket/prod", --keep, 7d]
          envFrom: [{ secretRef: { name: kv-archive } }]
          resources: { requests: { memory: 256Mi } }
          volumeMounts: [{ name: spool, mountPath: /tmp }]
      volumes: [{ name: spool, emptyDir: {} }]
