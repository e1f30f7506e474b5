//! Predicts the result of an apply with a server-side dry run.
//!
//! A dry run cannot take over the fields that earlier commands set. If those commands wrote the whole object, the
//! difference between the old and new manifest is merged instead. If only their partial updates conflict, the conflicts
//! are forced.

use anyhow::Result;
use serde_json::Value;
use xebec_proto::v1::Target;

use super::{api_status, takeover};
use crate::client::{Applier, Session};
use crate::{manifest, merge};

/// Returns the object as an apply would leave it. `before` is the live object, if any; `applier` must be a dry run.
pub(in crate::commands) async fn dry_run_apply(
    session: &Session,
    target: Target,
    wanted: &Value,
    before: Option<&Value>,
    applier: &Applier<'_>,
) -> Result<Value> {
    if before.is_none() {
        return session.apply(target, &manifest::without_server_fields(wanted), applier).await;
    }
    let last = before.map(|before| takeover::previous_manifest(before, applier.manager)).filter(|last| !last.is_null());
    if let Some((before, last)) = before.zip(last) {
        return match merge::three_way(&last, wanted, before) {
            Some(patch) => session.merge(target, &patch, true).await,
            None => Ok(before.clone()),
        };
    }
    match session.apply(target.clone(), wanted, applier).await {
        Err(error) if api_status(&error).is_some_and(|status| only_own_updates_conflict(&status, applier.manager)) => {
            session.apply(target, wanted, &Applier { force: true, ..*applier }).await
        }
        applied => applied,
    }
}

/// Whether all conflicts are with updates by Xebec's own commands.
fn only_own_updates_conflict(status: &Value, manager: &str) -> bool {
    let names = takeover::own_managers(manager).map(|name| format!("conflict with \"{name}\""));
    // Only conflicts with an Update operation mention the API version used.
    let is_own_update =
        |message: &str| message.contains(" using ") && names.iter().any(|name| message.starts_with(name));
    let causes = status["details"]["causes"].as_array().map(Vec::as_slice).unwrap_or_default();
    let mut messages = causes.iter().map(|cause| cause["message"].as_str().unwrap_or_default());
    status["reason"] == "Conflict" && !causes.is_empty() && messages.all(is_own_update)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_our_own_updates_are_overridden() {
        let check = |messages: &[&str]| {
            let causes: Vec<Value> = messages.iter().map(|message| json!({"message": message})).collect();
            only_own_updates_conflict(&json!({"reason": "Conflict", "details": {"causes": causes}}), "ci")
        };
        let (applied_manager, scaled) =
            (r#"conflict with "ci" using v1"#, r#"conflict with "xebec" with subresource "scale" using v1"#);
        assert!(check(&[applied_manager, scaled]));
        assert!(!check(&[]) && !check(&[applied_manager, r#"conflict with "kubectl-edit" using v1"#]));
        assert!(!check(&[r#"conflict with "xebec""#]), "a conflict with an apply is not overridden");
    }
}
