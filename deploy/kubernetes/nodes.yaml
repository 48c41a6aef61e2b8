# Generated from deploy/helm/robustmq by "npm run kubernetes".
# Two of three replicas are a quorum: evict one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: robustmq
  labels:
    app.kubernetes.io/name: robustmq
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: robustmq
    matchExpressions:
      - key: app.kubernetes.io/component
        operator: In
        values: [node, engine]
---
# The metadata voters. Each pod has a volume, and its ordinal as its node id.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: robustmq
  labels:
    app.kubernetes.io/name: robustmq
    app.kubernetes.io/component: node
  annotations:
    robustmq/chart: robustmq
spec:
  serviceName: robustmq-nodes
  replicas: 3
  # Node ids start at 1.
  ordinals:
    start: 1
  # Start in parallel, because no pod is ready without a quorum.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: robustmq
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: robustmq
        app.kubernetes.io/component: node
    spec:
      automountServiceAccountToken: false
      # A stopping node redirects its clients and transfers its leaderships within 10 seconds. Its replicas stay.
      terminationGracePeriodSeconds: 20
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: "default"
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: robustmq
              app.kubernetes.io/component: node
      containers:
        - name: robustmq
          image: "robustmq:0.5.0"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
          env:
            - name: ROBUSTMQ_META_ADDRS
              value: 1=robustmq-1.robustmq-nodes:1228,2=robustmq-2.robustmq-nodes:1228,3=robustmq-3.robustmq-nodes:1228
            - name: ROBUSTMQ_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            # A pod can resolve its own name before cluster DNS publishes it.
            - name: ROBUSTMQ_NODE_IP
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: MQ_POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: MQ_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ROBUSTMQ_KAFKA__ADVERTISED_ADDRESS
              value: $(MQ_POD).robustmq-nodes.$(MQ_NAMESPACE).svc
            - name: ROBUSTMQ_CLUSTER__SECRET
              valueFrom:
                secretKeyRef:
                  name: robustmq
                  key: cluster-secret
          ports:
            - name: mqtt
              containerPort: 1883
            - name: ws
              containerPort: 8083
            - name: nodes
              containerPort: 1228
            - name: http
              containerPort: 58080
          # Allow time to open a large data directory.
          startupProbe:
            httpGet:
              path: /health/live
              port: http
            periodSeconds: 5
            failureThreshold: 120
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
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 2Gi
          volumeMounts:
            - name: data
              mountPath: /data
            - name: config
              mountPath: /app/config.toml
              subPath: config.toml
              readOnly: true
      volumes:
        - name: config
          secret:
            secretName: robustmq
            items:
              - key: config.toml
                path: config.toml
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 20Gi
