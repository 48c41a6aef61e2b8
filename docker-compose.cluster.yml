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
  # Ports are published on loopback only. Before you expose them, replace the next line with the two after it.
  ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS: "true"
  # ROBUSTMQ_DEFAULT_USER: app
  # ROBUSTMQ_DEFAULT_PASSWORD: ${BROKER_PASSWORD:?}
  ROBUSTMQ_AMQP__PORT: "5672"
  ROBUSTMQ_AMQP__MANAGEMENT_PORT: "15672"
  # Kafka clients reconnect to the addresses that brokers advertise, so containers and the host need a listener each.
  ROBUSTMQ_KAFKA__PORT: "9092"

services:
  node1:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_NODE_ID: "1"
      ROBUSTMQ_NODE_IP: node1
      ROBUSTMQ_KAFKA__ADVERTISED_ADDRESS: node1
      ROBUSTMQ_KAFKA__LISTENER: '[{"name": "host", "port": 19092, "advertised_address": "127.0.0.1:9092"}]'
    ports:
      - "127.0.0.1:1883:1883"
      - "127.0.0.1:9092:19092"
      - "127.0.0.1:5672:5672"
      - "127.0.0.1:15672:15672"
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
      ROBUSTMQ_KAFKA__ADVERTISED_ADDRESS: node2
      ROBUSTMQ_KAFKA__LISTENER: '[{"name": "host", "port": 19092, "advertised_address": "127.0.0.1:9093"}]'
    ports:
      - "127.0.0.1:1884:1883"
      - "127.0.0.1:9093:19092"
      - "127.0.0.1:5673:5672"
      - "127.0.0.1:15673:15672"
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
      ROBUSTMQ_KAFKA__ADVERTISED_ADDRESS: node3
      ROBUSTMQ_KAFKA__LISTENER: '[{"name": "host", "port": 19092, "advertised_address": "127.0.0.1:9094"}]'
    ports:
      - "127.0.0.1:1885:1883"
      - "127.0.0.1:9094:19092"
      - "127.0.0.1:5674:5672"
      - "127.0.0.1:15674:15672"
      - "127.0.0.1:58082:58080"
    volumes:
      - node3-data:/data
      - secret:/secret

volumes:
  node1-data:
  node2-data:
  node3-data:
  secret:
