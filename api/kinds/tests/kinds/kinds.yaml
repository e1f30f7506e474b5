# One good object of each kind that is stored, and of each version; the tests of this crate and of the REST face go through all.
{apiVersion: v1, kind: Namespace, metadata: {name: shop}}
---
{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {podCIDR: 10.42.0.0/24}, status: {capacity: {cpu: 4}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: app, image: 'shop:1'}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80, targetPort: http}], ipFamilyPolicy: SingleStack, trafficDistribution: PreferClose}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {a: b}}
---
{apiVersion: v1, kind: Secret, metadata: {name: key}, stringData: {a: b}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: bot}, secrets: [{name: key}]}
---
{apiVersion: v1, kind: Event, metadata: {name: e1}, involvedObject: {kind: Pod, name: web, namespace: default}, reason: BackOff, message: it failed, type: Warning, count: 2, source: {component: agent}}
---
apiVersion: v1
kind: Endpoints
metadata: {name: web}
subsets: [{addresses: [{ip: 10.42.0.7}], notReadyAddresses: [{ip: 10.42.0.8}], ports: [{name: http, port: 80}]}]
---
apiVersion: v1
kind: LimitRange
metadata: {name: limits}
spec: {limits: [{type: Container, max: {cpu: 2000m}, default: {memory: 1Gi}}, {type: PersistentVolumeClaim, max: {storage: 5Gi}}]}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec: {capacity: {storage: 5Gi}, accessModes: [ReadWriteOnce, ReadOnlyMany], hostPath: {path: /srv/disk}, storageClassName: slow, claimRef: {namespace: default, name: data}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], storageClassName: slow, resources: {requests: {storage: 1024Mi}}}
---
{apiVersion: v1, kind: PodTemplate, metadata: {name: web}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: app, image: 'shop:1'}]}}}
---
apiVersion: v1
kind: ReplicationController
metadata: {name: old}
spec: {replicas: 2, template: {metadata: {labels: {app: old}}, spec: {containers: [{name: app, image: 'shop:1'}]}}}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: quota}
spec: {hard: {pods: 10, requests.cpu: 2, limits.memory: 4Gi, count/deployments.apps: 3}, scopes: [NotTerminating]}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: app, image: 'shop:1'}]}}}}
---
{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: web}, spec: {selector: {matchLabels: {app: web}}, template: {metadata: {labels: {app: web}}, spec: {containers: [{name: app, image: 'shop:1'}]}}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: app, image: 'db:1', volumeMounts: [{name: data, mountPath: /data}]}]}}
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
---
{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: agent}, spec: {selector: {matchLabels: {app: agent}}, template: {metadata: {labels: {app: agent}}, spec: {containers: [{name: app, image: 'agent:1'}]}}}}
---
apiVersion: apps/v1
kind: ControllerRevision
metadata: {name: db-1, ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: u1, controller: true}]}
revision: 1
data: {spec: {}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: import}, spec: {template: {spec: {restartPolicy: Never, containers: [{name: app, image: 'import:1'}]}}}}
---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: nightly}, spec: {schedule: '0 3 * * mon-fri', timeZone: Europe/Berlin, jobTemplate: {spec: {template: {spec: {restartPolicy: OnFailure, containers: [{name: app, image: 'import:1'}]}}}}}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}, maxReplicas: 5, behavior: {scaleDown: {policies: [{type: Pods, value: 1, periodSeconds: 60}]}}, metrics: [{type: Pods, pods: {metric: {name: requests}, target: {type: AverageValue, averageValue: 1000m}}}]}
---
{apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, metadata: {name: web-1}, spec: {scaleTargetRef: {kind: Deployment, name: web}, maxReplicas: 5, targetCPUUtilizationPercentage: 70}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}, spec: {minAvailable: 50%, selector: {matchLabels: {app: web}}}}
---
{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web-1}, addressType: IPv4, endpoints: [{addresses: [10.42.0.7]}], ports: [{name: http, port: 80}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {ingressClassName: edge, tls: [{hosts: [shop.example], secretName: key}], rules: [{host: shop.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
---
{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: edge}, spec: {controller: example.com/edge, parameters: {apiGroup: example.com, kind: Edge, name: main}}}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web}, spec: {podSelector: {matchLabels: {app: web}}, ingress: [{from: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}, {podSelector: {}}], ports: [{port: 80, endPort: 90}]}]}}
---
{apiVersion: networking.k8s.io/v1, kind: IPAddress, metadata: {name: 10.43.0.9}, spec: {parentRef: {resource: services, namespace: default, name: web}}}
---
{apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, metadata: {name: more}, spec: {cidrs: [10.44.0.0/16, 'fd00::/112']}}
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: slow, annotations: {storageclass.kubernetes.io/is-default-class: 'true'}}, provisioner: example.com/disk, allowVolumeExpansion: true, parameters: {type: hdd}}
---
{apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, metadata: {name: a1}, spec: {attacher: disk.example.com, nodeName: n1, source: {persistentVolumeName: disk}}}
---
{apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: disk.example.com}, spec: {tokenRequests: [{audience: disk}]}}
---
{apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {name: n1}, spec: {drivers: [{name: disk.example.com, nodeID: n1, topologyKeys: [zone]}]}}
---
{apiVersion: storage.k8s.io/v1, kind: CSIStorageCapacity, metadata: {name: c1}, storageClassName: slow, capacity: 1024Gi, nodeTopology: {matchLabels: {zone: a}}}
---
{apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: gold}, driverName: disk.example.com, parameters: {iops: '1000'}}
---
{apiVersion: events.k8s.io/v1, kind: Event, metadata: {name: e2}, eventTime: '2029-12-31T23:59:00.000000Z', regarding: {kind: Pod, name: web, namespace: default}, reason: Started, note: it runs, type: Normal, action: Start, reportingController: agent, reportingInstance: n1}
---
{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: leader}, spec: {holderIdentity: m1, leaseDurationSeconds: 15}}
---
{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: important}, value: 1000, description: for the shop}
---
{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: sandboxed}, handler: gvisor, overhead: {podFixed: {cpu: 0.1}}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: reader}, rules: [{apiGroups: [''], resources: [pods], verbs: [get]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: readers}, roleRef: {kind: Role, name: reader}, subjects: [{kind: User, name: ann}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: reader}, rules: [{nonResourceURLs: [/metrics], verbs: [get]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: readers}, roleRef: {kind: ClusterRole, name: reader}, subjects: [{kind: User, name: ann}]}
---
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {name: ann}
spec: {signerName: kubernetes.io/kube-apiserver-client, usages: [client auth], expirationSeconds: 3600, request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUE9PQotLS0tLUVORCBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0K}
---
apiVersion: certificates.k8s.io/v1beta1
kind: ClusterTrustBundle
metadata: {name: 'shop.example:internal:v1'}
spec:
  signerName: shop.example/internal
  trustBundle: |
    -----BEGIN CERTIFICATE-----
    MIIBfDCCASGgAwIBAgIUAwusLELDYdW4MIqHCoYRrBfn3BAwCgYIKoZIzj0EAwIw
    EjEQMA4GA1UEAwwHaGFyYm91cjAgFw0yNjEyMjAyMzU0MDRaGA8yMTI2MTEyNjIz
    NTQwNFowEjEQMA4GA1UEAwwHaGFyYm91cjBZMBMGByqGSM49AgEGCCqGSM49AwEH
    A0IABF47KS/tkropHB5I0H+fNROjOJza+w9PKA71SZ3HcKnsHiZ5266fBUCYMzoU
    O1Ac+/GONnLsSOPcKY1UHbBqIr6jUzBRMB0GA1UdDgQWBBRxKAzNkPC65MSpLJIb
    75USBcgKPTAfBgNVHSMEGDAWgBRxKAzNkPC65MSpLJIb75USBcgKPTAPBgNVHRMB
    Af8EBTADAQH/MAoGCCqGSM49BAMCA0kAMEYCIQCPACPb2kfMX6s5vngM23HAmwck
    kwc3Ac6K3FV9B8vRiwIhANbUpOx26UVU/CoPpHUR5EWdrshebDkaHauDV9yWLoqu
    -----END CERTIFICATE-----
---
apiVersion: certificates.k8s.io/v1beta1
kind: PodCertificateRequest
metadata: {name: web-1, namespace: default}
spec:
  signerName: shop.example/internal
  podName: web
  podUID: uid-of-web
  serviceAccountName: default
  serviceAccountUID: uid-of-default
  nodeName: n1
  nodeUID: uid-of-n1
  pkixPublicKey: MCowBQYDK2VwAyEAgA6AyhV9IzwOiPBQ9Ar+hksIlqVepGHU/DPbCwfH9sg=
  proofOfPossession: cyBftC9qjnQj4FPyoTJv9BqX1sY4kTZofiStb5u6XaE2C+90bmxd1TQarWOYtPZ+OBuf9B5HKVbh8Zd8+ROiBQ==
---
apiVersion: certificates.k8s.io/v1alpha1
kind: ClusterTrustBundle
metadata: {name: suppliers}
spec:
  trustBundle: |
    -----BEGIN CERTIFICATE-----
    MIIBfTCCASOgAwIBAgIUew5mqwl/wI3eVJbU6iTFS25rfcMwCgYIKoZIzj0EAwIw
    EzERMA8GA1UEAwwIc2hpcHlhcmQwIBcNMjYxMjIwMjM1NDA0WhgPMjEyNjExMjYy
    MzU0MDRaMBMxETAPBgNVBAMMCHNoaXB5YXJkMFkwEwYHKoZIzj0CAQYIKoZIzj0D
    AQcDQgAEqS/a7ZMszFaQeDdTQE9fW0Uw/GbfT8Ji9KhC0uAJTnqiVz6OddBgjeQs
    F4aReT0pEYIUnbuJl9rZBkkeGg8lQaNTMFEwHQYDVR0OBBYEFMXjpt1lABeA+UFr
    WLiaIjMjzklxMB8GA1UdIwQYMBaAFMXjpt1lABeA+UFrWLiaIjMjzklxMA8GA1Ud
    EwEB/wQFMAMBAf8wCgYIKoZIzj0EAwIDSAAwRQIgOTQ7Tb+T/koYFjYld6Y9Jm7l
    JLre79HnYPd5rg1pljcCIQD6WFkxcyHjUMJmlmZbodaDaJyVqmCX0jdTYYTWbsjx
    hw==
    -----END CERTIFICATE-----
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: shop}
spec: {priorityLevelConfiguration: {name: shop}, distinguisherMethod: {type: ByUser}, rules: [{subjects: [{kind: User, user: {name: ann}}], resourceRules: [{verbs: ['*'], apiGroups: ['*'], resources: ['*'], namespaces: ['*']}]}]}
---
{apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: PriorityLevelConfiguration, metadata: {name: shop}, spec: {type: Limited, limited: {limitResponse: {type: Queue, queuing: {queues: 16}}}}}
---
{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: gpu}, spec: {selectors: [{cel: {expression: device.driver == "gpu.example.com"}}]}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: gpu}, spec: {devices: {requests: [{name: one, exactly: {deviceClassName: gpu}}]}}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: gpu}, spec: {spec: {devices: {requests: [{name: one, exactly: {deviceClassName: gpu, count: 2}}]}}}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: n1-gpu}, spec: {driver: gpu.example.com, nodeName: n1, pool: {name: n1, generation: 1, resourceSliceCount: 1}, devices: [{name: gpu-0}]}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: sidecars}
webhooks: [{name: sidecars.shop.example, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {service: {namespace: default, name: sidecars}}, rules: [{operations: [CREATE], apiGroups: [''], apiVersions: [v1], resources: [pods]}]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: checks}
webhooks: [{name: checks.shop.example, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {url: 'https://checks.shop.example/v1'}}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: few-replicas}
spec: {paramKind: {apiVersion: v1, kind: ConfigMap}, matchConstraints: {resourceRules: [{operations: [CREATE], apiGroups: [apps], apiVersions: [v1], resources: [deployments]}]}, validations: [{expression: object.spec.replicas <= 5}]}
---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: few-replicas}, spec: {policyName: few-replicas, validationActions: [Deny], paramRef: {name: limits, namespace: default, parameterNotFoundAction: Deny}}}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: managed}
spec: {matchConstraints: {resourceRules: [{operations: [CREATE], apiGroups: [apps], apiVersions: [v1], resources: [deployments]}]}, mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: 'Object{metadata: Object.metadata{labels: Object.metadata.labels{managed: "yes"}}}'}}]}
---
{apiVersion: admissionregistration.k8s.io/v1beta1, kind: MutatingAdmissionPolicyBinding, metadata: {name: managed}, spec: {policyName: managed}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: carts.shop.example}
spec: {group: shop.example, scope: Namespaced, names: {plural: carts, kind: Cart}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}
---
{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: v1.shop.example}, spec: {group: shop.example, version: v1, groupPriorityMinimum: 1000, versionPriority: 15, service: {namespace: default, name: shop}}}
