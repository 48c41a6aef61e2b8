# Optional stateless brokers for more connections. Add this file to kustomization.yaml to use it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: robustmq-broker
  labels: &labels
    app.kubernetes.io/name: robustmq
    app.kubernetes.io/component: broker
spec:
  replicas: 2
  minReadySeconds: 10
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      # A stopping broker redirects its clients to other nodes within 10 seconds.
      terminationGracePeriodSeconds: 20
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: robustmq
          image: robustmq
          env:
            - name: ROBUSTMQ_ROLES
              value: broker
            - name: ROBUSTMQ_META_ADDRS
              value: 1=robustmq-1.robustmq-nodes:1228,2=robustmq-2.robustmq-nodes:1228,3=robustmq-3.robustmq-nodes:1228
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
            requests:
              cpu: 500m
              memory: 1Gi
            limits:
              memory: 1Gi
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
        - name: data
          emptyDir: {}
        - name: config
          secret:
            secretName: robustmq
            items:
              - key: config.toml
                path: config.toml
