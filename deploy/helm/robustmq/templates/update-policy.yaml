{{- if and .Values.scaleDown.admissionPolicy (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
{{- $name := printf "%s.updates" (include "robustmq.globalName" .) }}
{{- $engines := printf "%s-engine" (include "robustmq.name" .) -}}
# Refuses the changes of a StatefulSet that would stop a second replica or drop an engine that has not been drained.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{- include "robustmq.globalMetadata" (list . $name) | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ quote .Release.Namespace }}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets]
        resourceNames: [{{ include "robustmq.name" . }}, {{ include "robustmq.name" . }}-meta, {{ $engines }}]
      {{- $isPrunable := and (eq .Values.layout "combined") (not (include "robustmq.runsHooks" .)) }}
      {{- if $isPrunable }}
      # With engines.replicas=0, kubectl apply --prune deletes the StatefulSet.
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [DELETE]
        resources: [statefulsets]
        resourceNames: [{{ $engines }}]
      {{- end }}
  variables:
    - name: count
      expression: oldObject.spec.replicas
    - name: ready
      expression: oldObject.status.?readyReplicas.orValue(0)
    # The scale-down Job writes REPLICAS@GENERATION, so that its approval does not outlive the next change.
    - name: isDrained
      expression: >-
        oldObject.metadata.?annotations[?'robustmq/drained'].orValue('') ==
        string(object == null ? 0 : object.spec.replicas) + '@' + string(oldObject.metadata.generation)
    - name: isSettled
      expression: variables.ready >= variables.count && oldObject.status.?updatedReplicas.orValue(0) >= variables.count
    # The next rollout begins with the same pod, so a bad change can be undone.
    - name: isStuckAtFirstPod
      expression: >-
        oldObject.status.?currentRevision != oldObject.status.?updateRevision &&
        oldObject.status.?currentReplicas.orValue(0) == variables.count - 1 && variables.ready == variables.count - 1
  validations:
    - expression: object == null || object.spec.replicas == 0 || object.spec.replicas >= variables.count || variables.isDrained
      message: >-
        These pods hold data, and have not been drained. Keep their number, or apply again once the scale-down Job or your own drain and
        kubectl scale have finished.
    - expression: >-
        object == null || object.spec.updateStrategy.type == 'OnDelete' || object.spec.template == oldObject.spec.template ||
        variables.ready == 0 || variables.isSettled || variables.isStuckAtFirstPod
      message: >-
        A pod is down or being replaced, and a rolling update would stop a second one. Wait for it, or use helm upgrade,
        rollout.onDelete=true or the update strategy OnDelete.
    - expression: >-
        object == null || object.spec.updateStrategy.type != 'OnDelete' ||
        object.spec.template.metadata.?annotations[?'kubectl.kubernetes.io/restartedAt'].orValue('') in
        ['', oldObject.spec.template.metadata.?annotations[?'kubectl.kubernetes.io/restartedAt'].orValue('')]
      message: kubectl rollout restart has no effect with the update strategy OnDelete. Change podAnnotations in the chart's values instead.
    {{- if $isPrunable }}
    - expression: >-
        object != null || variables.count == 0 || variables.isDrained || has(namespaceObject.metadata.deletionTimestamp) ||
        request.options.?propagationPolicy.orValue('') == 'Orphan'
      message: These pods hold data, and have not been drained. Wait for the scale-down Job, or scale them to 0 first to uninstall.
    {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{- include "robustmq.globalMetadata" (list . $name) | nindent 2 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
