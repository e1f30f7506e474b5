//! Registers the local APIServices, on the leader: always for built-in groups, and for CRDs as long as they are served.

use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xebec_kinds::Kind;
use xebec_kinds::kinds::{API_SERVICE, CUSTOM_RESOURCE_DEFINITION};
use xebec_model::{Reason, Status, value};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_store::Leadership;

use super::local::{self, ApiServiceAction};
use super::watcher::write_status;
use crate::registry::{Registry, RequestContext, Target, WriteOptions, rfc3339};

/// The field manager of these writes, the same as in Kubernetes.
pub(super) const FIELD_MANAGER: &str = "kube-apiserver";
/// Batches bursts of changes into one reconciliation.
const DEBOUNCE: Duration = Duration::from_millis(200);
/// The delay after a failed reconciliation.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Reconciles the local APIServices whenever this master is the leader, until shutdown.
pub async fn run_autoregister(
    registry: Registry,
    mut leadership: watch::Receiver<Leadership>,
    shutdown: CancellationToken,
) {
    let mut failures = FailureStreak::default();
    let work = async {
        while leadership.wait_for(|state| state.is_leader).await.is_ok() {
            let seen = watched().map(|kind| registry.cache().kind_revision(kind));
            let result = reconcile(&registry).await;
            match &result {
                ReconcileResult::Failed(status) => {
                    log_retry!(failures, %status, "failed to reconcile local APIService")
                }
                _ => failures.reset(),
            }
            let retry = match result {
                ReconcileResult::Unchanged => Duration::MAX,
                ReconcileResult::Changed => Duration::ZERO,
                ReconcileResult::Failed(_) => RETRY_DELAY,
            };
            tokio::time::sleep(DEBOUNCE).await;
            tokio::select! {
                () = tokio::time::sleep(retry) => {}
                () = wait_for_change(&registry, seen) => {}
                changed = leadership.changed() => if changed.is_err() { return },
            }
        }
    };
    shutdown.run_until_cancelled(work).await;
}

fn watched() -> [&'static Kind; 2] {
    [&API_SERVICE, &CUSTOM_RESOURCE_DEFINITION]
}

/// Waits for a change after the revisions in `seen`.
async fn wait_for_change(registry: &Registry, seen: [u64; 2]) {
    let cache = registry.cache();
    let follow = |index: usize| cache.subscribe(watched()[index], None, Some(seen[index]));
    // If the revision is too old to subscribe from, there have been changes.
    let (Ok(mut services), Ok(mut definitions)) = (follow(0), follow(1)) else { return };
    tokio::select! {
        _ = services.next() => {}
        _ = definitions.next() => {}
    }
}

/// The outcome of one reconciliation.
enum ReconcileResult {
    Unchanged,
    Changed,
    Failed(Status),
}

/// Performs all planned actions. A failed action does not stop the others.
async fn reconcile(registry: &Registry) -> ReconcileResult {
    let cache = registry.cache();
    let present: Vec<_> = cache.list(&API_SERVICE, None).iter().map(|stored| stored.to_value()).collect();
    let actions = local::plan(&cache.catalogue(), &present, &rfc3339(registry.now()));
    let mut result = if actions.is_empty() { ReconcileResult::Unchanged } else { ReconcileResult::Changed };
    for action in actions {
        let Err(status) = perform(registry, action).await else { continue };
        // Another writer may have won the race. The next reconciliation checks again.
        if !matches!(status.reason, Reason::Conflict | Reason::AlreadyExists | Reason::NotFound) {
            result = ReconcileResult::Failed(status);
        }
    }
    result
}

async fn perform(registry: &Registry, action: ApiServiceAction) -> Result<(), Status> {
    let target = |object: &serde_json::Value| {
        Target::new(&API_SERVICE, None, value::text(object, "/metadata/name").unwrap_or_default())
    };
    let (cx, options) = (RequestContext::internal(), WriteOptions::by(FIELD_MANAGER));
    match action {
        ApiServiceAction::Create(object) => registry.create(&cx, &target(&object), object, &options).await.map(drop),
        ApiServiceAction::Update(object) => registry.update(&cx, &target(&object), object, &options).await.map(drop),
        ApiServiceAction::MarkAvailable(object) => {
            write_status(registry, &target(&object).name, object).await.map(drop)
        }
        ApiServiceAction::Delete(name) => registry.delete_if_exists(&cx, &Target::new(&API_SERVICE, None, &name)).await,
    }
}
