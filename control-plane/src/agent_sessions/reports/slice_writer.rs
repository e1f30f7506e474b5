//! Deletes the ResourceSlices of device drivers that were removed from a node, so that no pod is scheduled there for
//! their devices.
//!
//! The master deletes them with its own identity. Whatever the node reports, only slices with its own node name are
//! affected.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;
use xebec_apiserver::authn::User;
use xebec_apiserver::registry::{DeleteOptions, ListOptions, RequestContext, Scope};
use xebec_kinds::FieldSelector;
use xebec_kinds::kinds::RESOURCE_SLICE;
use xebec_model::Status;
use xebec_proto::v1::GoneDrivers;

use super::retry::retry_write;
use super::{ATTEMPT_TIMEOUT, Reporter};

pub(super) async fn run(reporter: Reporter, mut updates: watch::Receiver<GoneDrivers>) {
    let writes = &reporter.shared.node_writes;
    while updates.changed().await.is_ok() {
        let drivers = updates.borrow_and_update().names.clone();
        for driver in &drivers {
            retry_write(writes, "node ResourceSlices", || delete(&reporter, driver)).await;
        }
    }
}

async fn delete(reporter: &Reporter, driver: &str) -> Result<(), Status> {
    let fields = FieldSelector::parse(&format!("spec.nodeName={},spec.driver={driver}", reporter.node))?;
    let selected = ListOptions { fields, ..ListOptions::default() };
    let cx = RequestContext::new(Arc::new(User::controller_manager()), Instant::now() + ATTEMPT_TIMEOUT);
    let (registry, all) = (&reporter.shared.registry, Scope::all(&RESOURCE_SLICE));
    registry.delete_collection(&cx, &all, &selected, &DeleteOptions::default()).await.map(drop)
}
