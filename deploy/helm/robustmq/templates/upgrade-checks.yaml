{{- if .Release.IsUpgrade }}
{{- /* Helm deletes the workload of the old kind before the new one is ready. */}}
{{- $brokers := printf "%s-broker" (include "robustmq.name" .) }}
{{- $oldKind := eq (.Values.brokers.kind | default "Deployment") "Deployment" | ternary "StatefulSet" "Deployment" }}
{{- with lookup "apps/v1" $oldKind .Release.Namespace $brokers }}
{{- if and (include "robustmq.brokerReplicas" $ | int) (ne (dig "annotations" "helm.sh/resource-policy" "" .metadata) "keep") }}
{{- fail (printf "changing brokers.kind would stop all brokers: first run kubectl annotate %s/%s helm.sh/resource-policy=keep, and delete it after the upgrade" (lower $oldKind) $brokers) }}
{{- end }}
{{- end }}
{{- /* Under a new name, Helm would delete every pod and start an empty cluster. */}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $name := dig "labels" "app.kubernetes.io/name" "" .metadata }}
{{- /* The annotation tells apart the aliases of a subchart. Release 0.2.0 had neither it nor another name. */}}
{{- $chart := dig "annotations" "robustmq/chart" (eq $name (include "robustmq.defaultName" $) | ternary $.Chart.Name "") .metadata }}
{{- $isOurs := and (eq $chart $.Chart.Name) (eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name) }}
{{- if and $isOurs (ne (dig "labels" "app.kubernetes.io/component" "" .metadata) "broker") (ne $name (include "robustmq.name" $)) }}
{{- fail (printf "fullnameOverride cannot change after the installation: the volumes belong to the name %s" $name) }}
{{- end }}
{{- end }}
{{- end }}
