//! Accounts whose pods may use no other Secrets than those that the account lists: the annotation asks for that.

use std::collections::BTreeSet;

use serde_json::Value;
use xebec_api::pod::{Referent, decode_spec, references};
use xebec_api::value::{list, text};

const ENFORCED: &str = "/metadata/annotations/kubernetes.io~1enforce-mountable-secrets";

/// A Secret that the pod uses without its account's leave. What it used `before` is not judged again.
pub(super) fn unlisted(pod: &Value, before: Option<&Value>, account: &Value) -> Option<Box<str>> {
    let is_enforced = matches!(text(account, ENFORCED), Some("1" | "t" | "T" | "true" | "True" | "TRUE"));
    if !is_enforced {
        return None;
    }
    let before = before.map(used).unwrap_or_default();
    let is_listed = |secret: &Used| {
        let field = if secret.pulls { "/imagePullSecrets" } else { "/secrets" };
        list(account, field).iter().any(|listed| text(listed, "/name") == Some(&*secret.name))
    };
    used(pod).into_iter().find(|secret| !before.contains(secret) && !is_listed(secret)).map(|secret| secret.name)
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Used {
    /// To pull images, not for the containers to see.
    pulls: bool,
    name: Box<str>,
}

fn used(pod: &Value) -> BTreeSet<Used> {
    // A pod that does not decode is refused elsewhere.
    let mut spec = decode_spec(&pod["spec"]).unwrap_or_default();
    let pulls = spec.image_pull_secrets.take().into_iter().flatten();
    let pulls = pulls.map(|secret| Used { pulls: true, name: secret.name.into() });
    let seen = references::of("", &spec).into_iter().filter(|reference| reference.to == Referent::Secret);
    pulls.chain(seen.map(|reference| Used { pulls: false, name: reference.name })).collect()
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
    fn only_listed_secrets_are_used_where_the_account_says_so() {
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
    fn what_a_pod_has_already_it_keeps() {
        let before = pod("other", "pull");
        assert_eq!(unlisted(&before, Some(&before), &account("true")), None);
        assert!(unlisted(&pod("third", "pull"), Some(&before), &account("true")).is_some());
    }
}
