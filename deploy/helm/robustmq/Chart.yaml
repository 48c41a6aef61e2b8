apiVersion: v2
name: robustmq
description: A messaging platform for MQTT, Kafka, AMQP and RocketMQ clients
type: application
version: 0.5.0
appVersion: 0.5.0
# Pods take their node id from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
