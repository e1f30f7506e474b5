//! The fields of Ingresses and IngressClasses that are read on every change.

use std::collections::BTreeSet;

use k8s_openapi::api::networking::v1::{IngressClassSpec, IngressSpec};
use xebec_gateway::hosts;
use xebec_model::{Object, ObjectError, SpecOf};

use super::Entry;

/// The legacy annotation for an Ingress's class.
const LEGACY_CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";
/// The annotation that names the Secret with basic auth passwords.
const AUTH_SECRET_ANNOTATION: &str = "nginx.ingress.kubernetes.io/auth-secret";
/// The suffix of Ingress annotations that restrict clients by source IP.
const SOURCE_RANGE_SUFFIX: &str = "-source-range";

/// The parsed fields of an Ingress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IngressInfo {
    /// The class, from `ingressClassName` or the legacy annotation.
    pub class: Option<String>,
    /// The TLS Secrets and the password Secret.
    pub secrets: BTreeSet<String>,
    /// Whether any host is served over HTTPS.
    pub has_tls: bool,
    /// The name of the password Secret.
    pub passwords: Option<String>,
    /// The hosts that the Ingress claims.
    pub hosts: BTreeSet<String>,
}

impl IngressInfo {
    pub(super) fn read(object: &Object) -> Result<Self, ObjectError> {
        let spec = object.decode::<SpecOf<IngressSpec>>()?.spec.unwrap_or_default();
        let hosts = hosts::of_ingress(&object.meta().annotations, &spec);
        let tls = spec.tls.unwrap_or_default();
        let (has_tls, meta) = (!tls.is_empty(), object.meta());
        let auth_secret = meta.annotations.get(AUTH_SECRET_ANNOTATION).map(|name| match name.trim().split_once('/') {
            Some((namespace, name)) if meta.namespace.as_deref() == Some(namespace) => name.to_owned(),
            Some(_) => String::new(),
            None => name.trim().to_owned(),
        });
        let secrets = tls.into_iter().filter_map(|tls| tls.secret_name).chain(auth_secret.clone());
        Ok(Self {
            class: spec.ingress_class_name.or_else(|| meta.annotations.get(LEGACY_CLASS_ANNOTATION).cloned()),
            has_tls,
            passwords: auth_secret,
            hosts,
            secrets: secrets.filter(|name| !name.is_empty()).collect(),
        })
    }
}

/// Returns the controller name of an IngressClass.
pub(super) fn controller(class: &Object) -> Result<String, ObjectError> {
    let spec = class.decode::<SpecOf<IngressClassSpec>>()?.spec;
    Ok(spec.and_then(|spec| spec.controller).unwrap_or_default())
}

/// Whether an Ingress restricts clients by source IP.
pub(crate) fn restricts_source_ips(ingress: &Entry) -> bool {
    ingress.meta().annotations.iter().any(|(key, _)| key.ends_with(SOURCE_RANGE_SUFFIX))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn auth_secret_in_another_namespace_is_ignored() {
        let secrets = |auth_secret: &str| {
            let metadata =
                json!({"name": "web", "namespace": "shop", "annotations": {AUTH_SECRET_ANNOTATION: auth_secret}});
            let ingress = json!({"metadata": metadata, "spec": {"tls": [{"secretName": "key"}]}});
            let object = Object::from_stored_with_info(ingress.to_string().into()).unwrap();
            Vec::from_iter(IngressInfo::read(&object).unwrap().secrets)
        };
        assert_eq!(secrets("people"), ["key", "people"]);
        assert_eq!(secrets("shop/people"), ["key", "people"]);
        assert_eq!(secrets("till/people"), ["key"]);
    }
}
