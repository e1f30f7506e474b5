//! Installation paths, and atomic file operations below a root directory.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Holds settings, tokens and the user's own configuration files.
pub(crate) const CONFIG_DIR: &str = "/etc/xebec";
/// Where `xebec install` copies the binary.
pub(crate) const INSTALLED_BINARY: &str = "/usr/local/bin/xebec";
/// Where a package installs and upgrades the binary.
pub(crate) const PACKAGED_BINARY: &str = "/usr/bin/xebec";

/// The root directory of this machine, or of another machine's file system.
#[derive(Clone, Debug)]
pub(crate) struct InstallRoot(PathBuf);

impl InstallRoot {
    /// Defaults to `/`.
    pub(crate) fn new(root_flag: Option<&Path>) -> InstallRoot {
        InstallRoot(root_flag.unwrap_or(Path::new("/")).to_owned())
    }

    /// Resolves an absolute path of the target machine below this root.
    pub(crate) fn at(&self, path: &str) -> PathBuf {
        self.0.join(path.trim_start_matches('/'))
    }

    /// Whether `path` exists, even as a dangling symlink.
    pub(crate) fn has(&self, path: &str) -> bool {
        self.at(path).symlink_metadata().is_ok()
    }

    /// Returns root's default kubeconfig path, or `None` if root has no home directory.
    pub(crate) fn default_kubeconfig(&self) -> Option<String> {
        let users = fs::read_to_string(self.at("/etc/passwd")).ok()?;
        let users = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
        let home = users.filter(|user| user.get(2) == Some(&"0")).find_map(|user| user.get(5).copied())?;
        self.at(home).is_dir().then(|| format!("{}/.kube/config", home.trim_end_matches('/')))
    }

    /// Replaces a file atomically: a running binary is unaffected, and readers never see a partial file.
    pub(crate) fn write(&self, path: &str, text: &str, mode: u32) -> Result<()> {
        self.replace(path, |new| {
            let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(new)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()
        })
    }

    /// Like `write`, with the content of another file.
    pub(crate) fn copy(&self, from: &Path, path: &str, mode: u32) -> Result<()> {
        self.replace(path, |new| {
            fs::copy(from, new)?;
            fs::set_permissions(new, fs::Permissions::from_mode(mode))?;
            fs::File::open(new)?.sync_all()
        })
    }

    /// Like `write`, for a symlink. `to` is a path as seen on the target machine.
    pub(crate) fn link(&self, path: &str, to: &str) -> Result<()> {
        self.replace(path, |new| symlink(to, new))
    }

    fn replace(&self, path: &str, make: impl FnOnce(&Path) -> std::io::Result<()>) -> Result<()> {
        let path = self.at(path);
        let new = path.with_added_extension("new");
        let replaced = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| {
            // Left over from an interrupted installation.
            if new.symlink_metadata().is_ok() {
                fs::remove_file(&new)?;
            }
            make(&new)?;
            fs::rename(&new, &path)
        });
        if replaced.is_err() {
            fs::remove_file(&new).unwrap_or_default(); // The partial file may contain a secret.
        }
        replaced.with_context(|| format!("write {}", path.display()))
    }
}

/// Removes a file; a missing file is not an error.
pub(crate) fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(error).with_context(|| format!("remove {}", path.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "/etc/xebec/agent.token";

    #[test]
    fn files_are_replaced_with_the_requested_mode() {
        let directory = tempfile::tempdir().unwrap();
        let root = InstallRoot::new(Some(directory.path()));
        let mode = |path: &str| root.at(path).metadata().unwrap().permissions().mode() & 0o777;
        fs::write(directory.path().join("other"), "x").unwrap();
        for text in ["one", "two"] {
            root.write(TOKEN, text, 0o600).unwrap();
            root.link("/run/token", TOKEN).unwrap();
            root.copy(&root.at(TOKEN), INSTALLED_BINARY, 0o755).unwrap();
            assert_eq!(fs::read_to_string(root.at(INSTALLED_BINARY)).unwrap(), text);
        }
        assert_eq!((mode(TOKEN), mode(INSTALLED_BINARY)), (0o600, 0o755));
        assert_eq!(fs::read_link(root.at("/run/token")).unwrap(), Path::new(TOKEN));
        assert_eq!(fs::read_dir(root.at("/etc/xebec")).unwrap().count(), 1, "no temporary file is left");
    }

    #[test]
    fn default_kubeconfig_is_in_the_home_of_root() {
        let directory = tempfile::tempdir().unwrap();
        let root = InstallRoot::new(Some(directory.path()));
        assert_eq!(root.default_kubeconfig(), None, "there is no /etc/passwd");
        let users = "daemon:x:1:1:daemon:/usr/sbin:/bin/sh\nroot:x:0:0:root:/var/roothome:/bin/sh\n";
        root.write("/etc/passwd", users, 0o644).unwrap();
        assert_eq!(root.default_kubeconfig(), None, "the home directory does not exist");
        fs::create_dir_all(root.at("/var/roothome")).unwrap();
        assert_eq!(root.default_kubeconfig().as_deref(), Some("/var/roothome/.kube/config"));
    }

    #[test]
    fn full_disk_leaves_the_old_file_intact() {
        let directory = tempfile::tempdir().unwrap();
        let root = InstallRoot::new(Some(directory.path()));
        root.write(TOKEN, "old", 0o600).unwrap();
        let partial_write = |new: &Path| fs::write(new, "ne").and(Err(ErrorKind::StorageFull.into()));
        assert!(root.replace(TOKEN, partial_write).is_err());
        assert_eq!(fs::read_to_string(root.at(TOKEN)).unwrap(), "old");
        assert_eq!(fs::read_dir(root.at("/etc/xebec")).unwrap().count(), 1, "no temporary file is left");
    }
}
