//! Determines which Ingresses the built-in proxy serves.
//!
//! It serves those whose IngressClass names Xebec's controller; the legacy class annotation is honored too. An Ingress
//! without a class is served if Xebec's class is the default. Admission fills in the class, but only for Ingresses
//! created after the class.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{IngressClassSpec, IngressSpec};

use crate::{Meta, StringMap};

/// The `controller` of Xebec's IngressClasses.
pub const CONTROLLER: &str = "xebec.io/ingress";
/// The annotation that marks an IngressClass as the default.
pub const IS_DEFAULT: &str = "ingressclass.kubernetes.io/is-default-class";
/// The label on the proxy's pods in `kube-system`.
pub const PROXY_LABEL: (&str, &str) = ("app.kubernetes.io/name", "xebec-ingress");
/// The name of the proxy's ClusterRole, and of the Role in each namespace that lets it read Secrets.
pub const PROXY_ROLE: &str = "system:ingress";
/// The port of a proxy pod's status endpoint.
pub const PROXY_STATUS_PORT: u16 = 8081;
/// The class of Ingresses that only reserve hosts. No IngressClass is expected to have this name.
pub const RESERVATION_CLASS: &str = "none";
/// The reason of the event on an Ingress whose class does not exist, or that has none while there is no default.
pub const NO_CLASS_REASON: &str = "NoIngressClass";
const LEGACY_CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

/// The relevant fields of an IngressClass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IngressClassInfo {
    is_builtin: bool,
    is_default: bool,
}

impl IngressClassInfo {
    pub fn new(meta: &Meta, spec: Option<&IngressClassSpec>) -> IngressClassInfo {
        IngressClassInfo {
            is_builtin: spec.and_then(|spec| spec.controller.as_deref()) == Some(CONTROLLER),
            is_default: meta.annotations.get(IS_DEFAULT).is_some_and(|value| value == "true"),
        }
    }
}

/// Whether the built-in proxy serves an Ingress with these annotations and this spec.
pub fn is_ours(annotations: &StringMap, spec: &IngressSpec, classes: &BTreeMap<String, IngressClassInfo>) -> bool {
    match spec.ingress_class_name.as_ref().or_else(|| annotations.get(LEGACY_CLASS_ANNOTATION)) {
        Some(name) => classes.get(name).is_some_and(|class| class.is_builtin),
        None => classes.values().any(|class| class.is_builtin && class.is_default),
    }
}
