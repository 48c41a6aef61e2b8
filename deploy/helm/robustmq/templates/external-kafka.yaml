{{- $external := include "robustmq.externalKafka" . | fromYaml }}
{{- if $external.enabled }}
{{- $name := include "robustmq.name" . }}
{{- if eq $external.type "NodePort" }}
{{- if ne (int $external.port) 9094 }}{{ fail "externalKafka.port has no effect with NodePort: set externalKafka.nodePort" }}{{ end }}
{{- else }}
{{- if ne (int $external.nodePort) 30094 }}{{ fail "externalKafka.nodePort needs externalKafka.type=NodePort" }}{{ end }}
{{- if not (contains "{pod}" $external.host) }}{{ fail "externalKafka.host must give each pod its own name, such as {pod}.kafka.example.com" }}{{ end }}
{{- end }}
{{- if and $external.sourceRanges (ne $external.type "LoadBalancer") }}{{ fail "externalKafka.sourceRanges needs externalKafka.type=LoadBalancer" }}{{ end }}
{{- if and (.Values.tls).only (eq (get $external.settings "transport") "tcp") }}{{ fail "externalKafka.settings.transport=tcp contradicts tls.only" }}{{ end }}
{{- /* One Service to bootstrap from, and one for each pod, because Kafka clients connect to particular brokers. */}}
{{- $targets := list (dict "name" $name "nodePort" $external.nodePort "selector" (dict "app.kubernetes.io/name" $name)) }}
{{- $counts := dict "node" (eq .Values.layout "combined" | ternary .Values.nodes.replicas 0) "broker" (include "robustmq.brokerReplicas" .) }}
{{- range $component, $count := $counts }}
{{- range untilStep 1 (add1 $count | int) 1 }}
{{- $pod := printf "%s%s-%d" $name (eq $component "broker" | ternary "-broker" "") . }}
{{- $nodePort := add (include "robustmq.nodePortBase" (list $ $component)) . }}
{{- $targets = append $targets (dict "name" $pod "nodePort" $nodePort "selector" (dict "statefulset.kubernetes.io/pod-name" $pod)) }}
{{- end }}
{{- end }}
{{- range $target := $targets }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "robustmq.metadata" (list $ (printf "%s-kafka" $target.name)) | nindent 2 }}
  {{- with $external.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ replace "{pod}" $target.name $value | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $external.type }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  # A broker is advertised before its readiness probe has passed.
  publishNotReadyAddresses: {{ ne $target.name $name }}
  selector: {{- toYaml $target.selector | nindent 4 }}
  ports:
    - name: kafka
      port: {{ $external.port }}
      targetPort: kafka-external
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ $target.nodePort }}
      {{- end }}
{{- end }}
{{- end }}
