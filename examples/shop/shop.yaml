# The sample application: six HTTP server pods (`till`) behind a Service, and a client pod (`visitor`).
# `cargo xtask up` builds both images locally; nothing is pulled.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: till
  namespace: shop
data:
  greeting: Ahoy
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: till
  namespace: shop
  labels:
    app: till
spec:
  replicas: 6
  selector:
    matchLabels:
      app: till
  template:
    metadata:
      labels:
        app: till
    spec:
      containers:
        - name: till
          image: localhost/till:1
          imagePullPolicy: IfNotPresent
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: PORT
              value: "8080"
            - name: GREETING
              valueFrom:
                configMapKeyRef:
                  name: till
                  key: greeting
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 1
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 5
          resources:
            requests:
              cpu: 10m
              memory: 8Mi
            limits:
              memory: 64Mi
---
apiVersion: v1
kind: Service
metadata:
  name: till
  namespace: shop
spec:
  type: NodePort
  selector:
    app: till
  ports:
    - name: http
      port: 80
      targetPort: http
      nodePort: 30080
---
apiVersion: v1
kind: Pod
metadata:
  name: visitor
  namespace: shop
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: visitor
      image: localhost/busybox:1
      imagePullPolicy: IfNotPresent
      command: ["sleep", "1000000"]
      resources:
        requests:
          cpu: 10m
          memory: 4Mi
