# Three nodes in containers on one machine. In the root of the repository:
#   (umask 077 && printf '%s\n' KV_SECRET=$(openssl rand -hex 16) CLUSTER_SCHEME=https > deploy/.env)
#   docker compose --file deploy/compose.yaml up --detach
# Programs on the machine use https://localhost:8001, and the ports 8002 and 8003. They need the CA and a token:
# see docs/operate/deployment.md#docker-compose

name: kv

x-image: &image
  image: kv
  pull_policy: never

# The scheme has no default, because a change disconnects the clients of a running cluster.
x-scheme: &scheme compose/${CLUSTER_SCHEME:?add CLUSTER_SCHEME=https to deploy/.env, or CLUSTER_SCHEME=http to keep a cluster on plain HTTP}.env

x-node: &node
  <<: *image
  restart: unless-stopped
  env_file: [*scheme]
  depends_on: { certificate: { condition: service_completed_successfully } }

x-environment: &environment
  KV_CLUSTER: 1=kv-1:63001/kv-1:8001,2=kv-2:63001/kv-2:8001,3=kv-3:63001/kv-3:8001
  KV_SECRET: ${KV_SECRET:?put a random text of at least 16 characters into deploy/.env}

services:
  # Creates a CA at its first run. Each run renews the certificate of the nodes, which lasts a year.
  certificate:
    <<: *image
    user: root
    network_mode: none
    entrypoint: [sh, -ec]
    command:
      - |
        test -e /ca/ca.pem || kv cert ca --out /ca --force
        kv cert node --ca /ca --host kv-1,kv-2,kv-3,localhost,127.0.0.1 --out /ca/node --force
        install -o kv -m 600 -t /tls /ca/node/cert.pem /ca/node/key.pem
        cmp -s /ca/ca.pem /trust/ca.pem || install -m 644 /ca/ca.pem /trust
    healthcheck: { disable: true }
    volumes: ["ca:/ca", "tls:/tls", "trust:/trust"]
  kv-1:
    <<: *node
    # Only one service builds the image, because concurrent builds of one tag can fail.
    build: { context: .., dockerfile: deploy/Dockerfile }
    environment: { <<: *environment, KV_NODEID: 1 }
    ports: ["127.0.0.1:8001:8001"]
    volumes: ["data-1:/data", "tls:/tls:ro", "trust:/trust:ro"]
  kv-2:
    <<: *node
    environment: { <<: *environment, KV_NODEID: 2 }
    ports: ["127.0.0.1:8002:8001"]
    volumes: ["data-2:/data", "tls:/tls:ro", "trust:/trust:ro"]
  kv-3:
    <<: *node
    environment: { <<: *environment, KV_NODEID: 3 }
    ports: ["127.0.0.1:8003:8001"]
    volumes: ["data-3:/data", "tls:/tls:ro", "trust:/trust:ro"]
  # Starts only with --profile archive. First add these variables to deploy/.env:
  #   ARCHIVE=s3://bucket/prod and the variables AWS_…, or ARCHIVE=/archive/prod for the volume `archive`
  #   ARCHIVE_TOKEN_FILE=/data/token. KV_TOKEN works too, but a new value needs a new container.
  # This command stores or replaces the token:
  #   docker compose --file deploy/compose.yaml run --rm -T --entrypoint sh archive -c 'umask 077; cat > /data/token' < token
  # For an encrypted archive, store the key as /data/key in the same way, and add KV_KEY_FILE=/data/key to deploy/.env.
  archive:
    <<: *node
    profiles: [archive]
    command: [archive, run, "${ARCHIVE:-}", --keep, 7d, --spool-dir, /data]
    # Under `environment`, Compose would prefer the variables of your shell, such as the token of an admin.
    env_file: [*scheme, .env]
    environment:
      KV_ENDPOINTS: ${CLUSTER_SCHEME}://kv-1:8001,${CLUSTER_SCHEME}://kv-2:8001,${CLUSTER_SCHEME}://kv-3:8001
      KV_TOKEN_FILE: ${ARCHIVE_TOKEN_FILE:-}
      KV_SECRET: "" # only the nodes may have it
    healthcheck: { disable: true }
    volumes: ["spool:/data", "archive:/archive", "trust:/trust:ro"]

volumes:
  data-1:
  data-2:
  data-3:
  spool:
  archive:
  ca: # the key of the CA
  tls: # the certificate and the key of the nodes
  trust: # the certificate of the CA
