{{- $replicas := include "robustmq.brokerReplicas" . | int }}
{{- if $replicas }}
{{- $name := printf "%s-broker" (include "robustmq.name" .) }}
{{- $kind := .Values.brokers.kind | default "Deployment" }}
{{- if and (eq $kind "Deployment") (or (.Values.externalKafka).enabled (and .Values.listeners.kafka (.Values.tls).secretName)) }}
{{- fail "Kafka over TLS and externalKafka need a stable name for each broker: set brokers.kind=StatefulSet" }}
{{- end -}}
# Brokers serve clients and have no data. Scale them freely.
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  {{- include "robustmq.metadata" (list . $name) | nindent 2 }}
    app.kubernetes.io/component: broker
spec:
  replicas: {{ $replicas }}
  {{- if eq $kind "StatefulSet" }}
  serviceName: {{ $name }}
  ordinals:
    start: 1
  podManagementPolicy: Parallel
  {{- end }}
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "robustmq.labels" (list . "broker") | nindent 6 }}
  {{- $set := merge (dict "component" "broker" "service" (eq $kind "StatefulSet" | ternary $name "")) .Values.brokers }}
  template: {{- include "robustmq.pod" (list . $set) | nindent 4 }}
---
# The clients of an evicted broker need another one.
{{ include "robustmq.budget" (list . $name "broker") }}
  unhealthyPodEvictionPolicy: AlwaysAllow
{{- if eq $kind "StatefulSet" }}
---
{{ include "robustmq.headlessService" (list . $name "broker") }}
{{- end }}
{{- end }}
