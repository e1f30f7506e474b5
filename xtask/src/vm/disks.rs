//! The disks of the virtual machine: a cached base image of Debian, an overlay on it for one run, and the files under test.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::command;
use xebec_integration_tests::images::{self, Image};

use super::EARLIER_RELEASE;
use crate::checksum::sha256;

/// The full image name for the README's `--image=busybox`.
const BUSYBOX: &str = "docker.io/library/busybox:latest";

/// The files that QEMU is started with.
pub(super) struct Disks {
    pub(super) kernel: PathBuf,
    pub(super) root: PathBuf,
    pub(super) payload: PathBuf,
}

impl Disks {
    /// Creates the disks in `directory`, replacing those of an earlier run.
    pub(super) fn create(
        directory: &Path,
        codename: &str,
        mirror: &str,
        package: &Path,
        earlier: &Path,
    ) -> Result<Disks> {
        let base = base_image(directory, codename, mirror)?;
        let root = directory.join("root.qcow2");
        let [from, to] = [&base, &root].map(|path| path.display().to_string());
        command::run("qemu-img", &["create", "-f", "qcow2", "-F", "raw", "-b", &from, &to])?;
        let busybox = Image { name: BUSYBOX.to_owned(), ..images::busybox()? }.save(directory)?;
        let script = script("payload.sh");
        command::run("bash", &[script.as_path(), directory, package, Path::new(EARLIER_RELEASE), earlier, &busybox])?;
        Ok(Disks { kernel: directory.join("vmlinuz"), root, payload: directory.join("payload.raw") })
    }

    /// Removes all but the base image.
    pub(super) fn remove(self) -> Result<()> {
        let remove = |path: &PathBuf| std::fs::remove_file(path).with_context(|| format!("remove {}", path.display()));
        [self.root, self.payload].iter().try_for_each(remove)
    }
}

/// Fails if the mirror has no packages of this release, or this machine cannot verify them.
pub(super) fn check_mirror(codename: &str, mirror: &str) -> Result<()> {
    let source = format!("deb {mirror} {codename} main");
    command::run("mmdebstrap", &["--simulate", "--variant=apt", codename, "/dev/null", &source]).map(drop)
}

/// Returns the cached base image, rebuilding it if its script has changed.
fn base_image(directory: &Path, codename: &str, mirror: &str) -> Result<PathBuf> {
    let (script, disk, stamp) = (script("image.sh"), directory.join("disk.raw"), directory.join("disk.sha256"));
    let checksum = sha256(&std::fs::read(&script).with_context(|| format!("read {}", script.display()))?);
    if !disk.exists() || std::fs::read_to_string(&stamp).unwrap_or_default() != checksum {
        // Use a mount namespace, so that no mounts are left behind if the script is killed.
        let unshare = ["--mount", "bash"].map(OsStr::new);
        let arguments = [script.as_os_str(), OsStr::new(codename), OsStr::new(mirror), directory.as_os_str()];
        command::run("unshare", &[unshare.as_slice(), arguments.as_slice()].concat())?;
        std::fs::write(&stamp, checksum).with_context(|| format!("write {}", stamp.display()))?;
    }
    Ok(disk)
}

fn script(name: &str) -> PathBuf {
    workspace().join("integration-tests/vm").join(name)
}
