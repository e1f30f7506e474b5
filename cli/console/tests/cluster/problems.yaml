# Objects that are not ready on purpose.
apiVersion: v1
kind: Namespace
metadata: { name: dock }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: parked, namespace: dock }
spec:
  replicas: 0
  selector: { matchLabels: { app: parked } }
  template:
    metadata: { labels: { app: parked } }
    spec:
      terminationGracePeriodSeconds: 0
      volumes: [{ name: state, emptyDir: {} }]
      containers:
        - name: app
          image: localhost/busybox:1
          volumeMounts: [{ name: state, mountPath: /state }]
          command: [sh, -c, "echo >>/state/runs; [ $(wc -l </state/runs) -gt 2 ] && exec sleep 3600; exit 4"]
---
apiVersion: v1
kind: Service
metadata: { name: parked, namespace: dock }
spec:
  selector: { app: parked }
  ports: [{ port: 80 }]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: unused, namespace: dock }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 1Mi } }
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: report, namespace: dock }
spec:
  schedule: "@daily"
  suspend: true
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers: [{ name: app, image: "localhost/busybox:1", command: ["false"] }]
