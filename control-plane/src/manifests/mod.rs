//! Manifests in a folder of each master, `manifests` in its data directory: applied when they appear or change, and kept.
//!
//! ```text
//!  folder.rs ──a look each second──▶ keeper.rs ──▶ write.rs ──as system:manifests──▶ registry
//!                                       ▲                                              │
//!                                       └── record.rs: what which file wants ◀─────────┘
//! ```
//!
//! Every master does this for its own folder. Records in the cluster say what each file of each master wants, and an annotation on an
//! object names the one file that has it (`claims.rs`), so nobody deletes or changes what another file wants.

mod claims;
mod folder;
mod incomplete;
mod keeper;
mod name;
mod record;
#[cfg(test)]
mod tests;
mod write;

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xebec_api::Status;
use xebec_api::kinds::{CLUSTER_ROLE_BINDING, NAMESPACE};
use xebec_proto::ticks::every;

use self::folder::FolderListing;
use self::keeper::{FolderState, Keeper};
use self::write::{FIELD_MANAGER, Writer};
use crate::cache::Cache;
use crate::registry::Registry;
use crate::request::User;
use crate::request::user::MANIFESTS;
use crate::runtime::{Author, Recorder, recorder};

pub(crate) use self::keeper::Members;
pub(crate) use self::record::faults;

/// Between two looks at the folder.
const LOOK: Duration = Duration::from_secs(1);
/// After so many equal looks the folder is quiet.
const QUIET: u32 = 3;
/// In a quiet folder, how soon an object that somebody has deleted is missed.
const REVIEW: Duration = Duration::from_secs(5);
/// A folder that does not answer for so long is on a disk that hangs.
const SILENCE: Duration = Duration::from_secs(30);

/// What it takes.
pub(crate) struct Context {
    /// Where manifests are applied.
    pub(crate) registry: Registry,
    /// Where they are.
    pub(crate) folder: PathBuf,
    /// This master's name.
    pub(crate) master: String,
    /// Who else has a folder.
    pub(crate) members: Members,
}

/// Keeps what the folder says, until shutdown.
pub(crate) async fn run(parts: Context, shutdown: CancellationToken) {
    if let Err(error) = prepare(&parts.folder) {
        tracing::warn!(folder = %parts.folder.display(), %error, "the folder for manifests cannot be made");
    }
    let author = Author { user: |_| User::manifests(), field_manager: FIELD_MANAGER };
    let (recorder, telling) = recorder(parts.registry.clone(), author);
    tokio::select! {
        () = shutdown.cancelled() => {}
        () = keep(parts, recorder) => {}
        () = telling => {}
    }
}

/// Only root may look into it: manifests hold Secrets. What is there, or a link that leads nowhere now, stays.
fn prepare(folder: &Path) -> io::Result<()> {
    match std::fs::DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

async fn keep(parts: Context, recorder: Recorder) {
    let Context { registry, folder, master, members } = parts;
    let mut keeper = Keeper {
        writer: Writer::new(registry.clone()),
        recorder,
        members,
        master,
        root: folder.clone(),
        work: BTreeMap::new(),
    };
    let (mut before, mut equal, mut reviewed): (Option<FolderListing>, u32, Option<Instant>) = (None, 0, None);
    let mut trouble = String::new();
    let mut tick = every(LOOK);
    loop {
        tick.tick().await;
        if !is_open(registry.cache()) {
            continue;
        }
        let (look, now) = (look(&folder).await, Instant::now());
        let has_changed = before.as_ref().is_some_and(|before| *before != look);
        equal = if has_changed { 0 } else { equal.saturating_add(1) };
        let is_review = reviewed.is_none_or(|reviewed| now >= reviewed + REVIEW);
        if equal <= QUIET || is_review || keeper.is_due(now) {
            let state = FolderState { look: &look, before: before.as_ref(), is_quiet: equal >= QUIET, now };
            let turned = keeper.turn(&state).await;
            reviewed = if turned.is_ok() { Some(now) } else { reviewed };
            tell(turned, &mut trouble);
        }
        before = Some(look);
    }
}

/// Tells what holds all manifests up, once for as long as it lasts.
fn tell(turned: Result<(), Status>, trouble: &mut String) {
    let before = std::mem::replace(trouble, turned.err().map(|status| status.message).unwrap_or_default());
    if !trouble.is_empty() && *trouble != before {
        tracing::warn!(reason = trouble.as_str(), "manifests wait");
    }
}

/// Whether the cluster has what applying takes. The leader makes it when the cluster is new, or when it is the first of a newer release.
fn is_open(cache: &Cache) -> bool {
    cache.get(&NAMESPACE, None, record::NAMESPACE).is_some()
        && cache.get(&CLUSTER_ROLE_BINDING, None, MANIFESTS).is_some()
}

async fn look(folder: &Path) -> FolderListing {
    let root = folder.to_owned();
    let mut looking = tokio::task::spawn_blocking(move || FolderListing::at(&root));
    let looked = match tokio::time::timeout(SILENCE, &mut looking).await {
        Ok(looked) => looked,
        Err(_) => {
            tracing::warn!(folder = %folder.display(), "the folder with manifests does not answer; what it made stays");
            looking.await
        }
    };
    looked.expect("a look does not panic, and is not cancelled")
}
