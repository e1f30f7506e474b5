//! Saves, lists, deletes and prunes the snapshots that the masters store themselves.

use std::num::NonZeroU32;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use serde_json::{Value, json};
use tokio::time::timeout;
use xebec_proto::v1::{
    DeleteSnapshotRequest, ListSnapshotsRequest, PlaceFailure, PruneSnapshotsRequest, SaveSnapshotRequest,
    StoredSnapshot, StoredSnapshots,
};

use super::size;
use crate::args::{Connection, StatusArguments};
use crate::client::Session;
use crate::commands::tally::Tally;
use crate::commands::wants_document;
use crate::print::{self, Table};

/// Timeout for saving to one location. An upload may be slow, and the masters give up sooner than this.
const SAVE_TIMEOUT: Duration = Duration::from_secs(2 * 60 * 60);

/// Has the responding master take a snapshot.
pub(super) async fn save(connection: &Connection) -> Result<()> {
    let session = Session::open(connection).await?;
    let mut saved_copies = session.cluster().save_snapshot(SaveSnapshotRequest {}).await?.into_inner();
    while let Some(saved) =
        timeout(SAVE_TIMEOUT, saved_copies.message()).await.context("wait for the master to save the snapshot")??
    {
        let StoredSnapshot { name, place, bytes, revision, .. } = saved;
        let text = format!("{name} saved to {place}: revision {revision}, {}", size(bytes));
        print::line(&print::escape(&text))?;
    }
    Ok(())
}

pub(super) async fn list(connection: &Connection, arguments: &StatusArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let found = session.cluster().list_snapshots(session.request(ListSnapshotsRequest {})).await?.into_inner();
    if wants_document(arguments.output) {
        print::out(&print::document(&document(&found), arguments.output)?)?;
    } else {
        print::out(&table(&found.snapshots))?;
    }
    report_failures(found.failures)
}

pub(super) async fn delete(connection: &Connection, name: String) -> Result<()> {
    let session = Session::open(connection).await?;
    let deleted = session.cluster().delete_snapshot(session.request(DeleteSnapshotRequest { name })).await?;
    confirm(deleted.into_inner())
}

/// Deletes the snapshots that exceed the retention count or age.
pub(super) async fn prune(connection: &Connection, retention: Option<NonZeroU32>) -> Result<()> {
    let session = Session::open(connection).await?;
    let message = PruneSnapshotsRequest { retention: retention.map_or(0, NonZeroU32::get) };
    let deleted = session.cluster().prune_snapshots(session.request(message)).await?.into_inner();
    if deleted.snapshots.is_empty() && deleted.failures.is_empty() {
        return print::line("no snapshots exceed the retention limits");
    }
    confirm(deleted)
}

fn confirm(deleted: StoredSnapshots) -> Result<()> {
    for StoredSnapshot { name, place, .. } in &deleted.snapshots {
        print::line(&print::escape(&format!("{name} deleted from {place}")))?;
    }
    report_failures(deleted.failures)
}

/// Reports the locations that could not be accessed, and fails if there are any.
fn report_failures(failures: Vec<PlaceFailure>) -> Result<()> {
    let mut tally = Tally::default();
    for PlaceFailure { place, reason } in failures {
        tally.count(Err(anyhow!("{place}: {reason}")))?;
    }
    tally.finish()
}

fn table(snapshots: &[StoredSnapshot]) -> String {
    let mut table = Table::new(&["NAME", "TAKEN", "REVISION", "SIZE", "PLACE"]);
    for StoredSnapshot { name, place, bytes, revision, taken } in snapshots {
        table.push(vec![name.clone(), taken.clone(), revision.to_string(), size(*bytes), place.clone()]);
    }
    table.render_with_header()
}

fn document(found: &StoredSnapshots) -> Value {
    let snapshot = |entry: &StoredSnapshot| json!({ "name": entry.name, "taken": entry.taken, "revision": entry.revision, "bytes": entry.bytes, "place": entry.place });
    let failure = |entry: &PlaceFailure| json!({ "place": entry.place, "reason": entry.reason });
    json!({
        "snapshots": found.snapshots.iter().map(snapshot).collect::<Vec<_>>(),
        "failures": found.failures.iter().map(failure).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn snapshots_are_listed_with_their_locations() {
        let snapshot = |place: &str| StoredSnapshot {
            name: "20300131T120000Z-41-m1.snap".to_owned(),
            place: place.to_owned(),
            bytes: 30_000_000,
            revision: 41,
            taken: "2030-01-31T12:00:00Z".to_owned(),
        };
        expect![[r#"
            NAME                          TAKEN                  REVISION   SIZE     PLACE
            20300131T120000Z-41-m1.snap   2030-01-31T12:00:00Z   41         28 MiB   m1
            20300131T120000Z-41-m1.snap   2030-01-31T12:00:00Z   41         28 MiB   s3://backups/c
        "#]]
        .assert_eq(&table(&[snapshot("m1"), snapshot("s3://backups/c")]));
    }
}
