# Each role on its own nodes: three meta nodes, three engines and two brokers. Engines and brokers join automatically:
#
#   docker compose -f docker-compose.split.yml up --build -d --scale engine=4 --scale broker=3
#
# Drain an engine before you scale down (docs/start/containers.md). The data survives `down`; `down --volumes` deletes it.
name: robustmq-split

x-node: &node
  build: .
  # Whichever node starts first generates the cluster secret in the shared volume.
  command: ["--create-secret"]
  healthcheck:
    test: ["CMD", "node", "container-health.mjs"]
    interval: 15s
    timeout: 10s
    start_period: 60s
  stop_grace_period: 20s
  restart: unless-stopped

x-environment: &environment
  ROBUSTMQ_META_ADDRS: 1=meta1:1228,2=meta2:1228,3=meta3:1228
  ROBUSTMQ_CLUSTER__SECRET_FILE: /secret/cluster
  # The ports below are published on loopback only. Enable authentication before you expose them.
  ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS: "true"

services:
  meta1:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta
      ROBUSTMQ_NODE_ID: "1"
      ROBUSTMQ_NODE_IP: meta1
    volumes:
      - meta1:/data
      - secret:/secret

  meta2:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta
      ROBUSTMQ_NODE_ID: "2"
      ROBUSTMQ_NODE_IP: meta2
    volumes:
      - meta2:/data
      - secret:/secret

  meta3:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta
      ROBUSTMQ_NODE_ID: "3"
      ROBUSTMQ_NODE_IP: meta3
    volumes:
      - meta3:/data
      - secret:/secret

  engine:
    <<: *node
    deploy:
      replicas: 3
    # Each replica locks one of /data/1, /data/2, ... and makes ROBUSTMQ_DATA_PATH a link to it.
    entrypoint: ["sh", "container-engine.sh", "/data", "node", "dist/roles/robustmq.cjs", "--config", "config.toml"]
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: engine
      ROBUSTMQ_DATA_PATH: /home/node/data
    volumes:
      - engines:/data
      - secret:/secret

  broker:
    <<: *node
    deploy:
      replicas: 2
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: broker
    ports:
      - "127.0.0.1:1883-1898:1883"
      - "127.0.0.1:58080-58095:58080"
    tmpfs:
      - /data:uid=1000,gid=1000
    volumes:
      - secret:/secret

volumes:
  meta1:
  meta2:
  meta3:
  engines:
  secret:
