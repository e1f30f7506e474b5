//! Takes an expired user out of its binding, which would go on serving the same name from another authenticator. The
//! binding stays, so that the mistake of a leader whose clock was ahead can be taken back.

use std::time::Duration;

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use xebec_apiserver::authn::users::{StoredUser, UserRecord};
use xebec_apiserver::registry::Registry;
use xebec_apiserver::request::RequestContext;
use xebec_model::{Status, value};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_store::Store;

use super::rules;

const INTERVAL: Duration = Duration::from_secs(5);
const EXPIRED: &str = "xebec.dev/user-expired";

pub(crate) async fn run(registry: Registry, store: Store, shutdown: CancellationToken) {
    shutdown.run_until_cancelled(update_while_leading(registry, store)).await;
}

async fn update_while_leading(registry: Registry, store: Store) {
    let mut leadership = store.leadership();
    let mut failures = FailureStreak::default();
    while leadership.wait_for(|now| now.is_leader).await.is_ok() {
        for user in StoredUser::list(&store.state()) {
            if let Err(status) = update(&registry, user.record()).await {
                log_retry!(failures, error = status.message, "cannot update the binding of an expired user");
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn update(registry: &Registry, user: &UserRecord) -> Result<(), Status> {
    let target = rules::binding_target(user);
    let is_expired = registry.now() >= user.expires;
    let binding = registry.cache().get(target.kind, target.namespace.as_deref(), &target.name);
    let binding = binding.filter(|binding| is_expired || binding.object.meta().annotations.get(EXPIRED).is_some());
    let Some(patch) = binding.and_then(|binding| patch(&binding.to_value(), user, is_expired)) else { return Ok(()) };
    registry.merge(&RequestContext::internal(), &target, patch, "xebec-users").await
}

fn patch(binding: &Value, user: &UserRecord, is_expired: bool) -> Option<Value> {
    let current = value::list(binding, "/subjects");
    let mut subjects = current.to_vec();
    subjects.retain(|subject| !rules::is_subject(subject, &user.name));
    subjects.extend((!is_expired).then(|| rules::binding(user)["subjects"][0].take()));
    let annotations = json!({EXPIRED: is_expired.then(|| user.expires.to_string())});
    let metadata = json!({"resourceVersion": binding["metadata"]["resourceVersion"], "annotations": annotations});
    (subjects.len() != current.len()).then(|| json!({"metadata": metadata, "subjects": subjects}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_expired_user_leaves_and_returns_if_the_clock_was_wrong() {
        let mut user = UserRecord::default();
        user.name = "jane".to_owned();
        let group = json!({"kind": "Group", "name": "jane"});
        let binding = json!({"subjects": [group, rules::binding(&user)["subjects"][0]]});
        let expired = patch(&binding, &user, true).unwrap();
        assert_eq!(expired["subjects"], json!([group]));
        assert_eq!(patch(&expired, &user, true), None);
        assert_eq!(patch(&expired, &user, false).unwrap()["subjects"], binding["subjects"]);
    }
}
