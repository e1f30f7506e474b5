//! ComponentStatuses, which are not stored but computed on request.
//!
//! The scheduler and the controllers are tasks of the leader, which starts them when it is elected and restarts them
//! when they fail. One check therefore covers all three components: whether a quorum has a responsive leader.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;
use xebec_kinds::kinds::COMPONENT_STATUS;
use xebec_model::{Object, Status};

use crate::cache::{Cache, CachedObject, Listing, Stored};
use crate::registry::storage::Storage;
use crate::request::{ListOptions, Target};

const COMPONENTS: [&str; 3] = ["controller-manager", "scheduler", "store"];
/// How long to wait for the leader.
const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct ComponentStatuses {
    pub(crate) storage: Arc<Storage>,
    pub(crate) cache: Arc<Cache>,
}

impl ComponentStatuses {
    pub(crate) async fn component(&self, target: &Target) -> Result<Stored, Status> {
        let found = COMPONENTS.into_iter().find(|name| *name == target.name);
        let name = found.ok_or_else(|| Status::not_found(target.kind, &target.name))?;
        component(name, &self.health().await)
    }

    /// Lists the components that match the selectors.
    pub(crate) async fn components(&self, options: &ListOptions) -> Result<Listing, Status> {
        let health = self.health().await;
        let statuses: Result<Vec<Stored>, Status> =
            COMPONENTS.into_iter().map(|name| component(name, &health)).collect();
        let mut items = statuses?;
        items.retain(|item| {
            CachedObject::new(item.clone()).matches(&COMPONENT_STATUS, &options.labels, &options.fields)
        });
        Ok(Listing { items, revision: self.cache.revision(), continue_token: None, remaining: None })
    }

    /// Returns the `Healthy` condition, based on whether the leader responds.
    async fn health(&self) -> Value {
        match self.storage.read_barrier(Instant::now() + HEALTH_CHECK_TIMEOUT).await {
            Ok(_) => json!({"type": "Healthy", "status": "True", "message": "ok"}),
            Err(status) => json!({"type": "Healthy", "status": "False", "error": status.message}),
        }
    }
}

fn component(name: &str, health: &Value) -> Result<Stored, Status> {
    let kind = &COMPONENT_STATUS;
    let object = json!({
        "apiVersion": kind.api_version(), "kind": kind.kind, "metadata": {"name": name}, "conditions": [health],
    });
    Ok(Stored { object: Object::from_value(object)?, revision: 0 })
}
