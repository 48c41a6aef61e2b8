{{- $name := include "robustmq.name" . }}
{{- $voters := include "robustmq.voters" . | fromYaml -}}
# Routes clients to any ready pod that has these ports.
apiVersion: v1
kind: Service
metadata:
  {{- include "robustmq.metadata" (list . $name) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  selector:
    app.kubernetes.io/name: {{ $name }}
    {{- if eq .Values.layout "split" }}
    app.kubernetes.io/component: broker
    {{- end }}
  ports:
    {{- range include "robustmq.ports" . | fromYamlArray }}
    - name: {{ .name }}
      port: {{ .port }}
      targetPort: {{ .name }}
    {{- end }}
---
# Gives the metadata voters their DNS names, before any of them is ready.
{{ include "robustmq.headlessService" (list . $voters.service $voters.component) }}
{{- if include "robustmq.engineReplicas" . | int }}
---
# The governing Service of the engines. Other nodes reach them by pod IP.
{{ include "robustmq.headlessService" (list . (printf "%s-engine" $name) "engine") }}
{{- end }}
