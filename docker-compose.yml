# One node with all roles, for evaluation: docker compose up --build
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
      # For RabbitMQ clients, uncomment this port and ROBUSTMQ_AMQP__PORT below.
      # - "127.0.0.1:5672:5672"
      # Likewise for RocketMQ clients.
      # - "127.0.0.1:8081:8081"
    environment:
      # The ports above are published on loopback only. Enable authentication before you expose them.
      ROBUSTMQ_SECURITY__ALLOW_ANONYMOUS: "true"
      # ROBUSTMQ_AMQP__PORT: "5672"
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
