# Generated from deploy/helm/robustmq by "npm run kubernetes".
# Refuses the changes of a StatefulSet that would stop a second replica or drop an engine that has not been drained.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: robustmq-updates
  labels:
    app.kubernetes.io/name: robustmq
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: robustmq
      matchExpressions:
        - { key: app.kubernetes.io/managed-by, operator: NotIn, values: [Helm] }
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets]
        resourceNames: [robustmq, robustmq-meta, robustmq-engine]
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
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: robustmq-updates
  labels:
    app.kubernetes.io/name: robustmq
spec:
  policyName: robustmq-updates
  validationActions: [Deny]
