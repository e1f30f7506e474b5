//! Import leases, which protect content from garbage collection until its image has a name.
//!
//! The lease of a failed or cancelled import is retained, so that downloaded content is not fetched again. When the
//! disk fills up, such leases are deleted before any complete image.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use containerd_client::services::v1::{DeleteRequest, ListRequest};

use super::client::{CALL_TIMEOUT, Containerd, TRANSFER_TIMEOUT, call, ignore_not_found, namespaced};
use super::runtime::RuntimeError;

/// Name prefix of import leases.
const PREFIX: &str = "import-";

/// The leases of the imports in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Imports(Arc<Mutex<BTreeSet<String>>>);

/// Marks an import as in progress until dropped.
pub(super) struct Import {
    /// Name of the import's lease.
    pub(super) lease: String,
    imports: Imports,
}

impl Imports {
    /// Registers an import and picks the name of its lease, which the caller then creates.
    pub(super) fn start(&self) -> Import {
        let lease = format!("{PREFIX}{}", uuid::Uuid::new_v4().simple());
        self.in_progress().insert(lease.clone());
        Import { lease, imports: self.clone() }
    }

    /// Returns the import leases among `leases` that belong to no import in progress.
    fn abandoned(&self, leases: impl IntoIterator<Item = String>) -> Vec<String> {
        let in_progress = self.in_progress();
        leases.into_iter().filter(|lease| lease.starts_with(PREFIX) && !in_progress.contains(lease)).collect()
    }

    fn in_progress(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Import {
    fn drop(&mut self) {
        self.imports.in_progress().remove(&self.lease);
    }
}

impl Containerd {
    /// Deletes the leases of abandoned imports, including those of earlier agent processes.
    pub(super) async fn delete_abandoned_imports(&self) -> Result<(), RuntimeError> {
        let request = namespaced(ListRequest { filters: Vec::new() });
        let leases = call("list", "leases", CALL_TIMEOUT, self.leases().list(request)).await?.leases;
        let mut abandoned = self.imports.abandoned(leases.into_iter().map(|lease| lease.id));
        while let Some(id) = abandoned.pop() {
            // Wait for garbage collection only once, with the last deletion.
            let request = namespaced(DeleteRequest { id: id.clone(), sync: abandoned.is_empty() });
            ignore_not_found(call("delete lease", &id, TRANSFER_TIMEOUT, self.leases().delete(request)).await)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn import_in_progress_is_not_abandoned() {
        let imports = Imports::default();
        let (first, second) = (imports.start(), imports.start());
        let leases = [first.lease.clone(), second.lease.clone(), "third-party".to_owned()];
        assert_eq!(imports.abandoned(leases.clone()), [""; 0]);
        drop(first);
        assert_eq!(imports.abandoned(leases.clone()), leases[..1]);
        drop(second);
        assert_eq!(imports.abandoned(leases.clone()), leases[..2]);
    }
}
