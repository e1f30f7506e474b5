apiVersion: v1
kind: Namespace
metadata: {name: harbour}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: extension, namespace: harbour}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: harbour-extension}
rules:
- {apiGroups: [''], resources: [nodes, pods], verbs: [get, list]}
- {apiGroups: [''], resources: [nodes/proxy], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: harbour-extension}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: harbour-extension}
subjects: [{kind: ServiceAccount, name: extension, namespace: harbour}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: harbour-delegator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: 'system:auth-delegator'}
subjects: [{kind: ServiceAccount, name: extension, namespace: harbour}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: harbour-reader, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: extension-apiserver-authentication-reader}
subjects: [{kind: ServiceAccount, name: extension, namespace: harbour}]
---
apiVersion: v1
kind: Secret
metadata: {name: extension, namespace: harbour}
type: kubernetes.io/tls
data: {tls.crt: CERTIFICATE, tls.key: KEY}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: extension, namespace: harbour}
spec:
  replicas: 1
  selector: {matchLabels: {app: extension}}
  template:
    # The annotation triggers a rollout when the certificate changes.
    metadata: {labels: {app: extension}, annotations: {certificate: CERTIFICATE}}
    spec:
      serviceAccountName: extension
      terminationGracePeriodSeconds: 1
      containers:
      - name: extension
        image: localhost/extension:1
        imagePullPolicy: IfNotPresent
        readinessProbe: {httpGet: {path: /readyz, port: 8443, scheme: HTTPS}, periodSeconds: 1}
        volumeMounts: [{name: tls, mountPath: /tls, readOnly: true}]
      volumes: [{name: tls, secret: {secretName: extension}}]
---
apiVersion: v1
kind: Service
metadata: {name: extension, namespace: harbour}
spec:
  type: NodePort
  selector: {app: extension}
  ports: [{port: 443, targetPort: 8443, nodePort: 30443}]
