# Overrides of the chart's values. The test substitutes KUBELET and THE-NODE: nodes on one machine cannot share /var/lib/kubelet.
linux:
  kubeletRootDir: KUBELET
  nodeSelector: {kubernetes.io/hostname: THE-NODE}
  # The directory of the providers' sockets.
  providersDir: KUBELET/secrets-store
  additionalProvidersDirs: [KUBELET/secrets-store]
  # Disable the jobs that upgrade the CRDs: Helm installs those itself, and the jobs' image needs more than one binary.
  crds: {enabled: false}
# Allow syncing mounted secrets to Kubernetes Secrets.
syncSecret: {enabled: true}
