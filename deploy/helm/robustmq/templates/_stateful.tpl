{{/* A StatefulSet and its disruption budget. Takes (list $ SET); the set has component, name, service, replicas, storage and resources. */}}
{{- define "robustmq.statefulSet" -}}
{{- $root := first . }}
{{- $set := last . }}
{{- $labels := include "robustmq.labels" (list $root $set.component) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "robustmq.metadata" (list $root $set.name) | nindent 2 }}
    app.kubernetes.io/component: {{ $set.component }}
  annotations:
    robustmq/chart: {{ $root.Chart.Name }}
spec:
  serviceName: {{ $set.service }}
  replicas: {{ $set.replicas }}
  # Node ids start at 1.
  ordinals:
    start: 1
  # Start in parallel, because no pod is ready without a quorum.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  {{- if include "robustmq.isOnDelete" $root }}
  updateStrategy:
    type: OnDelete
    rollingUpdate: null
  {{- end }}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template: {{- include "robustmq.pod" (list $root $set) | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        {{- with $root.Values.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $set.storage }}
{{- if or (ne $set.component "engine") (eq $root.Values.layout "split") }}
---
# Two of three replicas are a quorum: evict one pod at a time.
{{ include "robustmq.budget" (list $root $set.name $set.component) }}
{{- end }}
{{- end }}

{{/* Takes (list $ NAME COMPONENT). */}}
{{- define "robustmq.budget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "robustmq.metadata" (slice . 0 2) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector: {{- include "robustmq.peerSelector" (list (first .) (last .)) | nindent 4 }}
{{- end }}

{{/* Takes (list $ NAME COMPONENT). */}}
{{- define "robustmq.headlessService" -}}
apiVersion: v1
kind: Service
metadata: {{- include "robustmq.metadata" (slice . 0 2) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "robustmq.labels" (list (first .) (last .)) | nindent 4 }}
  ports:
    - name: nodes
      port: 1228
      targetPort: nodes
    - name: http
      port: 58080
      targetPort: http
{{- end }}
