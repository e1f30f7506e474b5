apiVersion: apps/v1
kind: Deployment
metadata: {name: web, labels: {app: web}}
spec:
  replicas: 0
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - {name: main, image: "web:1", ports: [{containerPort: 8080}], env: [{name: MODE, value: live}]}
---
apiVersion: v1
kind: Service
metadata: {name: web, labels: {app: web}}
spec: {clusterIP: 10.43.0.80, selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  ingressClassName: other
  tls: [{hosts: [shop.example], secretName: shop-tls}]
  rules:
  - host: shop.example
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
      - {path: /api, pathType: Prefix, backend: {service: {name: api, port: {name: http}}}}
---
apiVersion: v1
kind: Pod
metadata: {name: one, labels: {app.kubernetes.io/name: one, tier: front}}
spec:
  schedulerName: none
  automountServiceAccountToken: false
  containers: [{name: a, image: "a:1", ports: [{containerPort: 80}]}, {name: b, image: "b:1", args: [x, z]}]
---
apiVersion: v1
kind: Pod
metadata: {name: two}
spec:
  schedulerName: none
  automountServiceAccountToken: false
  containers: [{name: c, image: "c:1", ports: [{containerPort: 443}]}]
