# A provider, and a pod that reads its secret from a file and, through the synced Secret, from an environment variable.
# The test substitutes KUBELET and THE-NODE.
apiVersion: v1
kind: Namespace
metadata: {name: cellar}
---
apiVersion: v1
kind: Pod
metadata: {name: provider, namespace: cellar}
spec:
  nodeSelector: {kubernetes.io/hostname: THE-NODE}
  terminationGracePeriodSeconds: 1
  containers:
  - name: provider
    image: localhost/provider:1
    imagePullPolicy: IfNotPresent
    args: [/providers/cellar.sock]
    # The directory is owned by root.
    securityContext: {runAsUser: 0}
    volumeMounts: [{name: providers, mountPath: /providers}]
  volumes: [{name: providers, hostPath: {path: KUBELET/secrets-store, type: DirectoryOrCreate}}]
---
apiVersion: secrets-store.csi.x-k8s.io/v1
kind: SecretProviderClass
metadata: {name: keys, namespace: cellar}
spec:
  provider: cellar
  parameters: {wanted: rum}
  secretObjects:
  - secretName: keys
    type: Opaque
    data: [{objectName: rum, key: rum}]
---
apiVersion: v1
kind: Pod
metadata: {name: cooper, namespace: cellar}
spec:
  nodeSelector: {kubernetes.io/hostname: THE-NODE}
  terminationGracePeriodSeconds: 1
  containers:
  - name: cooper
    image: localhost/busybox:1
    imagePullPolicy: IfNotPresent
    command: [sleep, '3600']
    env: [{name: RUM, valueFrom: {secretKeyRef: {name: keys, key: rum}}}]
    volumeMounts: [{name: keys, mountPath: /keys}]
  volumes:
  - name: keys
    csi: {driver: secrets-store.csi.k8s.io, readOnly: true, volumeAttributes: {secretProviderClass: keys}}
