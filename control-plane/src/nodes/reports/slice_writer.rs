//! Deletes what drivers of devices have published of a node and that have gone from it: no pod is to be sent there for their devices.
//!
//! The masters do it themselves: whatever a node says, it is about ResourceSlices of its own name.

use std::sync::Arc;

use tokio::sync::watch;
use tokio::time::Instant;
use xebec_api::kinds::RESOURCE_SLICE;
use xebec_api::{FieldSelector, Status};
use xebec_proto::v1::GoneDrivers;

use super::retry::until_done;
use super::{ATTEMPT, Reporter};
use crate::authn::User;
use crate::registry::{DeleteOptions, ListOptions, RequestContext, Scope};

pub(super) async fn run(reporter: Reporter, mut told: watch::Receiver<GoneDrivers>) {
    let writes = &reporter.shared.node_writes;
    while told.changed().await.is_ok() {
        let drivers = told.borrow_and_update().names.clone();
        for driver in &drivers {
            until_done(writes, "a node's ResourceSlices", || delete(&reporter, driver)).await;
        }
    }
}

async fn delete(reporter: &Reporter, driver: &str) -> Result<(), Status> {
    let fields = FieldSelector::parse(&format!("spec.nodeName={},spec.driver={driver}", reporter.node))?;
    let selected = ListOptions { fields, ..ListOptions::default() };
    let cx = RequestContext::new(Arc::new(User::controller_manager()), Instant::now() + ATTEMPT);
    let (registry, all) = (&reporter.shared.registry, Scope::all(&RESOURCE_SLICE));
    registry.delete_collection(&cx, &all, &selected, &DeleteOptions::default()).await.map(drop)
}
