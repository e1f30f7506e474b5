//! Copies a volume to another node with rsync. The master joins the connections of the two sides.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use cap_std::fs::MetadataExt;
use xebec_proto::v1::VolumeTaskReport;
use xebec_proto::v1::volume_task::Transmit;

use super::survey::{Survey, flush, mark_time};
use super::tool::{Access, Tool};
use super::{Tunnel, Workspace, blocking};

/// Ends when the other side closes the connection.
const RELAY: &str = "--rsh=sh -c 'exec 4<&0; cat <&4 >&3 & exec cat <&3'";
/// The other node chooses the options and paths, so the receiver is confined to the staging directory.
const DAEMON_CONFIG: &str = "log file = /dev/null\nreverse lookup = no\n[volume]\npath = data\nuse chroot = yes\n\
    read only = no\nwrite only = yes\nuid = 0\ngid = 0\nnumeric ids = yes\nmunge symlinks = no\n";
/// Files changed or vanished while they were read.
const INCOMPLETE: [i32; 2] = [23, 24];

pub(crate) async fn transmit(
    workspace: &Workspace,
    data: PathBuf,
    pass: Transmit,
    tunnel: Tunnel,
) -> io::Result<VolumeTaskReport> {
    let mut tool = Tool::new("rsync");
    tool.command.args(["rsync", RELAY, "--blocking-io", "--archive", "--hard-links", "--acls", "--sparse"]);
    // Twice, to include the attributes in which `rsync --fake-super` keeps owners.
    tool.command.args(["--xattrs", "--xattrs"]);
    tool.command.args(["--numeric-ids", "--modify-window=-1", "--info=progress2"]);
    let mut report = VolumeTaskReport::default();
    if let Some(since) = pass.verify_since {
        let list = workspace.create("tmp")?.join("changed");
        tool.command.args(["--checksum", "--ignore-missing-args", "--from0", "--files-from=../tmp/changed"]);
        let data = data.clone();
        report = blocking(move || list_changes(&data, since, pass.is_final, &list)).await?;
    } else {
        tool.command.arg("--delete");
    }
    if !pass.is_final {
        tool.tolerated = &INCOMPLETE;
    }
    tool.command.args(["data/", "node::volume"]);
    let is_complete = tool.run(workspace, Access::Read(data), tunnel).await?;
    Ok(VolumeTaskReport { needs_second_pass: !is_complete, ..report })
}

fn list_changes(data: &Path, since: i64, is_final: bool, list: &Path) -> io::Result<VolumeTaskReport> {
    let quiet_before = if is_final { since } else { mark_time(data)? };
    let mut names = BufWriter::new(File::create(list)?);
    let survey = Survey::visiting(data, &mut |file| {
        if file.metadata.ctime() < since {
            return Ok(());
        }
        // rsync takes a line that starts with `#` or `;` for a comment.
        names.write_all(&[b"./", file.path.as_os_str().as_bytes(), b"\0"].concat())
    })?;
    names.flush()?;
    Ok(VolumeTaskReport { quiet_before, digest: survey.digest().into(), ..VolumeTaskReport::default() })
}

pub(crate) async fn receive(workspace: &Workspace, tunnel: Tunnel) -> io::Result<()> {
    std::fs::write(workspace.create("tmp")?.join("rsyncd.conf"), DAEMON_CONFIG)?;
    let mut tool = Tool::new("rsync");
    tool.command.args(["sh", "-c", "exec rsync --server --daemon --config=../tmp/rsyncd.conf . <&3 >&3"]);
    tool.tolerated = &INCOMPLETE;
    let staged = workspace.staged();
    tool.run(workspace, Access::Write(staged.clone()), tunnel).await?;
    blocking(move || flush(&staged)).await
}
