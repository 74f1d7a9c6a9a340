image:
  repository: registry.example.org/kv
  # Default: the version of the chart. Never reuse a tag, because machines keep their images.
  tag: ""
  # The names of secrets for a private registry.
  pullSecrets: []

# 3 or 5. Another number later does not change the members: see docs/operate/kubernetes.md#five-nodes
replicas: 3

# The volume of each node. Kubernetes rejects a change after the first install.
storage:
  size: 10Gi
  # Default: the default class of the cluster.
  className: ""

resources:
  requests: { cpu: 500m }
  limits: { memory: 1Gi }

# An existing secret, whose key `secret` all nodes share.
secretName: kv

# Set one of these two values. There is no default, because a change disconnects the clients of a running cluster.
tls:
  # For HTTPS: an existing secret with tls.crt, tls.key and ca.crt.
  secretName: ""
  # For plain HTTP, which sends tokens and values unencrypted: behind a mesh, or until a cluster has moved to HTTPS.
  disabled: false

# Holds back the features of later releases, so that an upgrade can be undone: 2.0.0 or 3.0.0.
featuresOf: ""

archiver:
  # Starts the archiver. Example: s3://bucket/prod
  location: ""
  keep: 7d
  # An existing secret with KV_TOKEN and the variables AWS_…
  secretName: kv-archive
  # For an encrypted archive: an existing secret, whose key `key` is from `kv secret --archive-key`.
  keySecretName: ""
  # The volume of the spool.
  storage:
    size: 10Gi
    className: ""
  resources:
    requests: { cpu: 100m, memory: 256Mi }
