apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: databases.databases.example.com}
spec:
  group: databases.example.com
  scope: Namespaced
  names: {kind: Database, plural: databases, singular: database, listKind: DatabaseList, shortNames: [db]}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns: [{name: Ready, type: integer, jsonPath: .status.readyMembers}]
    schema:
      openAPIV3Schema:
        type: object
        properties:
          status: {type: object, properties: {readyMembers: {type: integer, format: int64}}}
---
apiVersion: v1
kind: Namespace
metadata: {name: databases}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: operator, namespace: databases}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: databases}
rules:
- {apiGroups: [databases.example.com], resources: [databases, databases/status], verbs: [get, list, watch, update]}
# Needed to set blockOwnerDeletion in owner references.
- {apiGroups: [databases.example.com], resources: [databases/finalizers], verbs: [update]}
- {apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch, create]}
- {apiGroups: [''], resources: [services], verbs: [create]}
- {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
- {apiGroups: ['', events.k8s.io], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: databases}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: databases}
subjects: [{kind: ServiceAccount, name: operator, namespace: databases}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: operator, namespace: databases}
spec:
  replicas: 2
  selector: {matchLabels: {app: operator}}
  template:
    metadata: {labels: {app: operator}}
    spec:
      serviceAccountName: operator
      containers:
      - {name: operator, image: 'localhost/operator:1', imagePullPolicy: IfNotPresent}
