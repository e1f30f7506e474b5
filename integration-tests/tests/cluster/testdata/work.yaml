# An Indexed Job whose last index fails without being retried.
apiVersion: batch/v1
kind: Job
metadata: {name: unload, namespace: default}
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 2
  backoffLimitPerIndex: 1
  podFailurePolicy: {rules: [{action: FailIndex, onExitCodes: {operator: In, values: [7]}}]}
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: hand
        image: localhost/busybox:1
        command: [sh, -c, 'echo "$(hostname) does part $JOB_COMPLETION_INDEX"; test $JOB_COMPLETION_INDEX != 3 || exit 7']
---
# This Job succeeds as soon as index 0 does, while index 1 is still running.
apiVersion: batch/v1
kind: Job
metadata: {name: search, namespace: default}
spec:
  completionMode: Indexed
  completions: 2
  parallelism: 2
  successPolicy: {rules: [{succeededIndexes: '0'}]}
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
      - {name: boat, image: 'localhost/busybox:1', command: [sh, -c, 'test $JOB_COMPLETION_INDEX = 0 || exec sleep 600']}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: watch, namespace: default}
spec:
  schedule: '@every 5s'
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers: [{name: bell, image: 'localhost/busybox:1', command: [echo, all is well]}]
---
# The pod uses twice its CPU request, which is four times the autoscaler's target.
apiVersion: apps/v1
kind: Deployment
metadata: {name: pumps, namespace: default}
spec:
  replicas: 1
  selector: {matchLabels: {app: pumps}}
  template:
    metadata: {labels: {app: pumps}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: pump
        image: localhost/busybox:1
        command: [sh, -c, 'while :; do :; done']
        resources: {requests: {cpu: 50m}, limits: {cpu: 100m}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: pumps, namespace: default}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: pumps}
  maxReplicas: 2
  metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}]
