//! Tests of single invalid fields: each case sets one field of a valid object and expects an error that names it.

use serde_json::{Value, json};

use crate::{defaulted, kind, yaml};

/// A valid object of each kind.
const VALID_OBJECTS: &[(&str, &str)] = &[
    (
        "po",
        "{spec: {containers: [{name: c, image: i, readinessProbe: {tcpSocket: {port: 80}}}], volumes: [{name: v}]}}",
    ),
    (
        "sts",
        "{spec: {serviceName: s, selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}}",
    ),
    (
        "ds",
        "{spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}}",
    ),
    ("podtemplate", "{template: {spec: {containers: [{name: c, image: i}]}}}"),
    (
        "cj",
        "{spec: {schedule: '* * * * *', jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}}}}",
    ),
    ("svc", "{spec: {ports: [{port: 80}]}}"),
    ("secret", "{type: kubernetes.io/basic-auth, data: {username: YQ==}}"),
    ("hpa", "{spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: d}}}"),
    ("clusterrole", "{}"),
    ("sc", "{provisioner: a.b/c}"),
    ("limits", "{spec: {limits: [{type: Container}]}}"),
    ("ns", "{}"),
    ("ep", "{subsets: [{addresses: [{ip: 10.0.0.1}], ports: [{port: 80}]}]}"),
    ("endpointslice", "{addressType: IPv4, endpoints: [{addresses: [10.0.0.1]}], ports: [{port: 80}]}"),
    ("runtimeclass", "{handler: h}"),
    (
        "pv",
        "{spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], csi: {driver: d.example.com, volumeHandle: h}}}",
    ),
];

/// Kind, JSON pointer, the value to set there, and the expected prefix of the first error.
const INVALID_FIELDS: &[(&str, &str, &str, &str)] = &[
    ("po", "/metadata/generateName", "A_", "metadata.generateName: Invalid value"),
    ("po", "/spec/runtimeClassName", "A", "spec.runtimeClassName: Invalid value"),
    ("po", "/spec/preemptionPolicy", "Now", "spec.preemptionPolicy: Unsupported value"),
    ("po", "/spec/os", "{name: beos}", "spec.os.name: Unsupported value"),
    ("po", "/spec/dnsConfig", "{options: [{value: a}]}", "spec.dnsConfig.options[0].name: Required value"),
    ("po", "/spec/schedulingGates", "[{name: a}, {name: a}]", "spec.schedulingGates[1].name: Duplicate value"),
    ("po", "/spec/schedulingGates", "[{name: A b}]", "spec.schedulingGates[0].name: Invalid value"),
    ("po", "/spec/overhead", "{cpu: -1}", "spec.overhead[cpu]: Invalid value"),
    (
        "po",
        "/spec/securityContext",
        "{appArmorProfile: {}}",
        "spec.securityContext.appArmorProfile.type: Required value",
    ),
    (
        "po",
        "/spec/securityContext",
        "{appArmorProfile: {type: Localhost}}",
        "spec.securityContext.appArmorProfile.localhostProfile: Required value",
    ),
    ("po", "/spec/securityContext", "{sysctls: [{name: A}]}", "spec.securityContext.sysctls[0].name: Invalid value"),
    (
        "po",
        "/spec/topologySpreadConstraints",
        "[{maxSkew: 1, topologyKey: z, whenUnsatisfiable: DoNotSchedule, minDomains: 0}]",
        "spec.topologySpreadConstraints[0].minDomains: Invalid value",
    ),
    (
        "po",
        "/spec/topologySpreadConstraints",
        "[{maxSkew: 1, topologyKey: z, whenUnsatisfiable: DoNotSchedule}, {maxSkew: 2, topologyKey: z, whenUnsatisfiable: DoNotSchedule}]",
        "spec.topologySpreadConstraints[1]: Duplicate value: \"{z, DoNotSchedule}\"",
    ),
    (
        "po",
        "/spec/affinity",
        "{nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchFields: [{key: spec.x, operator: In, values: [a]}]}]}}}",
        "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchFields[0].key: Unsupported value",
    ),
    (
        "po",
        "/spec/affinity",
        "{podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: z, matchLabelKeys: [A b]}}]}}",
        "spec.affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].podAffinityTerm.matchLabelKeys[0]: Invalid value",
    ),
    (
        "po",
        "/spec/containers/0/resizePolicy",
        "[{resourceName: disk, restartPolicy: NotRequired}]",
        "spec.containers[0].resizePolicy[0].resourceName: Unsupported value",
    ),
    (
        "po",
        "/spec/containers/0/readinessProbe/terminationGracePeriodSeconds",
        "5",
        "spec.containers[0].readinessProbe.terminationGracePeriodSeconds: Forbidden",
    ),
    (
        "po",
        "/spec/containers/0/livenessProbe",
        "{httpGet: {port: 80, httpHeaders: [{name: 'a b', value: c}]}}",
        "spec.containers[0].livenessProbe.httpGet.httpHeaders[0].name: Invalid value",
    ),
    (
        "po",
        "/spec/containers/0/volumeDevices",
        "[{name: a}]",
        "spec.containers[0].volumeDevices[0].devicePath: Required value",
    ),
    (
        "po",
        "/spec/containers/0/restartPolicyRules",
        "[{action: Restart, exitCodes: {operator: In, values: [42]}}]",
        "spec.containers[0].restartPolicy: Required value",
    ),
    (
        "po",
        "/spec/containers/0/volumeMounts",
        "[{name: v, mountPath: /v, recursiveReadOnly: Enabled}]",
        "spec.containers[0].volumeMounts[0].recursiveReadOnly: Forbidden",
    ),
    (
        "po",
        "/spec/containers/0/envFrom",
        "[{configMapRef: {name: A}}]",
        "spec.containers[0].envFrom[0].configMapRef.name: Invalid value",
    ),
    (
        "po",
        "/spec/containers/0/env",
        "[{name: A, valueFrom: {fileKeyRef: {volumeName: v, path: ../p, key: A}}}]",
        "spec.containers[0].env[0].valueFrom.fileKeyRef.path: Invalid value",
    ),
    (
        "po",
        "/spec/containers/0/env",
        "[{name: A, valueFrom: {fileKeyRef: {path: p, key: A}}}]",
        "spec.containers[0].env[0].valueFrom.fileKeyRef.volumeName: Required value",
    ),
    ("po", "/spec/volumes/0/nfs", "{server: s, path: p}", "spec.volumes[0].nfs.path: Invalid value"),
    ("po", "/spec/volumes/0/csi", "{driver: a_b}", "spec.volumes[0].csi.driver: Invalid value"),
    ("po", "/spec/volumes/0/ephemeral", "{}", "spec.volumes[0].ephemeral.volumeClaimTemplate: Required value"),
    ("sts", "/spec/serviceName", "A", "spec.serviceName: Invalid value"),
    ("sts", "/spec/template/metadata/annotations", "{'a b': c}", "spec.template.annotations: Invalid value"),
    (
        "sts",
        "/spec/template/spec/ephemeralContainers",
        "[{name: d, image: i}]",
        "spec.template.spec.ephemeralContainers: Forbidden",
    ),
    (
        "sts",
        "/spec/updateStrategy",
        "{type: RollingUpdate, rollingUpdate: {maxUnavailable: 150%}}",
        "spec.updateStrategy.rollingUpdate.maxUnavailable: Invalid value",
    ),
    (
        "ds",
        "/spec/updateStrategy",
        "{type: RollingUpdate, rollingUpdate: {maxUnavailable: 101%}}",
        "spec.updateStrategy.rollingUpdate.maxUnavailable: Invalid value",
    ),
    ("podtemplate", "/template/metadata/labels", "{a: 'b c'}", "template.labels: Invalid value"),
    ("cj", "/spec/jobTemplate/spec/selector", "{matchLabels: {a: b}}", "spec.jobTemplate.spec.selector: Forbidden"),
    ("svc", "/spec/allocateLoadBalancerNodePorts", "true", "spec.allocateLoadBalancerNodePorts: Forbidden"),
    ("svc", "/spec/loadBalancerClass", "a/b", "spec.loadBalancerClass: Forbidden"),
    ("svc", "/spec/healthCheckNodePort", "30000", "spec.healthCheckNodePort: Invalid value"),
    ("svc", "/spec/ports/0/appProtocol", "A b", "spec.ports[0].appProtocol: Invalid value"),
    ("svc", "/spec/externalIPs", "[192.0.2.1, 127.0.0.1]", "spec.externalIPs[1]: Invalid value"),
    ("secret", "/data", "{}", "data[username]: Required value"),
    (
        "hpa",
        "/spec/metrics",
        "[{type: Object, object: {describedObject: {name: obj}, metric: {name: m}, target: {type: Value, value: 1}}}]",
        "spec.metrics[0].object.describedObject.kind: Required value",
    ),
    ("hpa", "/spec/scaleTargetRef", "{}", "spec.scaleTargetRef.kind: Required value"),
    ("clusterrole", "/aggregationRule", "{}", "aggregationRule.clusterRoleSelectors: Required value"),
    (
        "clusterrole",
        "/aggregationRule",
        "{clusterRoleSelectors: [{matchLabels: {a: 'b c'}}]}",
        "aggregationRule.clusterRoleSelectors[0]: Invalid value",
    ),
    (
        "sc",
        "/allowedTopologies",
        "[{matchLabelExpressions: [{key: a, values: [b]}, {key: a, values: [c]}]}]",
        "allowedTopologies[0].matchLabelExpressions[1].key: Duplicate value",
    ),
    (
        "sc",
        "/allowedTopologies",
        "[{matchLabelExpressions: [{key: a, values: [b, b]}]}]",
        "allowedTopologies[0].matchLabelExpressions[0].values[1]: Duplicate value",
    ),
    ("limits", "/spec/limits/0/type", "Node", "spec.limits[0].type: Invalid value"),
    ("ns", "/spec", "{finalizers: [mine]}", "spec.finalizers[0]: Invalid value"),
    ("ep", "/subsets/0/addresses/0/nodeName", "A", "subsets[0].addresses[0].nodeName: Invalid value"),
    ("ep", "/subsets", "[{}]", "subsets[0]: Required value"),
    ("ep", "/subsets/0/addresses/0/ip", "127.0.0.1", "subsets[0].addresses[0].ip: Invalid value"),
    ("endpointslice", "/endpoints/0/addresses/0", "169.254.169.254", "endpoints[0].addresses[0]: Invalid value"),
    ("endpointslice", "/endpoints/0/hints", "{forNodes: [{}]}", "endpoints[0].hints.forNodes[0].name: Required value"),
    ("endpointslice", "/ports/0/appProtocol", "A b", "ports[0].appProtocol: Invalid value"),
    ("runtimeclass", "/scheduling", "{nodeSelector: {'a b': c}}", "scheduling.nodeSelector: Invalid value"),
    ("pv", "/spec/csi/driver", "a_b", "spec.csi.driver: Invalid value"),
    ("pv", "/spec/csi/nodeStageSecretRef", "{name: s}", ""),
    ("pv", "/spec/csi/nodePublishSecretRef", "{name: s}", "spec.csi.nodePublishSecretRef.namespace: Required value"),
    ("pv", "/spec/nodeAffinity", "{}", "spec.nodeAffinity.required: Required value"),
];

/// Values that look invalid but that Kubernetes accepts.
const ACCEPTED_FIELDS: &[(&str, &str, &str)] = &[
    ("po", "/metadata/generateName", "web-"),
    ("po", "/spec/imagePullSecrets", "[{}]"),
    ("po", "/spec/terminationGracePeriodSeconds", "-1"),
    ("po", "/spec/volumes/0/configMap", "{name: c, items: [{key: 'a b', path: a}]}"),
    ("svc", "/spec/sessionAffinityConfig", "{clientIP: {timeoutSeconds: 10}}"),
    ("svc", "/spec/healthCheckNodePort", "0"),
];

/// Returns the valid object of a kind with `value` set at `pointer`.
fn with_field(kind_name: &str, pointer: &str, value: &str) -> Value {
    let (_, good) = VALID_OBJECTS.iter().find(|(kind, _)| *kind == kind_name).expect("a valid object");
    let mut object = yaml(good);
    object["metadata"] = json!({"name": "a", "namespace": "default", "uid": "u"});
    if !kind(kind_name).is_namespaced() {
        object["metadata"].as_object_mut().expect("metadata is an object").remove("namespace");
    }
    if !pointer.is_empty() {
        let (mut at, mut steps) = (&mut object, pointer.split('/').skip(1).peekable());
        while let Some(step) = steps.next() {
            at = match step.parse::<usize>() {
                Ok(index) => &mut at[index],
                Err(_) => &mut at[step],
            };
            if steps.peek().is_none() {
                *at = yaml(value);
            }
        }
    }
    object
}

/// Returns the validation errors of an object after defaulting.
fn create_errors(kind_name: &str, object: &Value) -> Vec<String> {
    let object = defaulted(kind_name, &object.to_string());
    kind(kind_name).validate_create(&object).iter().map(ToString::to_string).collect()
}

#[test]
fn base_objects_are_valid() {
    for (kind_name, _) in VALID_OBJECTS {
        assert_eq!(create_errors(kind_name, &with_field(kind_name, "", "")), Vec::<String>::new(), "{kind_name}");
    }
}

#[test]
fn error_names_the_invalid_field() {
    let mut failures = Vec::new();
    for (kind_name, pointer, value, expected) in INVALID_FIELDS {
        let errors = create_errors(kind_name, &with_field(kind_name, pointer, value));
        let matches =
            errors.first().map_or(expected.is_empty(), |first| !expected.is_empty() && first.starts_with(expected));
        if !matches {
            failures.push(format!("{kind_name} {pointer} = {value}\n  expected {expected}\n  got      {errors:?}"));
        }
    }
    assert!(failures.is_empty(), "{} cases failed:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn unusual_values_that_kubernetes_accepts_are_valid() {
    for (kind_name, pointer, value) in ACCEPTED_FIELDS {
        assert_eq!(
            create_errors(kind_name, &with_field(kind_name, pointer, value)),
            Vec::<String>::new(),
            "{kind_name} {pointer} = {value}"
        );
    }
}

/// A StatefulSet's pods can mount its `volumeClaimTemplates` by name, although the pod template lists no such volumes.
#[test]
fn stateful_set_template_can_mount_its_claim_templates() {
    let mounts = "[{name: data, mountPath: /data}]";
    let mut set = with_field("sts", "/spec/template/spec/containers/0/volumeMounts", mounts);
    let errors_of = |set: &Value| create_errors("sts", set).join("\n");
    assert!(errors_of(&set).contains("volumeMounts[0].name: Not found: \"data\""), "{}", errors_of(&set));
    set["spec"]["volumeClaimTemplates"] =
        yaml("[{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]");
    assert_eq!(errors_of(&set), "");
}

/// In a RoleBinding, a ServiceAccount subject without a namespace is in the binding's namespace.
#[test]
fn service_account_subject_needs_a_namespace_only_in_cluster_role_bindings() {
    let binding = |kind: &str, role: &str| {
        json!({"metadata": {"name": "a", "namespace": "default"}, "roleRef": {"kind": role, "name": "r"}, "kind": kind,
            "subjects": [{"kind": "ServiceAccount", "name": "bot"}]})
    };
    assert_eq!(create_errors("rolebinding", &binding("RoleBinding", "Role")), Vec::<String>::new());
    let mut cluster_binding = binding("ClusterRoleBinding", "ClusterRole");
    cluster_binding["metadata"].as_object_mut().unwrap().remove("namespace");
    assert_eq!(create_errors("clusterrolebinding", &cluster_binding), ["subjects[0].namespace: Required value"]);
}
