apiVersion: v1
kind: Namespace
metadata: { name: harbour }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: storefront, namespace: harbour }
spec:
  replicas: 2
  selector: { matchLabels: { app: storefront } }
  template:
    metadata: { labels: { app: storefront } }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: web
          image: localhost/busybox:1
          resources: { requests: { cpu: 20m, memory: 16Mi } }
          command:
            - sh
            - -c
            - |
              echo "started on $HOSTNAME"
              printf '<img src=x onerror=alert(1)> \033]0;title\007 \033[31mred\033[0m\n'
              while sleep 1; do echo "served order $((n += 1))"; done
---
apiVersion: v1
kind: Service
metadata: { name: storefront, namespace: harbour }
spec:
  selector: { app: storefront }
  ports: [{ port: 80 }]
---
# The class keeps the built-in proxy from starting.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: public, namespace: harbour }
spec:
  ingressClassName: edge
  defaultBackend: { service: { name: storefront, port: { number: 80 } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: payments, namespace: harbour }
spec:
  selector: { matchLabels: { app: payments } }
  template:
    metadata: { labels: { app: payments } }
    spec:
      containers:
        - name: api
          image: localhost/busybox:1
          command: [sh, -c, "echo 'fatal: DATABASE_URL is not set'; exit 3"]
          # Keeps the pod from being ready for a moment at each start.
          readinessProbe: { exec: { command: ["false"] }, initialDelaySeconds: 60 }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: settings, namespace: harbour }
data: { colour: blue, enabled: "yes" }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "<img src=x onerror=alert(1)> a=b,c?#"
  namespace: harbour
  annotations: { note: "<script>alert(1)</script>\e[2J" }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view }
subjects: [{ apiGroup: rbac.authorization.k8s.io, kind: User, name: vera }]
---
apiVersion: v1
kind: Event
metadata: { name: markup, namespace: harbour }
involvedObject: { apiVersion: v1, kind: ConfigMap, namespace: harbour, name: settings }
reason: <b>Bold</b>
message: "<img src=x onerror=alert(1)>\e[2J"
type: Normal
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: crates.harbour.example }
spec:
  group: harbour.example
  scope: Namespaced
  names: { kind: Crate, plural: crates }
  versions:
    - name: v1
      served: true
      storage: true
      schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } }
      additionalPrinterColumns:
        [{ name: Weight, type: integer, jsonPath: .spec.weight }, { name: Name, type: string, jsonPath: .spec.cargo }]
