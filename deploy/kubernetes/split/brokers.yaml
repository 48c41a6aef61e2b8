# Generated from deploy/helm/robustmq by "npm run kubernetes".
# The clients of an evicted broker need another one.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: robustmq-broker
  labels:
    app.kubernetes.io/name: robustmq
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: robustmq
      app.kubernetes.io/component: broker
  unhealthyPodEvictionPolicy: AlwaysAllow
---
# Brokers serve clients and have no data. Scale them freely.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: robustmq-broker
  labels:
    app.kubernetes.io/name: robustmq
    app.kubernetes.io/component: broker
spec:
  replicas: 2
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: robustmq
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/name: robustmq
        app.kubernetes.io/component: broker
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
              app.kubernetes.io/component: broker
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
              value: broker
            - name: ROBUSTMQ_META_ADDRS
              value: 1=robustmq-meta-1.robustmq-meta:1228,2=robustmq-meta-2.robustmq-meta:1228,3=robustmq-meta-3.robustmq-meta:1228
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
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - name: data
              mountPath: /data
            - name: config
              mountPath: /app/config.toml
              subPath: config.toml
              readOnly: true
      volumes:
        - name: data
          emptyDir: {}
        - name: config
          secret:
            secretName: robustmq
            items:
              - key: config.toml
                path: config.toml
