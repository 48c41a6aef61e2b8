{{/*
Not empty if the hooks run before and after the other objects. In the output of helm template they are ordinary objects.
Helm knows the kinds of an API group only when it talks to a cluster.
*/}}
{{- define "robustmq.runsHooks" -}}
{{ if .Capabilities.APIVersions.Has "apps/v1/StatefulSet" }}true{{ end }}
{{- end }}

{{/* Not empty if only the rollout Job replaces pods with data. Kubernetes would roll two StatefulSets that share logs at the same time. */}}
{{- define "robustmq.isOnDelete" -}}
{{ if or (.Values.rollout).onDelete (and (eq .Values.layout "combined") (include "robustmq.engineReplicas" . | int)) }}true{{ end }}
{{- end }}

{{/* Takes (list $ NAME EVENTS WEIGHT). */}}
{{- define "robustmq.hookMetadata" -}}
{{ include "robustmq.metadata" (slice . 0 2) }}
annotations:
  helm.sh/hook: {{ index . 2 }}
  helm.sh/hook-weight: {{ index . 3 | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{/* Takes (list $ JOB); the job has name, script, options, events and retries. */}}
{{- define "robustmq.job" -}}
{{- $root := first . }}
{{- $job := last . }}
{{- $name := include "robustmq.name" $root }}
{{- /* A Job is immutable and runs once, so kubectl apply needs a new one each time. */}}
{{- $suffix := empty (include "robustmq.runsHooks" $root) | ternary (printf "-%s" (randAlphaNum 6 | lower)) "" -}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "robustmq.hookMetadata" (list $root (printf "%s-%s%s" $name $job.name $suffix) $job.events 1) | nindent 2 }}
spec:
  backoffLimit: {{ $job.retries }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata: {{- include "robustmq.podMetadata" (list $root $job.name) | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-hooks
      {{- with ($root.Values.affinity).nodeAffinity }}
      affinity:
        nodeAffinity: {{- toYaml . | nindent 10 }}
      {{- end }}
      {{- include "robustmq.podSettings" $root | nindent 6 }}
      containers:
        - name: {{ $job.name }}
          {{- include "robustmq.containerSettings" $root | nindent 10 }}
          command:
            - node
            - /hooks/{{ $job.script }}.mjs
            - --namespace={{ $root.Release.Namespace }}
            - --name={{ $name }}
            - --layout={{ $root.Values.layout }}
            {{- range $option, $value := $job.options }}
            - --{{ $option }}={{ $value }}
            {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: ROBUSTMQ_META_ADDRS
              value: {{ include "robustmq.metaAddrs" $root }}
            {{- include "robustmq.commonEnv" $root | nindent 12 }}
          resources:
            requests: { cpu: 100m, memory: 512Mi }
            limits: { memory: 512Mi }
          volumeMounts:
            - name: robustmq-hooks
              mountPath: /hooks
            {{- include "robustmq.commonMounts" $root | nindent 12 }}
      volumes:
        - name: robustmq-hooks
          configMap:
            name: {{ $name }}-hooks
        {{- include "robustmq.commonVolumes" $root | nindent 8 }}
{{- end }}
