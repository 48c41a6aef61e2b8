{{- $name := include "robustmq.name" . }}
{{- $account := printf "%s-hooks" $name }}
{{- $voters := include "robustmq.voters" . | fromYaml }}
{{- $engines := include "robustmq.engineReplicas" . | int }}
{{- $events := "pre-upgrade,pre-rollback,post-upgrade,post-rollback" -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "robustmq.hookMetadata" (list . $account $events -1) | nindent 2 }}
---
# The scripts come with the chart, so that they work with an image of any version.
apiVersion: v1
kind: ConfigMap
metadata: {{- include "robustmq.hookMetadata" (list . $account $events -1) | nindent 2 }}
data: {{- (.Files.Glob "scripts/*").AsConfig | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "robustmq.hookMetadata" (list . $account $events -1) | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims]
    verbs: [list]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, patch]
    resourceNames: [{{ $voters.name }}, {{ $name }}-engine]
  {{- range $resource, $verb := dict "pods" "delete" "pods/eviction" "create" }}
  - apiGroups: [""]
    resources: [{{ $resource }}]
    verbs: [{{ $verb }}]
    resourceNames:
      {{- range until (int $voters.replicas) }}
      - {{ $voters.name }}-{{ add1 . }}
      {{- end }}
      {{- range until $engines }}
      - {{ $name }}-engine-{{ add1 . }}
      {{- end }}
  {{- end }}
  # Only the volumes of engines that are scaled away can be deleted. The schema allows 256, so the list is never empty, which would mean all.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [delete]
    resourceNames:
      {{- range untilStep (add1 $engines | int) 258 1 }}
      - data-{{ $name }}-engine-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "robustmq.hookMetadata" (list . $account $events 0) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $account }}
subjects:
  - kind: ServiceAccount
    name: {{ $account }}
    namespace: {{ quote .Release.Namespace }}
---
# Drains and removes the engines that the new values scale away. If it fails, Helm changes nothing.
{{- $options := dict "voters" $voters.replicas "engines" $engines "timeout" .Values.scaleDown.timeout }}
{{- $_ := set $options "storage-class" .Values.storageClass }}
{{- $_ = set $options "voter-storage" $voters.storage }}
{{- $_ = set $options "engine-storage" .Values.engines.storage }}
{{- $_ = set $options "pause" (not (empty (include "robustmq.runsHooks" .))) }}
{{ include "robustmq.job" (list . (dict "name" "scale-down" "script" "pre-upgrade" "events" "pre-upgrade,pre-rollback" "retries" 0 "options" $options)) }}
{{- if or (include "robustmq.runsHooks" .) (include "robustmq.isOnDelete" .) }}
---
# Replaces the outdated pods that have data, within their disruption budget.
{{- $options = dict "resume" (empty (include "robustmq.isOnDelete" .)) }}
{{ include "robustmq.job" (list . (dict "name" "rollout" "script" "rollout" "events" "post-upgrade,post-rollback" "retries" 6 "options" $options)) }}
{{- end }}
