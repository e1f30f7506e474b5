apiVersion: v1
kind: Pod
metadata: {name: ballast, namespace: harbour, labels: {app: ballast}}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: busy
    image: localhost/busybox:1
    imagePullPolicy: IfNotPresent
    command: [sh, -c, 'while :; do :; done']
    resources: {limits: {cpu: 200m}}
  - name: heavy
    image: localhost/busybox:1
    imagePullPolicy: IfNotPresent
    command: [sh, -c, 'dd if=/dev/zero of=/hold/it bs=1M count=48 && sleep 3600']
    volumeMounts: [{name: hold, mountPath: /hold}]
  volumes: [{name: hold, emptyDir: {medium: Memory}}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: clerk, namespace: harbour}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.metrics.k8s.io}
spec:
  group: metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  caBundle: CERTIFICATE
  service: {namespace: harbour, name: extension}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.external.metrics.k8s.io}
spec:
  group: external.metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  caBundle: CERTIFICATE
  service: {namespace: harbour, name: extension}
---
# The external metric `queue` is 6, and the target is 2 per pod.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: crane, namespace: harbour}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: crane}
  maxReplicas: 5
  metrics: [{type: External, external: {metric: {name: queue}, target: {type: AverageValue, averageValue: '2'}}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: crane, namespace: harbour}
spec:
  selector: {matchLabels: {app: crane}}
  template:
    metadata: {labels: {app: crane}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: crane, image: 'localhost/busybox:1', imagePullPolicy: IfNotPresent, command: [sleep, '3600']}]
