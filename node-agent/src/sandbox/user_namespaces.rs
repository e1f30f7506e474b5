//! Creates pods' user namespaces, and the namespaces that they own.
//!
//! Only a single-threaded process can create a user namespace, so this runs `unshare`, which every distribution has.
//! That process exits as soon as its namespaces are pinned.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};

use nix::sched::{CloneFlags, setns};
use rustix::thread::{Uid, set_thread_res_uid};
use xebec_node_plan::sandbox::user_range::{IDS_PER_POD, UserRange};

use super::pin_namespace;

/// Held from searching for a free UID range until it is recorded as taken.
static ALLOCATION_LOCK: Mutex<()> = Mutex::new(());

/// Returns the pod's UID range, or the default range, which is never pinned, if it has none. `directory` holds the
/// pod's namespaces.
pub(super) fn allocated_range(directory: &Path) -> UserRange {
    ranges(directory).first().copied().unwrap_or_default()
}

/// Returns all ranges that are recorded by files in a directory.
pub(super) fn ranges(directory: &Path) -> Vec<UserRange> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| UserRange::from_file_name(entry.file_name().to_str()?)).collect()
}

/// Allocates a UID range that no other pod has. It is recorded in a file name next to the pod's other namespaces, so
/// that it survives agent restarts. `directory` is `<pods>/<uid>/ns`.
pub(super) fn allocate_range(directory: &Path) -> io::Result<UserRange> {
    let _guard = ALLOCATION_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
    let (subdirectory, pods) = (directory.file_name().unwrap_or_default(), directory.ancestors().nth(2));
    let pods = std::fs::read_dir(pods.unwrap_or(directory))?.flatten();
    let taken: BTreeSet<UserRange> = pods.flat_map(|pod| ranges(&pod.path().join(subdirectory))).collect();
    let range = UserRange::free(&taken)
        .ok_or_else(|| io::Error::other("all user namespace ID ranges are in use by other pods"))?;
    File::create(directory.join(range.file_name()))?;
    Ok(range)
}

/// Creates a user namespace for `range` and the namespaces that it owns, pins the user namespace at `pin`, and moves
/// this thread into the others.
pub(super) fn enter(range: UserRange, pin: &Path, kinds: &[(&'static str, CloneFlags)]) -> io::Result<()> {
    let holder = NamespaceHolder::start(kinds)?;
    for map in ["uid_map", "gid_map"] {
        std::fs::write(holder.file(map), format!("0 {} {IDS_PER_POD}\n", range.root()))?;
    }
    pin_namespace(Path::new(&holder.file("ns/user")), pin)?;
    for (name, kind) in kinds {
        setns(File::open(holder.file(&format!("ns/{name}")))?, *kind)?;
    }
    Ok(())
}

/// Runs `act` as the user namespace's root, the only user that can set its IPC sysctls.
pub(super) fn as_root<T>(range: UserRange, act: impl FnOnce() -> T) -> io::Result<T> {
    become_user(range.root())?;
    let done = act();
    become_user(0)?;
    Ok(done)
}

/// Changes the effective UID of this thread only.
fn become_user(id: u32) -> io::Result<()> {
    let unchanged = None::<Uid>;
    Ok(set_thread_res_uid(unchanged, Uid::from_raw(id), unchanged)?)
}

/// A process that holds the new namespaces. It echoes its input, and exits when that is closed.
struct NamespaceHolder(Child);

impl NamespaceHolder {
    fn start(kinds: &[(&'static str, CloneFlags)]) -> io::Result<NamespaceHolder> {
        let options = kinds.iter().map(|(name, _)| format!("--{name}"));
        let mut command = Command::new("unshare");
        command.arg("--user").args(options).arg("cat");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let failed =
            |error: io::Error| io::Error::new(error.kind(), format!("cannot run unshare (from util-linux): {error}"));
        let mut holder = NamespaceHolder(command.spawn().map_err(failed)?);
        // An echo proves that the namespaces exist.
        if holder.echoes() { Ok(holder) } else { Err(failed(io::Error::other(holder.stderr_text()))) }
    }

    fn echoes(&mut self) -> bool {
        let (Some(input), Some(output)) = (&mut self.0.stdin, &mut self.0.stdout) else { return false };
        input.write_all(b"\n").and_then(|()| output.read_exact(&mut [0])).is_ok()
    }

    /// Returns the process's stderr.
    fn stderr_text(&mut self) -> String {
        let mut text = String::new();
        match self.0.stderr.take().map(|mut errors| errors.read_to_string(&mut text)) {
            Some(Ok(1..)) => text.trim().to_owned(),
            _ => "the process exited".to_owned(),
        }
    }

    fn file(&self, name: &str) -> String {
        format!("/proc/{}/{name}", self.0.id())
    }
}

impl Drop for NamespaceHolder {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        if let Err(error) = self.0.wait() {
            tracing::warn!(%error, "failed to wait for the unshare process");
        }
    }
}

#[cfg(test)]
mod tests {
    use nix::mount::{MsFlags, mount};
    use nix::sched::unshare;
    use xebec_node_plan::sandbox::sysctls::Sysctl;
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::super::{PodNamespaces, pin, unpin};
    use super::*;
    use crate::linux::system::has_user_namespaces;

    #[test]
    fn existing_pods_never_share_a_uid_range() {
        if skip::unless(Need::Mounts) {
            return;
        }
        if !has_user_namespaces() {
            skip::because("user namespaces");
            return;
        }
        let pods = tempfile::tempdir().unwrap();
        let dirs = ["a", "b", "c"].map(|uid| pods.path().join(uid).join("ns"));
        let work = move || {
            unshare(CloneFlags::CLONE_NEWNS).unwrap();
            mount(None::<&str>, "/", None::<&str>, MsFlags::MS_PRIVATE | MsFlags::MS_REC, None::<&str>).unwrap();
            let namespaces = PodNamespaces { network: true, ipc: true, users: true };
            // Only the user namespace's root can set this.
            let sysctl = Sysctl { path: "kernel/shm_rmid_forced".into(), value: "1".into(), asked: true };
            let [a, b, c] = dirs;
            for dir in [&a, &b, &a] {
                pin(dir, namespaces, "web", std::slice::from_ref(&sysctl)).unwrap();
                assert!(namespaces.are_pinned(dir));
            }
            let (range_a, range_b) = (allocated_range(&a), allocated_range(&b));
            assert!(range_a != range_b && range_a != UserRange::default());
            unpin(&a).unwrap();
            assert!(!namespaces.are_pinned(&a) && allocated_range(&a) == UserRange::default());
            pin(&c, namespaces, "web", &[]).unwrap();
            assert_eq!(
                (allocated_range(&c), allocated_range(&b)),
                (range_a, range_b),
                "a freed range is allocated again"
            );
            [b, c].iter().for_each(|dir| unpin(dir).unwrap());
        };
        std::thread::spawn(work).join().unwrap();
    }
}
