# A three-node cluster for Kubernetes 1.28 or later. See docs/start/helm.md, then: kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - nodes.yaml
  - services.yaml
  # Optional stateless brokers:
  # - brokers.yaml
# Set this to the image that you built from the Dockerfile and pushed.
images:
  - name: robustmq
    newName: robustmq
    newTag: 0.5.0
