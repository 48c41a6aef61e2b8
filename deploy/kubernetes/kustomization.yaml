# Three nodes of RobustMQ that form a cluster. Takes Kubernetes 1.28 or later. docs/start/containers.md says what to do before: kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - nodes.yaml
  - services.yaml
  # More nodes that serve clients, without data:
  # - brokers.yaml
# Where your registry has the image that the Dockerfile makes.
images:
  - name: robustmq
    newName: robustmq
    newTag: 0.1.0
