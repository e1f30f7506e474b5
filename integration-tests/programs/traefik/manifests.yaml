apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik-ingress-controller, namespace: default}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik, namespace: default}
spec:
  selector: {matchLabels: {app: traefik}}
  template:
    metadata: {labels: {app: traefik}}
    spec:
      serviceAccountName: traefik-ingress-controller
      # Traefik would read Service variables such as TRAEFIK_PORT as its configuration.
      enableServiceLinks: false
      containers:
      - name: traefik
        image: docker.io/library/traefik:VERSION
        args:
        - --entrypoints.web.address=:8000
        - --entrypoints.traefik.address=:8080
        - --providers.kubernetescrd
        - --ping
        - --global.checknewversion=false
        - --global.sendanonymoususage=false
        ports:
        - {name: web, containerPort: 8000}
        - {name: traefik, containerPort: 8080}
        readinessProbe: {httpGet: {path: /ping, port: traefik}}
---
apiVersion: v1
kind: Service
metadata: {name: traefik, namespace: default}
spec:
  selector: {app: traefik}
  ports: [{name: web, port: 80, targetPort: web}]
---
apiVersion: v1
kind: Pod
metadata: {name: pier, namespace: default, labels: {app: pier}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: pier
    image: localhost/busybox:1
    imagePullPolicy: IfNotPresent
    command: [sh, -c, 'mkdir /www && echo ahoy > /www/hello && exec httpd -f -p 8080 -h /www']
    ports: [{name: http, containerPort: 8080}]
    readinessProbe: {httpGet: {path: /hello, port: http}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: pier, namespace: default}
spec:
  selector: {app: pier}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: traefik.io/v1alpha1
kind: Middleware
metadata: {name: without-pier, namespace: default}
spec: {stripPrefix: {prefixes: [/pier]}}
---
apiVersion: traefik.io/v1alpha1
kind: IngressRoute
metadata: {name: pier, namespace: default}
spec:
  entryPoints: [web]
  routes:
  - kind: Rule
    match: Host(`harbour.example.com`) && PathPrefix(`/pier`)
    middlewares: [{name: without-pier}]
    services: [{name: pier, port: 80}]
