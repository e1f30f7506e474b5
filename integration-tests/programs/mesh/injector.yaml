apiVersion: apps/v1
kind: Deployment
metadata: {name: injector, namespace: mesh}
spec:
  selector: {matchLabels: {app: injector}}
  template:
    metadata: {labels: {app: injector}}
    spec:
      containers:
      - name: injector
        image: registry.k8s.io/e2e-test-images/agnhost:VERSION
        args:
        - webhook
        - --port=8443
        - --tls-cert-file=/certificate/tls.crt
        - --tls-private-key-file=/certificate/tls.key
        - --sidecar-image=registry.k8s.io/e2e-test-images/agnhost:VERSION
        ports: [{name: https, containerPort: 8443}]
        readinessProbe: {httpGet: {scheme: HTTPS, path: /readyz, port: https}, periodSeconds: 1}
        volumeMounts: [{name: certificate, mountPath: /certificate, readOnly: true}]
      volumes: [{name: certificate, secret: {secretName: injector}}]
---
apiVersion: v1
kind: Service
metadata: {name: injector, namespace: mesh}
spec:
  selector: {app: injector}
  ports: [{name: https, port: 443, targetPort: https}]
---
# Namespaces opt in and pods opt out. A pod in the mesh is never admitted without its proxy.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: injector}
webhooks:
- name: injector.mesh.example.com
  clientConfig: {caBundle: CERTIFICATE, service: {namespace: mesh, name: injector, path: /mutating-pods-sidecar}}
  rules: [{operations: [CREATE], apiGroups: [''], apiVersions: [v1], resources: [pods]}]
  namespaceSelector: {matchLabels: {mesh.example.com/inject: enabled}}
  objectSelector: {matchExpressions: [{key: mesh.example.com/inject, operator: NotIn, values: [disabled]}]}
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  sideEffects: None
  admissionReviewVersions: [v1]
