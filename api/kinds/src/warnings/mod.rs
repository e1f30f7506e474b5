//! API warnings for fields that are valid but probably a mistake. Warnings that Kubernetes also has use its wording, so
//! that users can search for them.

mod devices;
mod network;

use std::collections::BTreeSet;

use serde_json::Value;
use xebec_model::field::FieldPath;
use xebec_model::pod::template_pointer;
use xebec_model::quantity::Quantity;
use xebec_model::value::{list, text};

use crate::Kind;
use crate::custom::JsonPath;

/// A memory amount below this many bytes is too small to run a process.
const MIN_MEMORY_BYTES: i64 = 1 << 20;

/// Returns the warnings for an object about to be stored. On update, unchanged fields are skipped because they were
/// warned about before, and pods are skipped because controllers update them, not people.
pub fn for_object(kind: &Kind, object: &Value, old: Option<&Value>) -> Vec<String> {
    for_object_with(kind, object, old, |_| Vec::new())
}

/// Like [`for_object`], with the warnings of a component that reads its configuration from the object, such as the
/// scheduler. `config_warnings` is called for the old object too.
pub fn for_object_with(
    kind: &Kind,
    object: &Value,
    old: Option<&Value>,
    config_warnings: impl Fn(&Value) -> Vec<String>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    check_ignored_fields(kind, object, old, &mut warnings);
    warnings.extend(devices::for_object(kind, object, old));
    let collect_warnings = |object: &Value| {
        [
            config_warnings(object),
            volume_size_warnings(kind, object),
            network::for_object(kind, object),
            column_warnings(kind, object),
        ]
        .into_iter()
        .flatten()
    };
    let previous: BTreeSet<String> = old.into_iter().flat_map(collect_warnings).collect();
    warnings.extend(collect_warnings(object).filter(|warning| !previous.contains(warning)));
    let Some(template) = template_pointer(kind).filter(|template| old.is_none() || !template.is_empty()) else {
        return warnings;
    };
    let at = format!("{template}/spec");
    let Some(spec) = object.pointer(&at).filter(|spec| old.and_then(|old| old.pointer(&at)) != Some(*spec)) else {
        return warnings;
    };
    let path = at.split('/').skip(1).fold(FieldPath::default(), |path, name| path.child(name));
    if !spec["workloadRef"].is_null() {
        warnings.push(format!("{}: field has no effect", path.child("workloadRef")));
    }
    check_selinux_options(spec, &path, &mut warnings);
    for field in ["initContainers", "containers"] {
        for (index, container) in list(spec, &format!("/{field}")).iter().enumerate() {
            let path = path.child(field).index(index);
            check_container(container, &path, &mut warnings);
            if spec["hostNetwork"] != true {
                warnings.extend(network::reserved_ports_in(container, "hostPort", &path));
            }
        }
    }
    check_volumes(spec, &path.child("volumes"), &mut warnings);
    warnings
}

/// Warns about the printer columns of a CRD that cannot be evaluated.
fn column_warnings(kind: &Kind, object: &Value) -> Vec<String> {
    let versions = if kind.plural == "customresourcedefinitions" { list(object, "/spec/versions") } else { &[] };
    let columns = versions.iter().flat_map(|version| list(version, "/additionalPrinterColumns"));
    let warning = |column: &Value| {
        let reason = JsonPath::parse_column(text(column, "/jsonPath")?).err()?;
        Some(format!(
            "printer column {} is not shown, because its jsonPath cannot be evaluated: {reason}",
            column["name"]
        ))
    };
    columns.filter_map(warning).collect()
}

/// Warns about `spec` fields that neither masters nor nodes implement.
fn check_ignored_fields(kind: &Kind, object: &Value, old: Option<&Value>, warnings: &mut Vec<String>) {
    let ignored_fields: &[&str] = match (kind.group, kind.plural) {
        ("resource.k8s.io", "deviceclasses") => &["extendedResourceName"],
        ("resource.k8s.io", "resourceslices") => &["sharedCounters"],
        ("storage.k8s.io", "csidrivers") => &["seLinuxMount"],
        _ => &[],
    };
    for field in ignored_fields {
        let field_value = &object["spec"][field];
        let is_new = old.is_none_or(|old| old["spec"][field] != *field_value);
        if is_new && !matches!(field_value, Value::Null | Value::Bool(false)) {
            warnings.push(format!("spec.{field}: field has no effect"));
        }
    }
}

/// Returns warnings about volume sizes outside of pod specs.
fn volume_size_warnings(kind: &Kind, object: &Value) -> Vec<String> {
    let spec = FieldPath::new("spec");
    match (kind.group, kind.plural) {
        ("", "persistentvolumeclaims") => claim_size_warning(&object["spec"], &spec).into_iter().collect(),
        ("", "persistentvolumes") => {
            let size = text(object, "/spec/capacity/storage");
            byte_quantity_warning(size, "storage", || spec.child("capacity").key("storage")).into_iter().collect()
        }
        ("apps", "statefulsets") => {
            let (claims, path) = (list(object, "/spec/volumeClaimTemplates"), spec.child("volumeClaimTemplates"));
            let claims = claims.iter().enumerate();
            claims
                .filter_map(|(index, claim)| claim_size_warning(&claim["spec"], &path.index(index).child("spec")))
                .collect()
        }
        _ => Vec::new(),
    }
}

fn claim_size_warning(spec: &Value, path: &FieldPath) -> Option<String> {
    let size = text(spec, "/resources/requests/storage");
    byte_quantity_warning(size, "storage", || path.child("resources").child("requests").key("storage"))
}

fn check_volumes(spec: &Value, path: &FieldPath, warnings: &mut Vec<String>) {
    for (index, volume) in list(spec, "/volumes").iter().enumerate() {
        let limit = text(volume, "/emptyDir/sizeLimit");
        warnings.extend(byte_quantity_warning(limit, "sizeLimit", || {
            path.index(index).child("emptyDir").child("sizeLimit")
        }));
        if let Some(claim) = volume.pointer("/ephemeral/volumeClaimTemplate/spec") {
            let template = path.index(index).child("ephemeral").child("volumeClaimTemplate");
            warnings.extend(claim_size_warning(claim, &template.child("spec")));
        }
    }
}

fn check_container(container: &Value, path: &FieldPath, warnings: &mut Vec<String>) {
    for section in ["limits", "requests"] {
        for resource in ["memory", "ephemeral-storage"] {
            let quantity_text = text(container, &format!("/resources/{section}/{resource}"));
            warnings.extend(byte_quantity_warning(quantity_text, resource, || {
                path.child("resources").child(section).key(resource)
            }));
        }
    }
    check_selinux_options(container, path, warnings);
    check_env(container, &path.child("env"), warnings);
    check_named_ports(container, path, warnings);
}

/// Warns about SELinux options of a pod spec or container. Many charts set `seLinuxOptions: {}`, which requests
/// nothing.
fn check_selinux_options(owner: &Value, path: &FieldPath, warnings: &mut Vec<String>) {
    let options = owner["securityContext"]["seLinuxOptions"].as_object();
    if options.is_some_and(|options| !options.is_empty()) {
        let at = path.child("securityContext").child("seLinuxOptions");
        warnings.push(format!("{at}: ignored on nodes without SELinux; the pod runs there without a label"));
    }
}

/// Checks a byte quantity. Unparsable quantities are left to validation.
fn byte_quantity_warning(
    quantity_text: Option<&str>,
    resource: &str,
    at: impl FnOnce() -> FieldPath,
) -> Option<String> {
    let quantity_text = quantity_text?;
    let amount = Quantity::parse(quantity_text).ok()?;
    if !amount.is_whole() {
        return Some(format!("{}: fractional byte value \"{quantity_text}\" is invalid, must be an integer", at()));
    }
    let is_too_small = resource == "memory" && (1..MIN_MEMORY_BYTES).contains(&amount.value());
    is_too_small.then(|| {
        format!(
            "{}: \"{quantity_text}\" bytes is too small to run a container; for mebibytes, use a value such as 512Mi",
            at()
        )
    })
}

/// Warns about duplicate environment variables, unless the later one builds on the earlier value.
fn check_env(container: &Value, path: &FieldPath, warnings: &mut Vec<String>) {
    let mut seen = BTreeSet::new();
    for (index, variable) in list(container, "/env").iter().enumerate() {
        let name = text(variable, "/name").unwrap_or_default();
        let value = text(variable, "/value").unwrap_or_default();
        let self_reference = format!("$({name})");
        if !seen.insert(name) && (value == self_reference || !value.contains(&self_reference)) {
            let at = path.index(index);
            warnings
                .push(format!("{at}: hides previous definition of \"{name}\", which may be dropped when using apply"));
        }
    }
}

/// Warns about probes and hooks that use an undefined named port, since they can never succeed.
fn check_named_ports(container: &Value, path: &FieldPath, warnings: &mut Vec<String>) {
    let port_names: BTreeSet<&str> = list(container, "/ports").iter().filter_map(|port| text(port, "/name")).collect();
    for action in ["livenessProbe", "readinessProbe", "startupProbe", "lifecycle/postStart", "lifecycle/preStop"] {
        for handler in ["httpGet", "tcpSocket"] {
            let port_pointer = format!("{action}/{handler}/port");
            let port = text(container, &format!("/{port_pointer}")).filter(|port| !port_names.contains(port));
            let at = || path.child(&port_pointer.replace('/', "."));
            warnings.extend(port.map(|port| format!("{}: the container has no port named \"{port}\"", at())));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::kinds::{self, CSI_DRIVER};

    fn pod(container: &Value) -> Value {
        json!({"spec": {"containers": [container]}})
    }

    fn check(container: &Value, expect: &[&str]) {
        assert_eq!(for_object(&kinds::POD, &pod(container), None), expect, "{container}");
    }

    #[test]
    fn warns_about_fractional_or_tiny_memory() {
        let limits = |memory: &str| json!({"resources": {"limits": {"memory": memory, "cpu": "500m"}}});
        let at = "spec.containers[0].resources.limits[memory]";
        check(&limits("500m"), &[&format!("{at}: fractional byte value \"500m\" is invalid, must be an integer")]);
        check(
            &limits("512"),
            &[&format!(
                "{at}: \"512\" bytes is too small to run a container; for mebibytes, use a value such as 512Mi"
            )],
        );
        check(&limits("512Mi"), &[]);
    }

    #[test]
    fn warns_about_fractional_volume_sizes() {
        let claim = |size: &str| json!({"spec": {"resources": {"requests": {"storage": size}}}});
        let warning = |field: &str| format!("{field}: fractional byte value \"500m\" is invalid, must be an integer");
        let claim_warning = warning("spec.resources.requests[storage]");
        assert_eq!(for_object(&kinds::PERSISTENT_VOLUME_CLAIM, &claim("500m"), None), [claim_warning.as_str()]);
        assert!(for_object(&kinds::PERSISTENT_VOLUME_CLAIM, &claim("5Gi"), None).is_empty());
        assert!(
            for_object(&kinds::PERSISTENT_VOLUME_CLAIM, &claim("500m"), Some(&claim("500m"))).is_empty(),
            "already warned about"
        );
        let set = json!({"spec": {"volumeClaimTemplates": [claim("5Gi"), claim("500m")]}});
        let expect = warning("spec.volumeClaimTemplates[1].spec.resources.requests[storage]");
        assert_eq!(for_object(&kinds::STATEFUL_SET, &set, None), [expect]);
        let volume = json!({"spec": {"capacity": {"storage": "500m"}}});
        assert_eq!(for_object(&kinds::PERSISTENT_VOLUME, &volume, None), [warning("spec.capacity[storage]")]);
        let pod_volumes =
            json!([{"emptyDir": {"sizeLimit": "500m"}}, {"ephemeral": {"volumeClaimTemplate": claim("500m")}}]);
        let expect = [
            warning("spec.volumes[0].emptyDir.sizeLimit"),
            warning("spec.volumes[1].ephemeral.volumeClaimTemplate.spec.resources.requests[storage]"),
        ];
        assert_eq!(for_object(&kinds::POD, &json!({"spec": {"volumes": pod_volumes}}), None), expect);
    }

    #[test]
    fn warns_about_duplicate_env_variable() {
        let with_second_value =
            |second: &str| json!({"env": [{"name": "A", "value": "1"}, {"name": "A", "value": second}]});
        let shadow_warning =
            "spec.containers[0].env[1]: hides previous definition of \"A\", which may be dropped when using apply";
        check(&with_second_value("2"), &[shadow_warning]);
        check(&with_second_value("$(A)"), &[shadow_warning]);
        check(&with_second_value("$(A):2"), &[]);
    }

    #[test]
    fn warns_about_undefined_named_port() {
        let probed = |port: &Value| json!({"ports": [{"name": "web"}], "readinessProbe": {"httpGet": {"port": port}}});
        check(
            &probed(&json!("http")),
            &["spec.containers[0].readinessProbe.httpGet.port: the container has no port named \"http\""],
        );
        check(&probed(&json!("web")), &[]);
        check(&probed(&json!(80)), &[]);
        check(
            &json!({"lifecycle": {"preStop": {"httpGet": {"port": "http"}}}}),
            &["spec.containers[0].lifecycle.preStop.httpGet.port: the container has no port named \"http\""],
        );
    }

    #[test]
    fn warns_about_fields_without_effect() {
        let driver = |selinux_mount: bool| json!({"spec": {"attachRequired": true, "seLinuxMount": selinux_mount}});
        assert_eq!(for_object(&CSI_DRIVER, &driver(true), None), ["spec.seLinuxMount: field has no effect"]);
        assert!(for_object(&CSI_DRIVER, &driver(false), None).is_empty());
        assert!(for_object(&CSI_DRIVER, &driver(true), Some(&driver(true))).is_empty(), "already warned about");
        let pod = json!({"spec": {"workloadRef": {"name": "train", "podGroup": "workers"}}});
        assert_eq!(for_object(&kinds::POD, &pod, None), ["spec.workloadRef: field has no effect"]);
    }

    #[test]
    fn warns_about_non_empty_selinux_options() {
        let warnings = |options: Value| {
            for_object(&kinds::POD, &pod(&json!({"securityContext": {"seLinuxOptions": options}})), None)
        };
        assert!(warnings(json!({"level": "s0"}))[0].starts_with("spec.containers[0].securityContext.seLinuxOptions: "));
        assert!(warnings(json!({})).is_empty());
    }

    #[test]
    fn unrelated_update_does_not_repeat_warning() {
        let wrong = json!({"resources": {"limits": {"memory": "1m"}}});
        let deployment = json!({"spec": {"template": pod(&wrong)}});
        let deployment_warnings = |old: Option<&Value>| for_object(&kinds::DEPLOYMENT, &deployment, old);
        assert!(
            deployment_warnings(None)[0].starts_with("spec.template.spec.containers[0].resources.limits[memory]: ")
        );
        assert!(deployment_warnings(Some(&deployment)).is_empty());
        assert_eq!(deployment_warnings(Some(&json!({}))).len(), 1);
        assert!(for_object(&kinds::POD, &pod(&wrong), Some(&json!({}))).is_empty());
    }
}
