# An image with kv, for the processor type of the machine that builds it. In the root of the repository:
#   docker build --file deploy/Dockerfile --tag kv:3.0.0 .

ARG BASE=docker.io/library/debian:stable-slim

# A release replaces this stage with its own executable: see scripts/image.ts.
FROM node:26-slim AS build
WORKDIR /source
COPY package.json package-lock.json ./
COPY scripts/ready.js scripts/build-inputs.js scripts/
RUN npm run ready
COPY LICENSE tsconfig.json bunfig.toml ./
COPY scripts scripts
COPY client client
COPY cmd cmd
COPY node node
COPY console console
COPY repl repl
COPY server server
COPY storage storage
# The commit that `kv --version` shows: --build-arg KV_BUILD_COMMIT=$(git rev-parse --short HEAD)
ARG KV_BUILD_COMMIT
RUN npm run build

FROM $BASE
COPY --from=build /source/kv /usr/local/bin/kv
RUN useradd --uid 10001 kv && install --directory --owner kv /data /archive
USER kv
VOLUME /data
EXPOSE 8001 63001

# A node listens on all addresses of the container. KV_NODEID, KV_CLUSTER and KV_SECRET are for you to set,
# and KV_TLS_CERT with KV_TLS_KEY, or KV_NO_TLS=1.
ENV KV_DATA_DIR=/data KV_HTTP=0.0.0.0:8001 KV_RAFT=0.0.0.0:63001 KV_NO_REPL=1
# For commands in the container, such as: docker exec NAME kv status
# The health check uses it too. With a certificate, set it and KV_CA_FILE as docs/operate/deployment.md says.
ENV KV_ENDPOINTS=127.0.0.1:8001

# One keyspace without a majority must not make every container unhealthy.
HEALTHCHECK --start-period=30s CMD ["kv", "health", "--ignore-keyspaces"]
ENTRYPOINT ["kv"]
