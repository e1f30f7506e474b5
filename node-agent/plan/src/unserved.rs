//! What Kubernetes allows in a pod and this node does not do.
//!
//! A pod that asks for it does not start, and its status names the field: one that ran without what it asked for would be less safe, or
//! do something else, than its author believes.

use k8s_openapi::api::core::v1::{AppArmorProfile, Container, PodSpec};

use crate::image::mounted_images;
use crate::selinux;

/// What the kernel can confine processes by.
#[derive(Clone, Copy, Debug, Default)]
pub struct Modules {
    /// Without it there are no profiles to run under.
    pub apparmor: bool,
    /// Without it labels mean nothing to anybody.
    pub selinux: bool,
    /// Without them all pods have the node's users.
    pub user_namespaces: bool,
}

/// The field by which a pod asks for what it would not get.
pub fn of_pod(spec: &PodSpec, kernel: Modules) -> Option<String> {
    let context = spec.security_context.clone().unwrap_or_default();
    let os = spec.os.as_ref().map(|os| os.name.as_str());
    let fields = [
        ("hostUsers", spec.host_users == Some(false) && !kernel.user_namespaces),
        ("os", os.is_some_and(|os| os != "linux")),
        ("securityContext.appArmorProfile", !kernel.apparmor && confines(context.app_armor_profile.as_ref())),
    ];
    fields.into_iter().find(|(_, asked)| *asked).map(|(field, _)| field.to_owned())
}

/// The field by which a container asks for what it would not get.
pub fn of_container(container: &Container, kernel: Modules) -> Option<String> {
    let context = container.security_context.clone().unwrap_or_default();
    let lacks_profile = !kernel.apparmor && confines(context.app_armor_profile.as_ref());
    lacks_profile.then(|| format!("containers[{}].securityContext.appArmorProfile", container.name))
}

/// The same for labels of SELinux, beside what cannot be mounted with them.
pub fn of_labels(spec: &PodSpec, container: &Container, has_sandbox: bool, kernel: Modules) -> Option<String> {
    selinux::asked(spec, container).filter(|_| kernel.selinux)?;
    let others = [
        ("hostUsers: false", spec.host_users == Some(false)),
        ("a runtime that has a sandbox", has_sandbox),
        ("an image volume", mounted_images(spec, container).next().is_some()),
    ];
    others.into_iter().find(|(_, has)| *has).map(|(other, _)| format!("securityContext.seLinuxOptions and {other}"))
}

/// `RuntimeDefault` stands for what there is on the node, be it nothing.
fn confines(profile: Option<&AppArmorProfile>) -> bool {
    profile.is_some_and(|profile| profile.type_ == "Localhost")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(mut spec: Value) -> Option<String> {
        spec["containers"] = json!([]);
        of_pod(&serde_json::from_value(spec).unwrap(), Modules::default())
    }

    fn container(mut container: Value) -> Option<String> {
        container["name"] = json!("c");
        of_container(&serde_json::from_value(container).unwrap(), Modules::default())
    }

    #[test]
    fn a_field_that_would_have_no_effect_is_named() {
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
    fn labels_are_refused_where_mounts_cannot_have_them() {
        let refused = |options: serde_json::Value, selinux: bool| {
            let spec = json!({"hostUsers": false, "securityContext": {"seLinuxOptions": options}, "containers": []});
            let kernel = Modules { selinux, ..Modules::default() };
            of_labels(&serde_json::from_value(spec).unwrap(), &Container::default(), false, kernel)
        };
        assert_eq!(
            refused(json!({"level": "s0"}), true).unwrap(),
            "securityContext.seLinuxOptions and hostUsers: false"
        );
        assert_eq!([refused(json!({}), true), refused(json!({"level": "s0"}), false)], [None, None]);
    }

    #[test]
    fn what_asks_for_nothing_else_than_it_gets_is_served() {
        let labels = json!({"seLinuxOptions": {"level": "s0"}, "appArmorProfile": {"type": "RuntimeDefault"}});
        let spec = json!({"os": {"name": "linux"}, "securityContext": labels});
        assert_eq!(pod(spec), None);
        assert_eq!(container(json!({"securityContext": labels})), None);
        let own_users = serde_json::from_value(json!({"hostUsers": false, "containers": []})).unwrap();
        assert_eq!(of_pod(&own_users, Modules { user_namespaces: true, ..Modules::default() }), None);
        let with_modules = Modules { selinux: true, apparmor: true, ..Modules::default() };
        let profile = json!({"appArmorProfile": {"type": "Localhost", "localhostProfile": "web"}});
        let confined = serde_json::from_value(json!({"name": "c", "securityContext": profile})).unwrap();
        assert_eq!(of_container(&confined, with_modules), None);
    }
}
