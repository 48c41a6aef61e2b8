# Generated from deploy/helm/robustmq by "npm run kubernetes".
# Two of three replicas are a quorum: evict one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: robustmq-engine
  labels:
    app.kubernetes.io/name: robustmq
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: robustmq
      app.kubernetes.io/component: engine
---
# Engines store the messages. A new pod joins automatically, and an engine must be drained and removed before it is scaled away.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: robustmq-engine
  labels:
    app.kubernetes.io/name: robustmq
    app.kubernetes.io/component: engine
  annotations:
    robustmq/chart: robustmq
spec:
  serviceName: robustmq-engine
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
      app.kubernetes.io/component: engine
  template:
    metadata:
      labels:
        app.kubernetes.io/name: robustmq
        app.kubernetes.io/component: engine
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
              app.kubernetes.io/component: engine
      containers:
        - name: robustmq
          image: "robustmq:0.5.0"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
          env:
            - name: ROBUSTMQ_ROLES
              value: engine
            - name: ROBUSTMQ_META_ADDRS
              value: 1=robustmq-meta-1.robustmq-meta:1228,2=robustmq-meta-2.robustmq-meta:1228,3=robustmq-meta-3.robustmq-meta:1228
            - name: ROBUSTMQ_CLUSTER__SECRET
              valueFrom:
                secretKeyRef:
                  name: robustmq
                  key: cluster-secret
          ports:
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
