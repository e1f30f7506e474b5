//! The warning in `xebec cluster status` about security protections that an upgraded cluster does not enforce yet.

use std::time::Duration;

use serde_json::Value;
use xebec_model::settings::security_settings::{ENFORCE, NAME, NAMESPACE, Protection};
use xebec_proto::v1::Target;

use crate::client::Session;

const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Also returns `None` if the settings cannot be read: the status must work without quorum and without permission to
/// read them.
pub(super) async fn note(session: &Session) -> Option<String> {
    let (version, resource) = ("v1".to_owned(), "configmaps".to_owned());
    let target = Target { version, resource, namespace: NAMESPACE.into(), name: NAME.into(), ..Target::default() };
    text(&tokio::time::timeout(READ_TIMEOUT, session.find(target)).await.ok()?.ok()??)
}

fn text(settings: &Value) -> Option<String> {
    let unenforced = Protection::ALL.into_iter().filter(|protection| !protection.is_enforced(Some(settings)));
    let keys: Vec<&str> = unenforced.map(Protection::key).collect();
    (!keys.is_empty()).then(|| {
        format!(
            "\nWARNING:   not enforced: {}; set each to `{ENFORCE}` in ConfigMap {NAMESPACE}/{NAME}\n",
            keys.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn protections_that_only_warn_are_named() {
        let mut settings = json!({"data": {}});
        Protection::ALL.into_iter().for_each(|protection| settings["data"][protection.key()] = json!(ENFORCE));
        assert_eq!(text(&settings), None);
        settings["data"]["external-ips"] = json!("warn");
        assert!(text(&settings).unwrap().contains("not enforced: external-ips; set each"));
    }
}
