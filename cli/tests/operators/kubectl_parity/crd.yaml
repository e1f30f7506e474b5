apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: crates.harbour.example}
spec:
  group: harbour.example
  scope: Namespaced
  names: {plural: crates, kind: Crate}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, required: [spec], x-kubernetes-preserve-unknown-fields: true}}
    additionalPrinterColumns: [{name: Last, type: string, jsonPath: ".items[-1:]"}]
  - name: v1beta1
    served: true
    storage: false
    schema: {openAPIV3Schema: {type: object, required: [size], properties: {size: {type: integer}}}}
