# Three nodes that form a cluster: docker compose -f docker-compose.cluster.yml up --build
# Nodes find each other by service name. They start in parallel, because none is healthy without a quorum.
name: robustmq-cluster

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
  ROBUSTMQ_META_ADDRS: 1=node1:1228,2=node2:1228,3=node3:1228
  ROBUSTMQ_CLUSTER__SECRET_FILE: /secret/cluster
  # The ports below are published on loopback only. Enable authentication before you expose them.
  ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS: "true"

services:
  node1:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "1"
      ROBUSTMQ_NODE_IP: node1
    ports:
      - "127.0.0.1:1883:1883"
      - "127.0.0.1:58080:58080"
    volumes:
      - node1-data:/data
      - secret:/secret

  node2:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "2"
      ROBUSTMQ_NODE_IP: node2
    ports:
      - "127.0.0.1:1884:1883"
      - "127.0.0.1:58081:58080"
    volumes:
      - node2-data:/data
      - secret:/secret

  node3:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "3"
      ROBUSTMQ_NODE_IP: node3
    ports:
      - "127.0.0.1:1885:1883"
      - "127.0.0.1:58082:58080"
    volumes:
      - node3-data:/data
      - secret:/secret

volumes:
  node1-data:
  node2-data:
  node3-data:
  secret:
