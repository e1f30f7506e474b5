apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sails.lookout.example}
spec:
  group: lookout.example
  scope: Cluster
  names: {kind: Sail, plural: sails}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
