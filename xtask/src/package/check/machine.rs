//! A Debian chroot that isolates its commands from the host's files.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use xebec_integration_tests::{command, plans};

use crate::package::host;

/// The script that executes a command inside the chroot.
const ENTER: &str = include_str!("enter.sh");

/// The root directory of a Debian chroot.
pub(super) struct Machine(PathBuf);

impl Machine {
    /// Bootstraps a minimal Debian system with the host's release and package mirror.
    pub(super) fn bootstrap(dir: &Path) -> Result<Machine> {
        let (release, mirror) = (host::codename()?, host::mirror()?);
        std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
        let root = dir.display().to_string();
        // In a separate mount namespace, debootstrap's mounts disappear with it, even if it is killed.
        let debootstrap = ["--mount", "debootstrap", "--variant=minbase", &release, &root, &mirror];
        command::run("unshare", &debootstrap)?;
        let machine = Machine(dir.to_owned());
        machine.run(&["apt-get", "update", "--quiet"])?;
        Ok(machine)
    }

    /// Copies the machine to another directory.
    pub(super) fn copy(&self, dir: &Path) -> Result<Machine> {
        let [from, to] = [self.0.as_path(), dir].map(|path| path.display().to_string());
        command::run("cp", &["--archive", "--reflink=auto", &from, &to])?;
        Ok(Machine(dir.to_owned()))
    }

    /// Returns the host path of a file inside the machine.
    pub(super) fn host_path(&self, path: &str) -> PathBuf {
        self.0.join(path.trim_start_matches('/'))
    }

    /// Copies a host file into the machine.
    pub(super) fn copy_in(&self, file: &Path, path: &str) -> Result<()> {
        std::fs::copy(file, self.host_path(path)).map(drop).with_context(|| format!("copy {}", file.display()))
    }

    /// Installs packages with apt-get.
    pub(super) fn install(&self, packages: &[&str]) -> Result<()> {
        let apt = ["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "--yes", "--quiet"];
        self.run(&[apt.as_slice(), packages].concat()).map(drop)
    }

    /// Runs a command in the chroot to completion, in the host's network namespace.
    pub(super) fn run(&self, command_line: &[&str]) -> Result<String> {
        command::run("unshare", &self.unshare_arguments(command_line))
    }

    /// Returns the `unshare` arguments that run a command in the chroot. The plan's directory is mounted at the same
    /// path inside, so that the host can read what the command writes there.
    pub(super) fn unshare_arguments(&self, command_line: &[&str]) -> Vec<String> {
        let [root, data] = [&self.0, &plans::package().directory()].map(|path| path.display().to_string());
        let enter = ["--mount", "sh", "-c", ENTER, "enter", &root, &data];
        enter.into_iter().chain(command_line.iter().copied()).map(str::to_owned).collect()
    }
}

/// Removes a directory of machines. A missing directory is not an error.
pub(super) fn remove(dir: &Path) -> Result<()> {
    match std::fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("remove {}", dir.display()))
        }
        _ => Ok(()),
    }
}
