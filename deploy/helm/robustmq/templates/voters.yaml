{{- if eq (toString .Values.enabled) "false" }}
{{- fail (printf "enabled=false needs a parent chart with condition: %s.enabled" .Chart.Name) }}
{{- end -}}
# The metadata voters. Each pod has a volume, and its ordinal as its node id.
{{ include "robustmq.statefulSet" (list . (include "robustmq.voters" . | fromYaml)) }}
