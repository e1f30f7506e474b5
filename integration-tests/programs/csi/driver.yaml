# The driver and its sidecars in one pod, as single-node CSI drivers are deployed. The test substitutes KUBELET and THE-NODE.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: directories.example.com}
spec: {attachRequired: true, fsGroupPolicy: File}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: directories}
provisioner: directories.example.com
allowVolumeExpansion: true
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: directories}
driver: directories.example.com
deletionPolicy: Delete
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: directories, namespace: default}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: directories, namespace: default}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: directories}}
  template:
    metadata: {labels: {app: directories}}
    spec:
      nodeSelector: {kubernetes.io/hostname: THE-NODE}
      serviceAccountName: directories
      # The driver's socket is owned by root.
      securityContext: {runAsUser: 0}
      containers:
      - name: driver
        image: localhost/directories:1
        imagePullPolicy: IfNotPresent
        args: [KUBELET, THE-NODE]
        securityContext: {privileged: true}
        volumeMounts: [{name: kubelet, mountPath: KUBELET, mountPropagation: Bidirectional}]
      - name: provisioner
        image: registry.k8s.io/sig-storage/csi-provisioner:VERSION
        args: [--csi-address=/csi/csi.sock]
        volumeMounts: [{name: socket, mountPath: /csi}]
      - name: attacher
        image: registry.k8s.io/sig-storage/csi-attacher:VERSION
        args: [--csi-address=/csi/csi.sock]
        volumeMounts: [{name: socket, mountPath: /csi}]
      - name: resizer
        image: registry.k8s.io/sig-storage/csi-resizer:VERSION
        args: [--csi-address=/csi/csi.sock]
        volumeMounts: [{name: socket, mountPath: /csi}]
      - name: snapshotter
        image: registry.k8s.io/sig-storage/csi-snapshotter:VERSION
        args: [--csi-address=/csi/csi.sock]
        volumeMounts: [{name: socket, mountPath: /csi}]
      volumes:
      - {name: kubelet, hostPath: {path: KUBELET, type: Directory}}
      - {name: socket, hostPath: {path: KUBELET/plugins/directories.example.com, type: DirectoryOrCreate}}
