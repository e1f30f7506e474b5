//! What is asked of Ingresses and their classes at every change.

use std::collections::BTreeSet;

use k8s_openapi::api::networking::v1::{IngressClassSpec, IngressSpec};
use xebec_api::{Object, ObjectError, SpecOf, hosts};

/// On an Ingress: its class, from before there was a field.
const OLD_CLASS: &str = "kubernetes.io/ingress.class";
/// Names a Secret with passwords.
const LOGINS: &str = "nginx.ingress.kubernetes.io/auth-secret";

/// Of an Ingress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IngressFacts {
    /// The class that it names, in the field or in the annotation of old.
    pub class: Option<String>,
    /// The Secrets with its certificates, and the one with passwords.
    pub secrets: BTreeSet<String>,
    /// Whether some of its hosts are reached by HTTPS.
    pub has_tls: bool,
    /// The one of those Secrets that has passwords.
    pub passwords: Option<String>,
    /// All hosts that it names.
    pub hosts: BTreeSet<String>,
}

impl IngressFacts {
    pub(super) fn read(object: &Object) -> Result<Self, ObjectError> {
        let spec = object.decode::<SpecOf<IngressSpec>>()?.spec.unwrap_or_default();
        let hosts = hosts::of_ingress(&object.meta().annotations, &spec);
        let tls = spec.tls.unwrap_or_default();
        let (has_tls, meta) = (!tls.is_empty(), object.meta());
        let logins = meta.annotations.get(LOGINS).map(|name| match name.trim().split_once('/') {
            Some((namespace, name)) if meta.namespace.as_deref() == Some(namespace) => name.to_owned(),
            Some(_) => String::new(),
            None => name.trim().to_owned(),
        });
        let secrets = tls.into_iter().filter_map(|tls| tls.secret_name).chain(logins.clone());
        Ok(Self {
            class: spec.ingress_class_name.or_else(|| meta.annotations.get(OLD_CLASS).cloned()),
            has_tls,
            passwords: logins,
            hosts,
            secrets: secrets.filter(|name| !name.is_empty()).collect(),
        })
    }
}

/// Who serves the Ingresses of a class.
pub(super) fn controller(class: &Object) -> Result<String, ObjectError> {
    let spec = class.decode::<SpecOf<IngressClassSpec>>()?.spec;
    Ok(spec.and_then(|spec| spec.controller).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_those_of_the_same_namespace() {
        let secrets = |logins: &str| {
            let metadata = json!({"name": "web", "namespace": "shop", "annotations": {LOGINS: logins}});
            let ingress = json!({"metadata": metadata, "spec": {"tls": [{"secretName": "key"}]}});
            let object = Object::from_stored_with_facts(ingress.to_string().into()).unwrap();
            Vec::from_iter(IngressFacts::read(&object).unwrap().secrets)
        };
        assert_eq!(secrets("people"), ["key", "people"]);
        assert_eq!(secrets("shop/people"), ["key", "people"]);
        assert_eq!(secrets("till/people"), ["key"]);
    }
}
