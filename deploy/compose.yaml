# Three nodes in containers on one machine. In the root of the repository:
#   echo "KV_SECRET=$(openssl rand -hex 16)" > deploy/.env
#   docker compose --file deploy/compose.yaml up --detach
# Programs on the machine use localhost:8001, localhost:8002 and localhost:8003. They need a token, which
# docs/operate/deployment.md makes.

name: kv

x-node: &node
  image: kv
  pull_policy: never
  restart: unless-stopped

x-environment: &environment
  KV_CLUSTER: 1=kv-1:63001/kv-1:8001,2=kv-2:63001/kv-2:8001,3=kv-3:63001/kv-3:8001
  KV_SECRET: ${KV_SECRET:?put a random text of at least 16 characters into deploy/.env}

services:
  kv-1:
    <<: *node
    # Only one service builds the image, because concurrent builds of one tag can fail.
    build: { context: .., dockerfile: deploy/Dockerfile }
    environment: { <<: *environment, KV_NODEID: 1 }
    ports: ["127.0.0.1:8001:8001"]
    volumes: ["data-1:/data"]
  kv-2:
    <<: *node
    environment: { <<: *environment, KV_NODEID: 2 }
    ports: ["127.0.0.1:8002:8001"]
    volumes: ["data-2:/data"]
  kv-3:
    <<: *node
    environment: { <<: *environment, KV_NODEID: 3 }
    ports: ["127.0.0.1:8003:8001"]
    volumes: ["data-3:/data"]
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
    environment:
      - KV_ENDPOINTS=kv-1:8001,kv-2:8001,kv-3:8001
      # The KV_TOKEN_FILE of your shell names a file outside the container.
      - KV_TOKEN_FILE=${ARCHIVE_TOKEN_FILE:-}
      - KV_TOKEN
      - KV_KEY_FILE
      - AWS_ACCESS_KEY_ID
      - AWS_SECRET_ACCESS_KEY
      - AWS_REGION
      - AWS_ENDPOINT_URL
    healthcheck: { disable: true }
    volumes: ["spool:/data", "archive:/archive"]

volumes:
  data-1:
  data-2:
  data-3:
  spool:
  archive:
