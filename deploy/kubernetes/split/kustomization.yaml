# Three meta nodes, three engines and two brokers, for Kubernetes 1.28 or later. See docs/start/helm.md, then: kubectl apply -k deploy/kubernetes/split
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - meta.yaml
  - engines.yaml
  - brokers.yaml
  - services.yaml
# Set this to the image that you built from the Dockerfile and pushed.
images:
  - name: robustmq
    newName: robustmq
    newTag: 0.5.0
