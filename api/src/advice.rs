//! What is allowed and hardly meant. Whoever writes it is told; what Kubernetes says too is in its words, which people search for.

mod devices;
mod network;

use std::collections::BTreeSet;

use serde_json::Value;

use crate::field::FieldPath;
use crate::pod::template_pointer;
use crate::quantity::Quantity;
use crate::value::{list, text};
use crate::{Kind, scheduler_profiles};

/// Less memory, in bytes, holds no program.
const LEAST_MEMORY: i64 = 1 << 20;

/// What there is to say of an object as it will be stored. Of what an update leaves alone everything has been said, and pods are updated
/// by programs rather than people.
pub fn of(kind: &Kind, object: &Value, old: Option<&Value>) -> Vec<String> {
    let mut said = Vec::new();
    in_vain(kind, object, old, &mut said);
    said.extend(devices::of(kind, object, old));
    let complaints = |object: &Value| {
        [scheduler_profiles::complaints(kind, object), sizes(kind, object), network::of(kind, object)]
            .into_iter()
            .flatten()
    };
    let known: BTreeSet<String> = old.into_iter().flat_map(complaints).collect();
    said.extend(complaints(object).filter(|complaint| !known.contains(complaint)));
    let Some(template) = template_pointer(kind).filter(|template| old.is_none() || !template.is_empty()) else {
        return said;
    };
    let at = format!("{template}/spec");
    let Some(spec) = object.pointer(&at).filter(|spec| old.and_then(|old| old.pointer(&at)) != Some(*spec)) else {
        return said;
    };
    let path = at.split('/').skip(1).fold(FieldPath::default(), |path, name| path.child(name));
    if !spec["workloadRef"].is_null() {
        said.push(format!("{}: nothing acts on it", path.child("workloadRef")));
    }
    labels(spec, &path, &mut said);
    for field in ["initContainers", "containers"] {
        for (index, container) in list(spec, &format!("/{field}")).iter().enumerate() {
            let path = path.child(field).index(index);
            of_container(container, &path, &mut said);
            if spec["hostNetwork"] != true {
                said.extend(network::reserved_ports_in(container, "hostPort", &path));
            }
        }
    }
    volumes(spec, &path.child("volumes"), &mut said);
    said
}

/// The wishes in the object's `spec` that neither masters nor nodes act on.
fn in_vain(kind: &Kind, object: &Value, old: Option<&Value>, said: &mut Vec<String>) {
    let wishes: &[&str] = match (kind.group, kind.plural) {
        ("resource.k8s.io", "deviceclasses") => &["extendedResourceName"],
        ("resource.k8s.io", "resourceslices") => &["sharedCounters"],
        ("storage.k8s.io", "csidrivers") => &["seLinuxMount"],
        _ => &[],
    };
    for field in wishes {
        let wish = &object["spec"][field];
        let is_new = old.is_none_or(|old| old["spec"][field] != *wish);
        if is_new && !matches!(wish, Value::Null | Value::Bool(false)) {
            said.push(format!("spec.{field}: nothing acts on it"));
        }
    }
}

/// What is wrong with the sizes of volumes that an object asks for outside of its pods.
fn sizes(kind: &Kind, object: &Value) -> Vec<String> {
    let spec = FieldPath::new("spec");
    match (kind.group, kind.plural) {
        ("", "persistentvolumeclaims") => of_claim(&object["spec"], &spec).into_iter().collect(),
        ("", "persistentvolumes") => {
            let size = text(object, "/spec/capacity/storage");
            of_bytes(size, "storage", || spec.child("capacity").key("storage")).into_iter().collect()
        }
        ("apps", "statefulsets") => {
            let (claims, path) = (list(object, "/spec/volumeClaimTemplates"), spec.child("volumeClaimTemplates"));
            let claims = claims.iter().enumerate();
            claims.filter_map(|(index, claim)| of_claim(&claim["spec"], &path.index(index).child("spec"))).collect()
        }
        _ => Vec::new(),
    }
}

fn of_claim(spec: &Value, path: &FieldPath) -> Option<String> {
    let size = text(spec, "/resources/requests/storage");
    of_bytes(size, "storage", || path.child("resources").child("requests").key("storage"))
}

fn volumes(spec: &Value, path: &FieldPath, said: &mut Vec<String>) {
    for (index, volume) in list(spec, "/volumes").iter().enumerate() {
        let limit = text(volume, "/emptyDir/sizeLimit");
        said.extend(of_bytes(limit, "sizeLimit", || path.index(index).child("emptyDir").child("sizeLimit")));
        if let Some(claim) = volume.pointer("/ephemeral/volumeClaimTemplate/spec") {
            let template = path.index(index).child("ephemeral").child("volumeClaimTemplate");
            said.extend(of_claim(claim, &template.child("spec")));
        }
    }
}

fn of_container(container: &Value, path: &FieldPath, said: &mut Vec<String>) {
    for sort in ["limits", "requests"] {
        for resource in ["memory", "ephemeral-storage"] {
            let written = text(container, &format!("/resources/{sort}/{resource}"));
            said.extend(of_bytes(written, resource, || path.child("resources").child(sort).key(resource)));
        }
    }
    labels(container, path, said);
    variables(container, &path.child("env"), said);
    ports(container, path, said);
}

/// Of a pod's spec or a container. Many charts say `seLinuxOptions: {}`, which asks for nothing.
fn labels(asker: &Value, path: &FieldPath, said: &mut Vec<String>) {
    let options = asker["securityContext"]["seLinuxOptions"].as_object();
    if options.is_some_and(|options| !options.is_empty()) {
        let at = path.child("securityContext").child("seLinuxOptions");
        said.push(format!("{at}: only nodes with SELinux give labels; others run the pod without"));
    }
}

/// What is no amount at all is refused elsewhere.
fn of_bytes(written: Option<&str>, resource: &str, at: impl FnOnce() -> FieldPath) -> Option<String> {
    let written = written?;
    let amount = Quantity::parse(written).ok()?;
    if !amount.is_whole() {
        return Some(format!("{}: fractional byte value \"{written}\" is invalid, must be an integer", at()));
    }
    let is_too_little = resource == "memory" && (1..LEAST_MEMORY).contains(&amount.value());
    is_too_little.then(|| format!("{}: \"{written}\" bytes hold no program; mebibytes are written as in 512Mi", at()))
}

/// A variable may be made of the one before it of its name, but not just hide it.
fn variables(container: &Value, path: &FieldPath, said: &mut Vec<String>) {
    let mut known = BTreeSet::new();
    for (index, variable) in list(container, "/env").iter().enumerate() {
        let name = text(variable, "/name").unwrap_or_default();
        let value = text(variable, "/value").unwrap_or_default();
        let former = format!("$({name})");
        if !known.insert(name) && (value == former || !value.contains(&former)) {
            let at = path.index(index);
            said.push(format!("{at}: hides previous definition of \"{name}\", which may be dropped when using apply"));
        }
    }
}

/// A probe or a hook that asks a port which the container does not have fails for ever.
fn ports(container: &Value, path: &FieldPath, said: &mut Vec<String>) {
    let ports: BTreeSet<&str> = list(container, "/ports").iter().filter_map(|port| text(port, "/name")).collect();
    for asks in ["livenessProbe", "readinessProbe", "startupProbe", "lifecycle/postStart", "lifecycle/preStop"] {
        for way in ["httpGet", "tcpSocket"] {
            let place = format!("{asks}/{way}/port");
            let port = text(container, &format!("/{place}")).filter(|port| !ports.contains(port));
            let at = || path.child(&place.replace('/', "."));
            said.extend(port.map(|port| format!("{}: the container has no port \"{port}\"", at())));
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
        assert_eq!(of(&kinds::POD, &pod(container), None), expect, "{container}");
    }

    #[test]
    fn bytes_come_in_wholes_and_programs_need_some() {
        let limits = |memory: &str| json!({"resources": {"limits": {"memory": memory, "cpu": "500m"}}});
        let at = "spec.containers[0].resources.limits[memory]";
        check(&limits("500m"), &[&format!("{at}: fractional byte value \"500m\" is invalid, must be an integer")]);
        check(&limits("512"), &[&format!("{at}: \"512\" bytes hold no program; mebibytes are written as in 512Mi")]);
        check(&limits("512Mi"), &[]);
    }

    #[test]
    fn volumes_have_whole_bytes_too() {
        let claim = |size: &str| json!({"spec": {"resources": {"requests": {"storage": size}}}});
        let complaint = |place: &str| format!("{place}: fractional byte value \"500m\" is invalid, must be an integer");
        let of_claim = complaint("spec.resources.requests[storage]");
        assert_eq!(of(&kinds::PERSISTENT_VOLUME_CLAIM, &claim("500m"), None), [of_claim.as_str()]);
        assert!(of(&kinds::PERSISTENT_VOLUME_CLAIM, &claim("5Gi"), None).is_empty());
        assert!(of(&kinds::PERSISTENT_VOLUME_CLAIM, &claim("500m"), Some(&claim("500m"))).is_empty(), "it was told");
        let set = json!({"spec": {"volumeClaimTemplates": [claim("5Gi"), claim("500m")]}});
        let expect = complaint("spec.volumeClaimTemplates[1].spec.resources.requests[storage]");
        assert_eq!(of(&kinds::STATEFUL_SET, &set, None), [expect]);
        let volume = json!({"spec": {"capacity": {"storage": "500m"}}});
        assert_eq!(of(&kinds::PERSISTENT_VOLUME, &volume, None), [complaint("spec.capacity[storage]")]);
        let volumes =
            json!([{"emptyDir": {"sizeLimit": "500m"}}, {"ephemeral": {"volumeClaimTemplate": claim("500m")}}]);
        let expect = [
            complaint("spec.volumes[0].emptyDir.sizeLimit"),
            complaint("spec.volumes[1].ephemeral.volumeClaimTemplate.spec.resources.requests[storage]"),
        ];
        assert_eq!(of(&kinds::POD, &json!({"spec": {"volumes": volumes}}), None), expect);
    }

    #[test]
    fn a_variable_that_hides_another_is_told_of() {
        let variables = |second: &str| json!({"env": [{"name": "A", "value": "1"}, {"name": "A", "value": second}]});
        let hides =
            "spec.containers[0].env[1]: hides previous definition of \"A\", which may be dropped when using apply";
        check(&variables("2"), &[hides]);
        check(&variables("$(A)"), &[hides]);
        check(&variables("$(A):2"), &[]);
    }

    #[test]
    fn a_probe_asks_a_port_that_is_there() {
        let probed = |port: &Value| json!({"ports": [{"name": "web"}], "readinessProbe": {"httpGet": {"port": port}}});
        check(
            &probed(&json!("http")),
            &["spec.containers[0].readinessProbe.httpGet.port: the container has no port \"http\""],
        );
        check(&probed(&json!("web")), &[]);
        check(&probed(&json!(80)), &[]);
        check(
            &json!({"lifecycle": {"preStop": {"httpGet": {"port": "http"}}}}),
            &["spec.containers[0].lifecycle.preStop.httpGet.port: the container has no port \"http\""],
        );
    }

    #[test]
    fn what_nothing_acts_on_is_told() {
        let driver = |labels: bool| json!({"spec": {"attachRequired": true, "seLinuxMount": labels}});
        assert_eq!(of(&CSI_DRIVER, &driver(true), None), ["spec.seLinuxMount: nothing acts on it"]);
        assert!(of(&CSI_DRIVER, &driver(false), None).is_empty());
        assert!(of(&CSI_DRIVER, &driver(true), Some(&driver(true))).is_empty(), "it was told");
        let pod = json!({"spec": {"workloadRef": {"name": "train", "podGroup": "workers"}}});
        assert_eq!(of(&kinds::POD, &pod, None), ["spec.workloadRef: nothing acts on it"]);
    }

    #[test]
    fn who_asks_for_labels_of_selinux_is_told_where_there_are_none() {
        let said =
            |options: Value| of(&kinds::POD, &pod(&json!({"securityContext": {"seLinuxOptions": options}})), None);
        assert!(said(json!({"level": "s0"}))[0].starts_with("spec.containers[0].securityContext.seLinuxOptions: "));
        assert!(said(json!({})).is_empty());
    }

    #[test]
    fn who_changes_something_else_is_not_told_again() {
        let wrong = json!({"resources": {"limits": {"memory": "1m"}}});
        let deployment = json!({"spec": {"template": pod(&wrong)}});
        let of_deployment = |old: Option<&Value>| of(&kinds::DEPLOYMENT, &deployment, old);
        assert!(of_deployment(None)[0].starts_with("spec.template.spec.containers[0].resources.limits[memory]: "));
        assert!(of_deployment(Some(&deployment)).is_empty());
        assert_eq!(of_deployment(Some(&json!({}))).len(), 1);
        assert!(of(&kinds::POD, &pod(&wrong), Some(&json!({}))).is_empty());
    }
}
