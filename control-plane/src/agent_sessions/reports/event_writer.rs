//! Writes events sequentially. Events are best effort: one that cannot be written promptly is dropped.

use tokio::sync::mpsc;
use xebec_apiserver::registry::{Target, WriteOptions};
use xebec_model::Status;
use xebec_proto::v1::NodeEvent;

use super::event::{EventContext, EventWrite, RecentEvents};
use super::{FIELD_MANAGER, Reporter, kind};

pub(super) async fn run(reporter: Reporter, mut events: mpsc::Receiver<NodeEvent>) {
    let mut recent = RecentEvents::default();
    while let Some(event) = events.recv().await {
        reporter.shared.pod_writes.wait().await;
        let now = reporter.now();
        let unique = uuid::Uuid::new_v4().as_u64_pair().0;
        let context = EventContext { node: &reporter.node, now: &now, unique };
        let Some(write) = recent.record(&event, &context) else { continue };
        let name = match &write {
            EventWrite::Create { name, .. } | EventWrite::Count { name, .. } => name.clone(),
        };
        if let Err(status) = Box::pin(apply(&reporter, write)).await {
            tracing::debug!(%status, name, "failed to write event");
            recent.forget(&name);
        }
    }
}

async fn apply(reporter: &Reporter, write: EventWrite) -> Result<(), Status> {
    let target = |namespace: &str, name: &str| Target::new(kind("Event"), Some(namespace), name);
    match write {
        EventWrite::Create { namespace, name, object } => {
            let (registry, options) = (&reporter.shared.registry, WriteOptions::by(FIELD_MANAGER));
            registry.create(&reporter.context(), &target(&namespace, &name), object, &options).await.map(drop)
        }
        EventWrite::Count { namespace, name, patch } => reporter.patch(&target(&namespace, &name), patch).await,
    }
}
