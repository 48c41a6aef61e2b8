# One node of RobustMQ. The configuration is config.toml plus ROBUSTMQ_<SECTION>__<KEY> variables; data is under /data.
# On linux/amd64 RocksDB comes as a ready-made binary. On linux/arm64 the first build compiles it, for about ten minutes, in a layer of its own.

FROM node:24-bookworm AS build
WORKDIR /app
COPY package.json package-lock.json ./
COPY scripts/set-up.mjs ./scripts/
COPY scripts/set-up ./scripts/set-up
RUN node scripts/set-up.mjs --packages
COPY . .
RUN node scripts/set-up.mjs && npm prune --omit=dev --ignore-scripts && rm -rf node_modules/rocksdb/deps node_modules/rocksdb/prebuilds

FROM node:24-bookworm-slim
LABEL org.opencontainers.image.title="RobustMQ" org.opencontainers.image.licenses="Apache-2.0"
WORKDIR /app
COPY --from=build /app/package.json /app/config.toml /app/LICENSE ./
COPY --from=build /app/node_modules ./node_modules
COPY --from=build /app/dist/roles ./dist/roles
COPY --from=build /app/dist/src ./dist/src
COPY --from=build /app/dist/console ./dist/console
COPY --from=build /app/dist/program ./dist/program
COPY --from=build /app/scripts/container-health.mjs /app/scripts/container-engine.sh ./
# /secret is for nodes of a cluster, which share a volume there; see docker-compose.cluster.yml. Volumes take its owner over while it is empty.
RUN install -d -o node -g node /data /secret
USER node
VOLUME /data

# Lists, such as users and rules, are easiest as tables of a configuration file: mount yours as /app/config.toml. docker-compose.yml has an example.
# A container is reached from outside of it. Anonymous access from there has to be asked for:
# ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS=true
ENV NODE_ENV=production \
    MALLOC_ARENA_MAX=2 \
    MALLOC_MMAP_THRESHOLD_=131072 \
    MALLOC_TRIM_THRESHOLD_=262144 \
    ROBUSTMQ_DATA_PATH=/data \
    ROBUSTMQ_HTTP_HOST=0.0.0.0 \
    ROBUSTMQ_MQTT__BIND=0.0.0.0
# MQTT, MQTT over TLS, WebSocket, WebSocket with TLS; between nodes; admin, health and metrics.
EXPOSE 1883 8883 8083 8084 1228 58080
HEALTHCHECK --interval=30s --timeout=10s --start-period=30s CMD ["node", "container-health.mjs"]
# Stopping saves the sessions and tells the clients, within 10 seconds.
STOPSIGNAL SIGTERM
ENTRYPOINT ["node", "dist/roles/robustmq.cjs", "--config", "config.toml"]
