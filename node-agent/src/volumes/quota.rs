//! Limits the size of a volume with a project quota, on ext4 and XFS.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use rustix::fs::statvfs;
use xebec_node_host::subprocess;

use super::has_entries;

const TIMEOUT: Duration = Duration::from_secs(10);
/// Above the IDs that administrators and the kubelet assign.
const FIRST_PROJECT: u64 = 1 << 30;
/// A prime, because XFS puts the allocation group into the high bits of an inode number.
const PROJECTS: u64 = 1_000_000_007;

/// Sets the limit, unless it is in force. The kernel shows a limit as the size of the file system.
pub(crate) async fn enforce(directory: &Path, limit_bytes: u64) -> io::Result<()> {
    let disk = statvfs(directory)?;
    let blocks = limit_bytes.div_ceil(disk.f_frsize.max(1));
    if disk.f_blocks == blocks {
        return Ok(());
    }
    set_limit(directory, blocks.saturating_mul(disk.f_frsize)).await?;
    if statvfs(directory)?.f_blocks > blocks {
        return Err(io::Error::other("the file system is not mounted with prjquota"));
    }
    Ok(())
}

/// With the limit 0, the directory's files are only counted.
pub(crate) async fn set_limit(directory: &Path, limit_bytes: u64) -> io::Result<()> {
    let directory = &directory.canonicalize()?;
    let found = directory.metadata()?;
    let project = (FIRST_PROJECT + found.ino() % PROJECTS).to_string();
    // Existing files would not be counted, and could no longer be linked within the volume.
    if !has_entries(directory)? {
        run("chattr", &["+P", "-p", &project], directory).await?;
    } else if run("lsattr", &["-pd"], directory).await?.split_whitespace().next() != Some(&project) {
        return Err(io::Error::other("the file system had no project quotas when the volume was created"));
    }
    let is_same_disk = |path: &&Path| path.metadata().is_ok_and(|other| other.dev() == found.dev());
    let mount_point = directory.ancestors().take_while(is_same_disk).last().unwrap_or(directory);
    let kibibytes = limit_bytes.div_ceil(1024).to_string();
    run("setquota", &["-P", &project, "0", &kibibytes, "0", "0"], mount_point).await.map(drop)
}

async fn run(program: &str, arguments: &[&str], path: &Path) -> io::Result<String> {
    let mut command = subprocess::command(program);
    command.args(arguments).arg(path);
    let finished = subprocess::run(command, &[], TIMEOUT).await;
    let finished = finished.map_err(|error| io::Error::other(format!("{program}: {error}")))?;
    if !finished.status.success() {
        return Err(io::Error::other(finished.stderr_text().replace('\n', " ")));
    }
    Ok(String::from_utf8_lossy(&finished.output).into_owned())
}
