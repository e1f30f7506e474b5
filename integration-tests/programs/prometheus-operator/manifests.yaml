apiVersion: monitoring.coreos.com/v1
kind: Prometheus
metadata: {name: harbour, namespace: default}
spec:
  image: quay.io/prometheus/prometheus:VERSION
  serviceAccountName: prometheus
  scrapeInterval: 5s
  serviceMonitorSelector: {}
  serviceMonitorNamespaceSelector: {}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: operator, namespace: default}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: prometheus-operator}}
  endpoints: [{port: http}]
---
# The operator creates a Service for all nodes, whose certificates are self-signed. These are the paths that kube-prometheus scrapes on each;
# a label distinguishes their targets.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: nodes, namespace: kube-system}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: kubelet}}
  endpoints:
  - path: /metrics
    port: https-metrics
    scheme: https
    tlsConfig: &tls {insecureSkipVerify: true}
    bearerTokenFile: &token /var/run/secrets/kubernetes.io/serviceaccount/token
    relabelings: &labels [{sourceLabels: [__metrics_path__], targetLabel: metrics_path}]
  - {path: /metrics/cadvisor, port: https-metrics, scheme: https, tlsConfig: *tls, bearerTokenFile: *token, relabelings: *labels}
  - {path: /metrics/probes, port: https-metrics, scheme: https, tlsConfig: *tls, bearerTokenFile: *token, relabelings: *labels}
  - {path: /metrics/slis, port: https-metrics, scheme: https, tlsConfig: *tls, bearerTokenFile: *token, relabelings: *labels}
