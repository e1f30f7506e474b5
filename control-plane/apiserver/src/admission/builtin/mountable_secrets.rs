//! Enforces the `kubernetes.io/enforce-mountable-secrets` annotation: pods of such a ServiceAccount may use only the
//! Secrets that it lists.

use std::collections::BTreeSet;

use serde_json::Value;
use xebec_model::pod::{Referent, decode_spec, references};
use xebec_model::value::{list, text};

const ENFORCE_ANNOTATION: &str = "/metadata/annotations/kubernetes.io~1enforce-mountable-secrets";

/// Returns a Secret that the pod uses but its ServiceAccount does not list. Secrets that the pod already used `before`
/// are not checked again.
pub(super) fn unlisted(pod: &Value, before: Option<&Value>, account: &Value) -> Option<Box<str>> {
    let is_enforced = matches!(text(account, ENFORCE_ANNOTATION), Some("1" | "t" | "T" | "true" | "True" | "TRUE"));
    if !is_enforced {
        return None;
    }
    let before = before.map(used_secrets).unwrap_or_default();
    let is_listed = |secret: &SecretUse| {
        let field = if secret.is_pull_secret { "/imagePullSecrets" } else { "/secrets" };
        list(account, field).iter().any(|listed| text(listed, "/name") == Some(&*secret.name))
    };
    used_secrets(pod)
        .into_iter()
        .find(|secret| !before.contains(secret) && !is_listed(secret))
        .map(|secret| secret.name)
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SecretUse {
    /// Whether it is an image pull Secret rather than one exposed to containers.
    is_pull_secret: bool,
    name: Box<str>,
}

fn used_secrets(pod: &Value) -> BTreeSet<SecretUse> {
    // A pod that cannot be decoded is rejected elsewhere.
    let mut spec = decode_spec(&pod["spec"]).unwrap_or_default();
    let pull_secrets = spec.image_pull_secrets.take().into_iter().flatten();
    let pull_secrets = pull_secrets.map(|secret| SecretUse { is_pull_secret: true, name: secret.name.into() });
    let referenced = references::of("", &spec).into_iter().filter(|reference| reference.to == Referent::Secret);
    pull_secrets.chain(referenced.map(|reference| SecretUse { is_pull_secret: false, name: reference.name })).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn account(enforced: &str) -> Value {
        json!({
            "metadata": {"annotations": {"kubernetes.io/enforce-mountable-secrets": enforced}},
            "secrets": [{"name": "key"}], "imagePullSecrets": [{"name": "pull"}],
        })
    }

    fn pod(secret: &str, pull: &str) -> Value {
        let volume = json!({"name": "v", "projected": {"sources": [{"secret": {"name": secret}}]}});
        json!({"spec": {"containers": [], "volumes": [volume], "imagePullSecrets": [{"name": pull}]}})
    }

    #[test]
    fn only_listed_secrets_are_allowed_when_enforced() {
        let check = |pod: &Value, enforced: &str, expected: Option<&str>| {
            assert_eq!(unlisted(pod, None, &account(enforced)).as_deref(), expected, "{pod}");
        };
        check(&pod("key", "pull"), "true", None);
        check(&pod("other", "pull"), "true", Some("other"));
        check(&pod("pull", "pull"), "true", Some("pull"));
        check(&pod("key", "key"), "true", Some("key"));
        check(&pod("other", "other"), "false", None);
    }

    #[test]
    fn secrets_already_in_use_are_not_rechecked() {
        let before = pod("other", "pull");
        assert_eq!(unlisted(&before, Some(&before), &account("true")), None);
        assert!(unlisted(&pod("third", "pull"), Some(&before), &account("true")).is_some());
    }
}
