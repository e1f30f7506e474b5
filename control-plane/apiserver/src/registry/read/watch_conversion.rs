//! Converts the events of a watch, in batches, for kinds with a conversion webhook.

use std::sync::Arc;

use futures::{Stream, StreamExt};
use tokio::time::Instant;
use xebec_kinds::Kind;
use xebec_model::Status;

use super::watch::WatchEvent;
use crate::cache::Stored;
use crate::registry::versions::VersionConverter;

/// Maximum number of already available watch events that are converted in one batch.
const MAX_EVENT_BATCH: usize = 128;

/// How long a watch waits for the conversion webhook.
const WATCH_CONVERSION_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// Converts the objects of a watch to the version of `kind`. The watch ends with an error if conversion fails.
pub(super) fn convert_watch(
    converter: Arc<VersionConverter>,
    kind: &'static Kind,
    events: impl Stream<Item = WatchEvent> + Send + 'static,
) -> impl Stream<Item = WatchEvent> + Send + 'static {
    let chunks = Box::pin(events.ready_chunks(MAX_EVENT_BATCH));
    let batches = futures::stream::unfold((Some(chunks), converter), move |(chunks, converter)| async move {
        let mut chunks = chunks?;
        let events = chunks.next().await?;
        Some(match converted(&converter, kind, events).await {
            Ok(events) => (events, (Some(chunks), converter)),
            Err(status) => (vec![WatchEvent::Error(status)], (None, converter)),
        })
    });
    batches.flat_map(futures::stream::iter)
}

async fn converted(
    converter: &VersionConverter,
    kind: &'static Kind,
    mut events: Vec<WatchEvent>,
) -> Result<Vec<WatchEvent>, Status> {
    let objects: Vec<&mut Stored> = events.iter_mut().filter_map(object_of).collect();
    let stored = objects.iter().map(|stored| (**stored).clone()).collect();
    let objects_in_version = converter.all_in_version(kind, stored, Instant::now() + WATCH_CONVERSION_TIMEOUT).await?;
    objects.into_iter().zip(objects_in_version).for_each(|(slot, objects_in_version)| *slot = objects_in_version);
    Ok(events)
}

fn object_of(event: &mut WatchEvent) -> Option<&mut Stored> {
    match event {
        WatchEvent::Added(stored) | WatchEvent::Modified(stored) | WatchEvent::Deleted(stored) => Some(stored),
        WatchEvent::Bookmark { .. } | WatchEvent::Error(_) => None,
    }
}
