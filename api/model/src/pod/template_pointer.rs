//! The location of the pod template in each kind.

use crate::kinds::KindDescriptor;

/// Returns the JSON pointer to a kind's pod template; for a pod, that is the object itself. Returns `None` for kinds
/// without one.
pub fn template_pointer(kind: &KindDescriptor) -> Option<&'static str> {
    match (kind.group, kind.plural) {
        ("", "pods") => Some(""),
        ("", "podtemplates") => Some("/template"),
        ("", "replicationcontrollers")
        | ("apps", "deployments" | "replicasets" | "statefulsets" | "daemonsets")
        | ("batch", "jobs") => Some("/spec/template"),
        ("batch", "cronjobs") => Some("/spec/jobTemplate/spec/template"),
        _ => None,
    }
}
