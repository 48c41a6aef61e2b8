{{- if .Values.zones.enabled }}
{{- if eq .Values.zones.source "node" }}
# Lets the init containers read the zone label of their Node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- include "robustmq.globalMetadata" (list . (include "robustmq.globalName" .)) | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{- include "robustmq.globalMetadata" (list . (include "robustmq.globalName" .)) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "robustmq.globalName" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "robustmq.serviceAccountName" . }}
    namespace: {{ quote .Release.Namespace }}
{{- else if semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "zones.source=podLabel needs Kubernetes 1.35 or later: use zones.source=node" }}
{{- end }}
{{- end }}
