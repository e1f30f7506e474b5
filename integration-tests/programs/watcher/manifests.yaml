apiVersion: v1
kind: Namespace
metadata: {name: lookout}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: watcher, namespace: lookout}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: watcher}
rules: [{apiGroups: ['*'], resources: ['*'], verbs: [list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: watcher}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: watcher}
subjects: [{kind: ServiceAccount, name: watcher, namespace: lookout}]
---
apiVersion: v1
kind: Pod
metadata: {name: watcher, namespace: lookout}
spec:
  serviceAccountName: watcher
  restartPolicy: Never
  containers: [{name: watcher, image: 'localhost/watcher:1'}]
