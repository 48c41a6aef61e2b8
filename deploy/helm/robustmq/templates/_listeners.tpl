{{/* The client ports, as a YAML list. `variable` sets a port that is not open by default. */}}
{{- define "robustmq.ports" -}}
{{- $tls := .Values.tls | default dict }}
{{- if and (or $tls.only $tls.admin) (not $tls.secretName) }}{{ fail "tls.only and tls.admin need tls.secretName" }}{{ end }}
{{- if not $tls.only }}
- { name: mqtt, port: 1883 }
- { name: ws, port: 8083 }
{{- end }}
{{- if $tls.secretName }}
- { name: mqtt-tls, port: 8883 }
- { name: wss, port: 8084 }
{{- end }}
{{- range $protocol, $ports := dict "kafka" (list 9092 9093) "amqp" (list 5672 5671) "rocketmq" (list 8081 8082) }}
{{- if get $.Values.listeners $protocol }}
{{- if not $tls.only }}
- { name: {{ $protocol }}, port: {{ first $ports }}, variable: ROBUSTMQ_{{ upper $protocol }}__PORT }
{{- end }}
{{- if $tls.secretName }}
- { name: {{ $protocol }}-tls, port: {{ last $ports }}, variable: ROBUSTMQ_{{ upper $protocol }}__TLS_PORT }
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The variables of a pod that serves clients, as a YAML list. Takes (list $ SET). */}}
{{- define "robustmq.listenerEnv" -}}
{{- $root := first . }}
{{- $set := last . }}
{{- range include "robustmq.ports" $root | fromYamlArray }}
{{- if .variable }}
- { name: {{ .variable }}, value: {{ quote .port }} }
{{- end }}
{{- end }}
{{- if ($root.Values.tls).only }}
{{- range list "MQTT__TCP_PORT" "MQTT__WS_PORT" "KAFKA__PORT" "AMQP__PORT" "AMQP__MANAGEMENT_PORT" "ROCKETMQ__PORT" }}
- { name: ROBUSTMQ_{{ . }}, value: "0" }
{{- end }}
{{- end }}
{{- if $set.service }}
- { name: MQ_POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
- { name: MQ_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
{{- /* Cluster DNS does not know the bare pod name in node_ip. A sole node has no peers to advertise it, and keeps the setting of config.toml. */}}
{{- if or (include "robustmq.brokerReplicas" $root | int) (gt (int $set.replicas) 1) ($root.Values.tls).secretName }}
- { name: ROBUSTMQ_KAFKA__ADVERTISED_ADDRESS, value: "$(MQ_POD).{{ $set.service }}.$(MQ_NAMESPACE).svc" }
{{- end }}
{{- end }}
{{- $external := include "robustmq.externalKafka" $root | fromYaml }}
{{- if $external.enabled }}
{{- $host := $external.host | default "$(MQ_HOST_IP)" | replace "{pod}" "$(MQ_POD)" }}
{{- $listener := merge (dict "name" "external" "port" 9094) $external.settings (dict "transport" (empty ($root.Values.tls).secretName | ternary "tcp" "tls")) }}
{{- if eq $external.type "NodePort" }}
- { name: MQ_HOST_IP, valueFrom: { fieldRef: { fieldPath: status.hostIP } } }
- { name: MQ_ORDINAL, valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } } }
- { name: MQ_LISTENER, value: {{ set $listener "advertised_address" (printf "%s:NODE_PORT" $host) | list | toJson | quote }} }
{{- else }}
- { name: ROBUSTMQ_KAFKA__LISTENER, value: {{ set $listener "advertised_address" (printf "%s:%v" $host $external.port) | list | toJson | quote }} }
{{- end }}
{{- end }}
{{- end }}

{{/* The values of externalKafka with their defaults, as YAML. */}}
{{- define "robustmq.externalKafka" -}}
{{- $defaults := dict "type" "LoadBalancer" "host" "" "port" 9094 "nodePort" 30094 "settings" dict -}}
{{ mergeOverwrite $defaults (.Values.externalKafka | default dict) | toYaml }}
{{- end }}

{{/* A pod's node port is this number plus its ordinal. Takes (list $ COMPONENT). */}}
{{- define "robustmq.nodePortBase" -}}
{{- $root := first . }}
{{- $followsNodes := and (eq (last .) "broker") (eq $root.Values.layout "combined") -}}
{{ add (include "robustmq.externalKafka" $root | fromYaml).nodePort (ternary $root.Values.nodes.replicas 0 $followsNodes) }}
{{- end }}
