//! Pod features that Kubernetes allows but this node does not support.
//!
//! A pod that requests one does not start, and its status names the field. Running without the feature would make the
//! pod less safe than its author expects, or change its behaviour.

use k8s_openapi::api::core::v1::{AppArmorProfile, Container, PodSpec};

use crate::container::selinux;
use crate::images::mounted_images;

/// The security features that the kernel supports.
#[derive(Clone, Copy, Debug, Default)]
pub struct KernelFeatures {
    /// Without AppArmor, no profile can be applied.
    pub apparmor: bool,
    /// Without SELinux, labels have no effect.
    pub selinux: bool,
    /// Without user namespaces, all pods use the host's users.
    pub user_namespaces: bool,
}

/// Returns the pod field that requests an unsupported feature, if any.
pub fn pod_field(spec: &PodSpec, kernel: KernelFeatures) -> Option<String> {
    let context = spec.security_context.clone().unwrap_or_default();
    let os = spec.os.as_ref().map(|os| os.name.as_str());
    let fields = [
        ("hostUsers", spec.host_users == Some(false) && !kernel.user_namespaces),
        ("os", os.is_some_and(|os| os != "linux")),
        ("securityContext.appArmorProfile", !kernel.apparmor && requires_apparmor(context.app_armor_profile.as_ref())),
    ];
    fields.into_iter().find(|(_, requested)| *requested).map(|(field, _)| field.to_owned())
}

/// Returns the container field that requests an unsupported feature, if any.
pub fn container_field(container: &Container, kernel: KernelFeatures) -> Option<String> {
    let context = container.security_context.clone().unwrap_or_default();
    let lacks_profile = !kernel.apparmor && requires_apparmor(context.app_armor_profile.as_ref());
    lacks_profile.then(|| format!("containers[{}].securityContext.appArmorProfile", container.name))
}

/// Returns a description if SELinux labels are combined with a feature whose mounts cannot be labelled.
pub fn selinux_conflict(
    spec: &PodSpec,
    container: &Container,
    has_sandbox: bool,
    kernel: KernelFeatures,
) -> Option<String> {
    selinux::requested_options(spec, container).filter(|_| kernel.selinux)?;
    let others = [
        ("hostUsers: false", spec.host_users == Some(false)),
        ("a runtime that has a sandbox", has_sandbox),
        ("an image volume", mounted_images(spec, container).next().is_some()),
    ];
    others
        .into_iter()
        .find(|(_, is_set)| *is_set)
        .map(|(other, _)| format!("securityContext.seLinuxOptions and {other}"))
}

/// Only `Localhost` requires AppArmor. `RuntimeDefault` means whatever the node has, even if that is nothing.
fn requires_apparmor(profile: Option<&AppArmorProfile>) -> bool {
    profile.is_some_and(|profile| profile.type_ == "Localhost")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(mut spec: Value) -> Option<String> {
        spec["containers"] = json!([]);
        pod_field(&serde_json::from_value(spec).unwrap(), KernelFeatures::default())
    }

    fn container(mut container: Value) -> Option<String> {
        container["name"] = json!("c");
        container_field(&serde_json::from_value(container).unwrap(), KernelFeatures::default())
    }

    #[test]
    fn unsupported_field_is_named() {
        for (spec, field) in [
            (json!({"hostUsers": false}), "hostUsers"),
            (json!({"os": {"name": "windows"}}), "os"),
            (json!({"securityContext": {"appArmorProfile": {"type": "Localhost"}}}), "securityContext.appArmorProfile"),
        ] {
            assert_eq!(pod(spec), Some(field.to_owned()));
        }
        let confined = json!({"securityContext": {"appArmorProfile": {"type": "Localhost"}}});
        assert_eq!(container(confined), Some("containers[c].securityContext.appArmorProfile".to_owned()));
    }

    #[test]
    fn selinux_labels_conflict_with_user_namespaces() {
        let conflict = |options: serde_json::Value, selinux: bool| {
            let spec = json!({"hostUsers": false, "securityContext": {"seLinuxOptions": options}, "containers": []});
            let kernel = KernelFeatures { selinux, ..KernelFeatures::default() };
            selinux_conflict(&serde_json::from_value(spec).unwrap(), &Container::default(), false, kernel)
        };
        assert_eq!(
            conflict(json!({"level": "s0"}), true).unwrap(),
            "securityContext.seLinuxOptions and hostUsers: false"
        );
        assert_eq!([conflict(json!({}), true), conflict(json!({"level": "s0"}), false)], [None, None]);
    }

    #[test]
    fn supported_features_are_accepted() {
        let labels = json!({"seLinuxOptions": {"level": "s0"}, "appArmorProfile": {"type": "RuntimeDefault"}});
        let spec = json!({"os": {"name": "linux"}, "securityContext": labels});
        assert_eq!(pod(spec), None);
        assert_eq!(container(json!({"securityContext": labels})), None);
        let user_namespace_pod = serde_json::from_value(json!({"hostUsers": false, "containers": []})).unwrap();
        assert_eq!(
            pod_field(&user_namespace_pod, KernelFeatures { user_namespaces: true, ..KernelFeatures::default() }),
            None
        );
        let all_features = KernelFeatures { selinux: true, apparmor: true, ..KernelFeatures::default() };
        let profile = json!({"appArmorProfile": {"type": "Localhost", "localhostProfile": "web"}});
        let confined = serde_json::from_value(json!({"name": "c", "securityContext": profile})).unwrap();
        assert_eq!(container_field(&confined, all_features), None);
    }
}
