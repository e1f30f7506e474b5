//! Caches the table cells of objects, so that scrolling and typing do not decode a collection again.
//!
//! A task drops the entries that no Window reads, and ends with the last one: an unused cache holds nothing.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use xebec_kinds::{Kind, table};

use super::health;
use crate::registry::Stored;

/// Longer than the time between two refreshes of a Window.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);
const SEPARATOR: &str = "\t";

pub(super) struct Summary {
    kind: &'static Kind,
    revision: u64,
    cells: Box<str>,
    /// In Unix seconds.
    pub(super) computed_at: i64,
    pub(super) is_healthy: bool,
}

impl Summary {
    fn new(kind: &'static Kind, stored: &Stored, now: Timestamp) -> Summary {
        let row = table::row(kind, (&stored.object, stored.revision), table::IncludeObject::Object, now);
        let text = |cell: &Value| match cell {
            Value::Null => String::new(),
            Value::String(text) => text.replace(SEPARATOR, " "),
            other => other.to_string(),
        };
        let cells: Vec<String> = row["cells"].as_array().into_iter().flatten().map(text).collect();
        Summary {
            kind,
            revision: stored.revision,
            cells: cells.join(SEPARATOR).into(),
            computed_at: now.as_second(),
            is_healthy: health::is_healthy(kind, &row["object"]),
        }
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = &str> {
        self.cells.split(SEPARATOR)
    }
}

struct Entry {
    summary: Arc<Summary>,
    was_read: bool,
}

/// By UID.
#[derive(Clone, Default)]
pub(in crate::rest) struct Summaries(Arc<Mutex<HashMap<String, Entry>>>);

impl Summaries {
    pub(super) fn get(&self, kind: &'static Kind, stored: &Stored, now: Timestamp) -> Arc<Summary> {
        let uid = &stored.object.meta().uid;
        // A changed CRD has an equal kind with other columns, so the address is compared.
        if let Some(entry) = self.entries().get_mut(uid)
            && entry.summary.revision == stored.revision
            && std::ptr::eq(entry.summary.kind, kind)
        {
            entry.was_read = true;
            return entry.summary.clone();
        }
        let summary = Arc::new(Summary::new(kind, stored, now));
        if !uid.is_empty() {
            let mut entries = self.entries();
            if entries.is_empty() {
                tokio::spawn(self.clone().sweep());
            }
            entries.insert(uid.clone(), Entry { summary: summary.clone(), was_read: true });
        }
        summary
    }

    async fn sweep(self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            let mut entries = self.entries();
            entries.retain(|_, entry| std::mem::take(&mut entry.was_read));
            entries.shrink_to_fit();
            if entries.is_empty() {
                return;
            }
        }
    }

    fn entries(&self) -> MutexGuard<'_, HashMap<String, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Fixture, kind};

    #[tokio::test(start_paused = true)]
    async fn summaries_are_reused_until_they_change_and_freed_when_unread() {
        let stored = Fixture::new().await.config_map("a", "x").await.unwrap();
        let summaries = Summaries::default();
        let get = |stored: &Stored| summaries.get(kind("configmaps"), stored, Timestamp::UNIX_EPOCH);
        let first = get(&stored);
        assert!(Arc::ptr_eq(&first, &get(&stored)));
        assert!(!Arc::ptr_eq(&first, &get(&Stored { revision: stored.revision + 1, ..stored })));
        tokio::time::sleep(SWEEP_INTERVAL * 3).await;
        assert_eq!(summaries.entries().capacity(), 0);
        assert_eq!(Arc::strong_count(&summaries.0), 1, "the sweeping task still runs");
    }
}
