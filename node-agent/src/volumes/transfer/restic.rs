//! Runs restic. Its `rclone` backend speaks the REST protocol over the standard streams of a program, which here only
//! relays them to the master.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use cap_std::fs::{MetadataExt, OpenOptions};
use rustix::fs::{AtFlags, FallocateFlags, Timespec, Timestamps, UTIME_OMIT, fallocate, utimensat};
use xebec_node_host::subprocess::{self, SubprocessError};
use xebec_proto::v1::volume_task::Maintenance;

use super::survey::{RegularFile, Survey, flush};
use super::tool::{Access, Tool, not_installed};
use super::{Tunnel, Workspace, blocking};

/// Ends when restic closes the connection.
const RELAY: &str = "rclone.args=-c 'cat <&3 2>/dev/null & exec cat >&3'";
/// The first versions with compressed repositories, with `restore --sparse`, and with `repair`.
const OLDEST: [u32; 2] = [0, 14];
const SPARSE: [u32; 2] = [0, 15];
const REPAIR: [u32; 2] = [0, 16];
const SOME_FILES_UNREAD: i32 = 3;
const VERSION_TIMEOUT: Duration = Duration::from_secs(30);
static HOLE: [u8; 64 << 10] = [0; _];

pub(crate) struct Restic<'a> {
    workspace: &'a Workspace,
    tool: Tool,
    version: [u32; 2],
}

impl<'a> Restic<'a> {
    pub(crate) async fn new(workspace: &'a Workspace, password: &str) -> io::Result<Restic<'a>> {
        let mut tool = Tool::new("restic");
        tool.command.args(["restic", "--repo=rclone:xebec", "-o", "rclone.program=sh", "-o", RELAY]);
        tool.command.env("RESTIC_PASSWORD", password).env("RESTIC_PROGRESS_FPS", "1");
        tool.command.env("RESTIC_CACHE_DIR", workspace.create("cache")?);
        Ok(Restic { workspace, tool, version: version().await? })
    }

    pub(crate) async fn maintain(mut self, what: Maintenance, tunnel: Tunnel) -> io::Result<()> {
        self.tool.command.args(match what {
            Maintenance::Init => ["init", "--repository-version=2"],
            Maintenance::Check => ["check", "--quiet"],
            Maintenance::Repair if self.version < REPAIR => ["rebuild-index", "--quiet"],
            Maintenance::Repair => ["repair", "index"],
            Maintenance::Prune => ["prune", "--max-unused=10%"],
        });
        self.tool.run(self.workspace, Access::None, tunnel).await.map(drop)
    }

    /// Returns whether all files were read. Only in a first pass may some vanish.
    pub(crate) async fn back_up(
        mut self,
        data: &Path,
        parent: &str,
        is_final: bool,
        tunnel: Tunnel,
    ) -> io::Result<bool> {
        let parent = if parent.is_empty() { "--force".to_owned() } else { format!("--parent={parent}") };
        self.tool.command.args(["backup", "--host=xebec", &parent, "data"]);
        if !is_final {
            self.tool.tolerated = &[SOME_FILES_UNREAD];
        }
        self.tool.run(self.workspace, Access::Read(data.to_owned()), tunnel).await
    }

    pub(crate) async fn restore(mut self, snapshot: &str, tunnel: Tunnel) -> io::Result<Survey> {
        let keeps_holes = self.version >= SPARSE;
        self.tool
            .command
            .args(["restore", "--target=."])
            .args(keeps_holes.then_some("--sparse"))
            .args(["--", snapshot]);
        let staged = self.workspace.staged();
        self.tool.run(self.workspace, Access::Write(staged.clone()), tunnel).await?;
        blocking(move || {
            let survey = Survey::visiting(&staged, &mut |file| if keeps_holes { Ok(()) } else { dig_holes(&file) })?;
            flush(&staged).map(|()| survey)
        })
        .await
    }
}

async fn version() -> io::Result<[u32; 2]> {
    let mut command = subprocess::command("restic");
    command.arg("version");
    let output = match subprocess::run(command, &[], VERSION_TIMEOUT).await {
        Err(SubprocessError::Start(error)) if error.kind() == io::ErrorKind::NotFound => {
            return Err(not_installed("restic"));
        }
        finished => finished.map_err(io::Error::other)?.output,
    };
    let text = String::from_utf8_lossy(&output);
    let mut numbers = text.split([' ', '.']).skip(1).map_while(|number| number.parse().ok());
    let version = numbers.next().zip(numbers.next()).map(<[u32; 2]>::from).filter(|version| *version >= OLDEST);
    version.ok_or_else(|| io::Error::other(format!("install restic 0.14 or later; found {:?}", text.trim())))
}

/// Makes the next pass read the files that were written since `time`, by advancing their change time. A write that was
/// under way, or went to a mapped page, may have changed them since restic noted that time. Blocking.
pub(crate) fn invalidate_since(data: &Path, time: i64) -> io::Result<Survey> {
    Survey::visiting(data, &mut |file| {
        if file.metadata.mtime().min(file.metadata.ctime()) >= time {
            let last_access = Timespec { tv_sec: file.metadata.atime(), tv_nsec: file.metadata.atime_nsec() };
            let times = Timestamps { last_access, last_modification: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT } };
            // It fails for a file that is gone, or that can only grow. restic notices both.
            utimensat(file.parent, file.name, &times, AtFlags::SYMLINK_NOFOLLOW).ok();
        }
        Ok(())
    })
}

/// Skips files with capabilities, which a write would remove.
fn dig_holes(found: &RegularFile<'_>) -> io::Result<()> {
    let step = HOLE.len() as u64;
    if found.metadata.size() < step {
        return Ok(());
    }
    let file = found.parent.open_with(found.name, OpenOptions::new().read(true).write(true))?.into_std();
    if xattr::FileExt::get_xattr(&file, "security.capability").is_ok_and(|value| value.is_some()) {
        return Ok(());
    }
    let mut block = HOLE.to_vec();
    for offset in (0..found.metadata.size() / step).map(|index| index * step) {
        file.read_exact_at(&mut block, offset)?;
        // A file system without holes keeps the zeros.
        if block == HOLE
            && fallocate(&file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, offset, step).is_err()
        {
            break;
        }
    }
    file.set_modified(found.metadata.modified()?.into_std())
}
