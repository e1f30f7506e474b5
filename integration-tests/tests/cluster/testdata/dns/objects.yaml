# The objects behind the names in coredns.txt.
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: empty}}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {clusterIP: 10.43.0.21, ports: [{name: http, port: 80}, {name: log, port: 514, protocol: UDP}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web-v4, namespace: shop, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
ports: [{name: http, port: 8080}, {name: log, port: 514, protocol: UDP}]
endpoints:
- {addresses: ['10.42.9.1']}
- {addresses: ['10.42.9.2'], hostname: web-0}
- {addresses: ['10.42.9.3'], conditions: {ready: false}}
- {addresses: ['10.42.9.11']}
---
apiVersion: v1
kind: Service
metadata: {name: idle, namespace: shop}
spec: {clusterIP: 10.43.0.22, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: dual, namespace: shop}
spec: {clusterIP: 10.43.0.23, clusterIPs: [10.43.0.23, 'fd00:43::23'], ipFamilyPolicy: RequireDualStack, ports: [{name: http, port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: six, namespace: shop}
spec: {clusterIP: 'fd00:43::24', ipFamilies: [IPv6], ports: [{name: http, port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec: {clusterIP: None, ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: db-v4, namespace: shop, labels: {kubernetes.io/service-name: db}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints:
- {addresses: ['10.42.9.11'], hostname: db-0}
- {addresses: ['10.42.9.12']}
- {addresses: ['10.42.9.13'], hostname: db-2, conditions: {ready: false}}
---
apiVersion: v1
kind: Service
metadata: {name: dual-db, namespace: shop}
spec: {clusterIP: None, ipFamilyPolicy: RequireDualStack, ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: dual-db-v4, namespace: shop, labels: {kubernetes.io/service-name: dual-db}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints:
- {addresses: ['10.42.9.21'], hostname: db-0}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: dual-db-v6, namespace: shop, labels: {kubernetes.io/service-name: dual-db}}
addressType: IPv6
ports: [{name: http, port: 8080}]
endpoints:
- {addresses: ['fd00:42:0:9::21'], hostname: db-0}
- {addresses: ['fd00:42:0:9::22']}
- {addresses: ['fd00:42:0:9::']}
---
apiVersion: v1
kind: Service
metadata: {name: podless, namespace: shop}
spec: {clusterIP: None, ports: [{name: http, port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: leaving, namespace: shop}
spec: {clusterIP: None, ports: [{name: http, port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: leaving-v4, namespace: shop, labels: {kubernetes.io/service-name: leaving}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints:
- {addresses: ['10.42.9.31'], conditions: {ready: false, serving: true, terminating: true}}
---
apiVersion: v1
kind: Service
metadata: {name: portless, namespace: shop}
spec: {clusterIP: None}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: portless-v4, namespace: shop, labels: {kubernetes.io/service-name: portless}}
addressType: IPv4
ports: []
endpoints:
- {addresses: ['10.42.9.41'], hostname: peer-0}
- {addresses: ['192.0.2.7']}
---
apiVersion: v1
kind: Service
metadata: {name: slice-port, namespace: shop}
spec: {clusterIP: None}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: slice-port-v4, namespace: shop, labels: {kubernetes.io/service-name: slice-port}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints:
- {addresses: ['10.42.9.51']}
---
apiVersion: v1
kind: Service
metadata: {name: external, namespace: shop}
spec: {type: ExternalName, externalName: www.example.com, ports: [{name: http, port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: external-missing, namespace: shop}
spec: {type: ExternalName, externalName: www.invalid.}
---
apiVersion: v1
kind: Service
metadata: {name: external-ip, namespace: shop}
spec: {type: ExternalName, externalName: 192.0.2.8}
---
apiVersion: v1
kind: Service
metadata: {name: alias, namespace: shop}
spec: {type: ExternalName, externalName: web.shop.svc.cluster.local}
---
apiVersion: v1
kind: Service
metadata: {name: alias-missing, namespace: shop}
spec: {type: ExternalName, externalName: missing.shop.svc.cluster.local}
---
apiVersion: v1
kind: Service
metadata: {name: loop, namespace: shop}
spec: {type: ExternalName, externalName: loop.shop.svc.cluster.local}
---
apiVersion: v1
kind: Service
metadata: {name: unready, namespace: shop}
spec: {clusterIP: None, selector: {app: unready}, ports: [{name: http, port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: published, namespace: shop}
spec: {clusterIP: None, selector: {app: unready}, publishNotReadyAddresses: true, ports: [{name: http, port: 80}]}
---
apiVersion: v1
kind: Pod
metadata: {name: unready, namespace: shop, labels: {app: unready}}
spec:
  hostname: pod-0
  subdomain: published
  readinessGates: [{conditionType: example.com/never}]
  terminationGracePeriodSeconds: 0
  containers: [{name: c, image: 'localhost/busybox:1', imagePullPolicy: IfNotPresent, command: [sleep, '3600']}]
