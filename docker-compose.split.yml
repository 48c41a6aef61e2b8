# Each role on its own nodes: three meta nodes, three engines and two brokers. Engines and brokers join by themselves:
#
#   docker compose -f docker-compose.split.yml up --build -d --scale engine=4 --scale broker=3
#
# Drain and remove an engine before you scale down (docs/containers.md).
# Pause the cluster with `stop`. After `down`, the next `up` starts an EMPTY cluster: see the volume /data below.
name: robustmq-split

x-node: &node
  build: .
  # Whichever node starts first generates the cluster secret in the shared volume.
  command: ["--create-secret"]
  volumes:
    # Only an anonymous volume is private to each replica. It survives restarts and upgrades, but `down` detaches it.
    # The meta nodes have the same kind, because metadata that outlived all engines would wait for them for ever.
    - /data
    - secret:/secret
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
  # The ports below are published to this machine only. Publish them wider together with authentication.
  ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS: "true"

services:
  meta1:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta
      ROBUSTMQ_NODE_ID: "1"
      ROBUSTMQ_NODE_IP: meta1

  meta2:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta
      ROBUSTMQ_NODE_ID: "2"
      ROBUSTMQ_NODE_IP: meta2

  meta3:
    <<: *node
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: meta
      ROBUSTMQ_NODE_ID: "3"
      ROBUSTMQ_NODE_IP: meta3

  engine:
    <<: *node
    deploy:
      replicas: 3
    environment:
      <<: *environment
      ROBUSTMQ_ROLES: engine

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
  secret:
