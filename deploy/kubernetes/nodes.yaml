# Nodes with all roles. Each pod has a volume and uses its ordinal as its node id.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: robustmq
  labels: &labels
    app.kubernetes.io/name: robustmq
    app.kubernetes.io/component: node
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
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      # Graceful shutdown saves sessions and notifies clients within 10 seconds.
      terminationGracePeriodSeconds: 20
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # Spread the pods across machines where possible.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      containers:
        - name: robustmq
          image: robustmq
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
          # Backpressure starts at 80% of the memory limit.
          resources:
            requests:
              cpu: 500m
              memory: 2Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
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
---
# Two of three replicas are a quorum: evict one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: robustmq
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: robustmq
      app.kubernetes.io/component: node
