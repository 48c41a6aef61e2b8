{{/* Settings that all pods share, including that of the scale-down Job. */}}
{{- define "robustmq.podSettings" -}}
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  seccompProfile:
    type: RuntimeDefault
  fsGroup: 1000
{{- end }}

{{- define "robustmq.containerSettings" -}}
{{- if regexMatch "[:@][^/]*$" .Values.image.repository }}{{ fail "image.repository takes no tag or digest: set image.tag" }}{{ end -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities:
    drop:
      - ALL
{{- end }}

{{- define "robustmq.commonEnv" -}}
- name: ROBUSTMQ_CLUSTER__SECRET
  valueFrom:
    secretKeyRef:
      name: {{ include "robustmq.secretName" . }}
      key: cluster-secret
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "robustmq.commonMounts" -}}
- name: config
  mountPath: /app/config.toml
  subPath: config.toml
  readOnly: true
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "robustmq.commonVolumes" -}}
- name: config
  secret:
    secretName: {{ include "robustmq.secretName" . }}
    items:
      - key: config.toml
        path: config.toml
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The pod template of a RobustMQ node. Takes (list $ COMPONENT RESOURCES); the component is node, meta, engine or broker. */}}
{{- define "robustmq.pod" -}}
{{- $root := index . 0 }}
{{- $component := index . 1 }}
{{- $zones := $root.Values.zones }}
{{- $labels := include "robustmq.labels" (list $root $component) }}
{{- $hasData := ne $component "broker" }}
{{- $servesClients := has $component (list "node" "broker") }}
{{- $listeners := ternary (include "robustmq.listeners" $root | fromYaml) dict $servesClients }}
{{- $readsNode := and $zones.enabled (eq $zones.source "node") -}}
metadata:
  labels: {{- $labels | nindent 4 }}
  {{- with $root.Values.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  automountServiceAccountToken: false
  # A stopping node redirects its clients and transfers its leaderships within 10 seconds. Its replicas stay.
  terminationGracePeriodSeconds: 20
  {{- include "robustmq.podSettings" $root | nindent 2 }}
  {{- if $hasData }}
    fsGroupChangePolicy: OnRootMismatch
  {{- end }}
  {{- if or $hasData $zones.enabled }}
  topologySpreadConstraints:
    {{- if $zones.enabled }}
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" $hasData }}
      labelSelector:
        matchLabels: {{- $labels | nindent 10 }}
    {{- end }}
    - maxSkew: 1
      topologyKey: kubernetes.io/hostname
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- $labels | nindent 10 }}
  {{- end }}
  {{- if $readsNode }}
  serviceAccountName: {{ include "robustmq.name" $root }}
  initContainers:
    - name: zone
      {{- include "robustmq.containerSettings" $root | nindent 6 }}
      command: [node, kubernetes/read-zone.mjs, /zone/name]
      env:
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
      resources: {{- index . 2 | toYaml | nindent 8 }}
      volumeMounts:
        - name: zone
          mountPath: /zone
        # Only this container can reach the Kubernetes API.
        - name: api-access
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
  {{- end }}
  containers:
    - name: robustmq
      {{- include "robustmq.containerSettings" $root | nindent 6 }}
      {{- if $readsNode }}
      command: [sh, -ec, 'read -r ROBUSTMQ_ZONE < /zone/name; export ROBUSTMQ_ZONE; exec node dist/roles/robustmq.cjs --config config.toml']
      {{- end }}
      env:
        {{- if ne $component "node" }}
        - name: ROBUSTMQ_ROLES
          value: {{ $component }}
        {{- end }}
        - name: ROBUSTMQ_META_ADDRS
          value: {{ include "robustmq.metaAddrs" $root }}
        {{- if has $component (list "node" "meta") }}
        - name: ROBUSTMQ_NODE_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        # A pod can resolve its own name before cluster DNS publishes it.
        - name: ROBUSTMQ_NODE_IP
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        {{- end }}
        {{- if and $zones.enabled (not $readsNode) }}
        - name: ROBUSTMQ_ZONE
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        {{- end }}
        {{- range $protocol, $port := $listeners }}
        - name: ROBUSTMQ_{{ upper $protocol }}__PORT
          value: {{ quote $port }}
        {{- end }}
        {{- include "robustmq.commonEnv" $root | nindent 8 }}
      ports:
        {{- if $servesClients }}
        - name: mqtt
          containerPort: 1883
        - name: ws
          containerPort: 8083
        {{- end }}
        {{- range $protocol, $port := $listeners }}
        - name: {{ $protocol }}
          containerPort: {{ $port }}
        {{- end }}
        - name: nodes
          containerPort: 1228
        - name: http
          containerPort: 58080
      {{- if $hasData }}
      # Allow time to open a large data directory.
      startupProbe:
        httpGet:
          path: /health/live
          port: http
        periodSeconds: 5
        failureThreshold: 120
      {{- end }}
      livenessProbe:
        httpGet:
          path: /health/live
          port: http
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet:
          path: /health/ready
          port: http
        periodSeconds: 5
        timeoutSeconds: 5
      resources: {{- index . 2 | toYaml | nindent 8 }}
      volumeMounts:
        - name: data
          mountPath: /data
        {{- if $readsNode }}
        - name: zone
          mountPath: /zone
          readOnly: true
        {{- end }}
        {{- include "robustmq.commonMounts" $root | nindent 8 }}
  volumes:
    {{- if not $hasData }}
    - name: data
      emptyDir: {}
    {{- end }}
    {{- if $readsNode }}
    - name: zone
      emptyDir: {}
    - name: api-access
      projected:
        sources:
          - serviceAccountToken:
              path: token
          - configMap:
              name: kube-root-ca.crt
    {{- end }}
    {{- include "robustmq.commonVolumes" $root | nindent 4 }}
{{- end }}
