# One node with all roles, for evaluation: docker compose up --build
# MQTT is on port 1883, Kafka on 9092 and AMQP on 5672: at 127.0.0.1 for the host, and at robustmq for other containers.
services:
  robustmq:
    build: .
    ports:
      - "127.0.0.1:1883:1883"
      - "127.0.0.1:8083:8083"
      # TLS ports, enabled when ROBUSTMQ_TLS__CERT and ROBUSTMQ_TLS__KEY name files that are mounted below.
      - "127.0.0.1:8883:8883"
      - "127.0.0.1:8084:8084"
      - "127.0.0.1:58080:58080"
      - "127.0.0.1:9092:19092"
      - "127.0.0.1:5672:5672"
      - "127.0.0.1:15672:15672"
      # For RocketMQ clients, uncomment this port and ROBUSTMQ_ROCKETMQ__PORT below.
      # - "127.0.0.1:8081:8081"
    environment:
      # Ports are published on loopback only. Before you expose them, replace the next line with the two after it.
      ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS: "true"
      # ROBUSTMQ_DEFAULT_USER: app
      # ROBUSTMQ_DEFAULT_PASSWORD: ${BROKER_PASSWORD:?}
      ROBUSTMQ_AMQP__PORT: "5672"
      ROBUSTMQ_AMQP__MANAGEMENT_PORT: "15672"
      # Kafka clients reconnect to the addresses that brokers advertise, so containers and the host need a listener each.
      ROBUSTMQ_KAFKA__PORT: "9092"
      ROBUSTMQ_KAFKA__ADVERTISED_ADDRESS: robustmq
      ROBUSTMQ_KAFKA__LISTENER: '[{"name": "host", "port": 19092, "advertised_address": "127.0.0.1:9092"}]'
      # ROBUSTMQ_ROCKETMQ__PORT: "8081"
    volumes:
      - robustmq-data:/data
      # To define users and ACL rules, write them to robustmq.toml next to this file, uncomment the mount below
      # and remove ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS above:
      #
      #   [[security.users]]
      #   user_name = "meter-7"
      #   password_hash = "..."     # from: docker compose run --rm -T robustmq --hash-password
      #
      #   [[security.acl]]
      #   permission = "allow"
      #   action = "all"
      #   topics = ["meters/%u/#"]
      #
      #   [[security.acl]]
      #   permission = "deny"
      #   action = "all"
      #
      # - ./robustmq.toml:/app/config.toml:ro
    stop_grace_period: 20s
    restart: unless-stopped

volumes:
  robustmq-data:
