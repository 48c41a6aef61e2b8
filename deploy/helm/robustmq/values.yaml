# combined: nodes with all roles. split: meta nodes, engines and brokers apart. It cannot change after the installation.
layout: combined

# The prefix of all names. Defaults to the release's name, with -robustmq unless it has that word. It cannot change after the installation.
fullnameOverride: ""

# There is no published image: build one from the Dockerfile and push it.
image:
  repository: robustmq
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: ""
  pullSecrets: []

# An existing Secret with the keys config.toml and cluster-secret. Defaults to the name of the client Service.
secretName: ""

# The metadata voters of the combined layout. Their number cannot change after the installation: add engines and brokers instead.
nodes:
  replicas: 3
  storage: 20Gi
  # Backpressure starts at 80% of the memory limit.
  resources:
    requests: { cpu: 500m, memory: 2Gi }
    limits: { memory: 2Gi }

# The metadata voters of the split layout. Their number cannot change after the installation.
meta:
  replicas: 3
  storage: 10Gi
  resources:
    requests: { cpu: 500m, memory: 2Gi }
    limits: { memory: 2Gi }

engines:
  # auto is 3 in the split layout, which is also its minimum, and 0 in the combined layout.
  replicas: auto
  storage: 20Gi
  resources:
    requests: { cpu: 500m, memory: 2Gi }
    limits: { memory: 2Gi }

brokers:
  # StatefulSet gives each broker a DNS name, which Kafka over TLS and externalKafka need.
  kind: Deployment
  # auto is 2 in the split layout, and 0 in the combined layout.
  replicas: auto
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 1Gi }

# Defaults to the cluster's default class. With zones, it needs volumeBindingMode: WaitForFirstConsumer.
storageClass: ""

# Opens the ports 9092, 5672 and 8081 beside MQTT's 1883 and 8083.
listeners:
  kafka: false
  amqp: false
  rocketmq: false

service:
  type: ClusterIP
  annotations: {}

tls:
  # An existing Secret with the keys tls.crt and tls.key, mounted at /etc/robustmq/tls. Opens the TLS port of each enabled protocol.
  secretName: ""
  # Closes the client ports without TLS.
  only: false
  # Serves the admin API, the console and the probes over HTTPS.
  admin: false
  # An existing Secret with the keys tls.crt, tls.key and ca.crt, for mutual TLS between the nodes.
  clusterSecretName: ""

# A Kafka listener for clients outside Kubernetes, with a Service for each pod and one to bootstrap from. It uses TLS if tls.secretName is set.
externalKafka:
  enabled: false
  # LoadBalancer, NodePort, or ClusterIP behind a proxy of your own.
  type: LoadBalancer
  # The advertised host, such as "{pod}.kafka.example.com". With NodePort it defaults to the IPv4 address of the pod's machine.
  host: ""
  # The advertised port, except with NodePort.
  port: 9094
  # The node port to bootstrap from. The pods take the ports after it.
  nodePort: 30094
  # For each Service. {pod} in a value is replaced.
  annotations: {}
  # The networks that may use the load balancers.
  sourceRanges: []
  # Further keys of the [[kafka.listener]] table, such as allow_anonymous or verify_client.
  settings: {}

zones:
  # Spreads the pods over the zones, and gives each RobustMQ node the zone of its machine.
  enabled: false
  # node: an init container reads the label topology.kubernetes.io/zone of its Node, which takes a ClusterRole.
  # podLabel: Kubernetes 1.35 or later copies that label to the pod.
  source: node

# Continuous backup. An empty value leaves the key to config.toml.
backup:
  # The name of an [[archive]] table in config.toml.
  archive: ""
  # The time between recovery points, by default 1m.
  interval: ""
  # How long they are kept, by default 7d.
  keep: ""

# Fills the empty volumes of a new installation from a recovery point. Afterwards these values can be removed, but not changed.
restore:
  # The id that "robustmq restore config.toml --archive NAME --check" prints.
  point: ""
  # Required with a point. take-over: the original cluster is gone. trial: a copy beside it. plain: a restore without either flag.
  purpose: ""
  # Defaults to backup.archive.
  archive: ""
  # Accepts a point that lacks the newest messages of some logs, and a take-over without some archived messages.
  allowPartial: false

scaleDown:
  # Time limit of each drain and removal. Give helm upgrade a longer --timeout.
  timeout: 30m
  # Rejects changes from outside Helm that would skip the drain or stop a second replica. Takes effect on Kubernetes 1.30 or later, and
  # needs the permission to create a ValidatingAdmissionPolicy.
  admissionPolicy: true

rollout:
  # Keeps the update strategy OnDelete between upgrades, so that only the rollout Job replaces pods with data. Recommended with
  # helm template. Combined nodes with engines always work this way.
  onDelete: false

# The account of the nodes. The Jobs have their own.
serviceAccount:
  create: false
  # An existing account, or the name of the new one.
  name: ""
  annotations: {}

# For all objects and pods.
commonLabels: {}

# nodes, meta, engines and brokers also take an affinity, which replaces this one. The Jobs use only its nodeAffinity.
affinity: {}

# These apply to all pods.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations: {}
nodeSelector: {}
tolerations: []
podLabels: {}
priorityClassName: ""
# Merged over runAsNonRoot, the seccomp profile RuntimeDefault, and 1000 as runAsUser, runAsGroup and fsGroup.
podSecurityContext: {}
# Omits those three ids, for platforms such as OpenShift that assign their own.
platformAssignsUser: false
# Merged over allowPrivilegeEscalation: false and no capabilities. readOnlyRootFilesystem also mounts an emptyDir at /tmp.
securityContext: {}
