apiVersion: v1
kind: Namespace
metadata: {name: coast, labels: {mesh.example.com/inject: enabled}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: lighthouse, namespace: coast}
spec:
  replicas: 2
  selector: {matchLabels: {app: lighthouse}}
  template:
    metadata: {labels: {app: lighthouse}}
    spec:
      containers:
      - name: lighthouse
        image: registry.k8s.io/e2e-test-images/agnhost:VERSION
        args: [netexec, --http-port=8080]
        ports: [{name: http, containerPort: 8080}]
        readinessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: lighthouse, namespace: coast}
spec:
  selector: {app: lighthouse}
  ports: [{name: http, port: 80, targetPort: http}]
---
# This pod is in the same namespace, but opts out of the mesh.
apiVersion: v1
kind: Pod
metadata: {name: ship, namespace: coast, labels: {mesh.example.com/inject: disabled}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: ship, image: 'localhost/busybox:1', imagePullPolicy: IfNotPresent, command: [sleep, '3600']}
