# Three storage nodes (meta and engine) and any number of brokers: docker compose -f docker-compose.scaled.yml up --build --scale broker=4
# Brokers are stateless. They join at startup, and their clients fail over when they stop.
name: robustmq-scaled

x-node: &node
  build: .
  healthcheck:
    test: ["CMD", "node", "container-health.mjs"]
    interval: 15s
    timeout: 10s
    start_period: 60s
  stop_grace_period: 20s
  restart: unless-stopped

x-keeper: &keeper
  <<: *node
  # Whichever node starts first generates the cluster secret in the shared volume.
  command: ["--create-secret"]

x-environment: &environment
  ROBUSTMQ_META_ADDRS: 1=node1:1228,2=node2:1228,3=node3:1228
  ROBUSTMQ_CLUSTER__SECRET_FILE: /secret/cluster
  # The ports below are published on loopback only. Enable authentication before you expose them.
  ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS: "true"

services:
  broker:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: broker
    ports:
      - "127.0.0.1:1883-1898:1883"
    tmpfs:
      - /data:uid=1000,gid=1000
    volumes:
      - secret:/secret:ro

  node1:
    <<: *keeper
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta,engine
      ROBUSTMQ_NODE_ID: "1"
      ROBUSTMQ_NODE_IP: node1
    ports:
      - "127.0.0.1:58080:58080"
    volumes:
      - node1-data:/data
      - secret:/secret

  node2:
    <<: *keeper
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta,engine
      ROBUSTMQ_NODE_ID: "2"
      ROBUSTMQ_NODE_IP: node2
    ports:
      - "127.0.0.1:58081:58080"
    volumes:
      - node2-data:/data
      - secret:/secret

  node3:
    <<: *keeper
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta,engine
      ROBUSTMQ_NODE_ID: "3"
      ROBUSTMQ_NODE_IP: node3
    ports:
      - "127.0.0.1:58082:58080"
    volumes:
      - node3-data:/data
      - secret:/secret

volumes:
  node1-data:
  node2-data:
  node3-data:
  secret:
