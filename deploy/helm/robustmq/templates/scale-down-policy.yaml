{{- if and .Values.scaleDown.admissionPolicy (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
# kubectl scale and autoscalers use the scale subresource, and would skip the drain. Scaling to 0 only stops the pods, and is allowed.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{- include "robustmq.globalMetadata" (list . (include "robustmq.globalName" .)) | nindent 2 }}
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
        resources: [statefulsets/scale]
        resourceNames:
          - {{ (include "robustmq.voters" . | fromYaml).name }}
          - {{ include "robustmq.name" . }}-engine
  validations:
    # A Scale omits a count of 0.
    - expression: >-
        !has(object.spec.replicas) || !has(oldObject.spec.replicas) || object.spec.replicas == 0 ||
        object.spec.replicas >= oldObject.spec.replicas
      message: These pods hold data. Lower engines.replicas with helm upgrade, which drains and removes the engines first.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{- include "robustmq.globalMetadata" (list . (include "robustmq.globalName" .)) | nindent 2 }}
spec:
  policyName: {{ include "robustmq.globalName" . }}
  validationActions: [Deny]
{{- end }}
