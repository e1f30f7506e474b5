//! Determines which kubeconfig files to read.

use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};

use super::KubeconfigError;

/// The admin kubeconfig that an installed master writes; readable by root.
pub(crate) const ADMIN_KUBECONFIG_PATH: &str = "/etc/xebec/admin.kubeconfig";

/// Returns the kubeconfig files in order of precedence.
pub(crate) fn locate(flag: Option<&Path>) -> Result<Vec<PathBuf>, KubeconfigError> {
    if let Some(path) = flag {
        return Ok(vec![path.to_owned()]);
    }
    let named = paths_from_env();
    if !named.is_empty() {
        return Ok(existing(&named).unwrap_or(named)); // If none exists, reading the first reports the error.
    }
    let default_paths = default_paths();
    let found = first_readable(&default_paths, |path| File::open(path).is_ok());
    let looked_for = || default_paths.iter().map(|path| path.display().to_string()).collect();
    found.map(|path| vec![path]).ok_or_else(|| KubeconfigError::NotFound { looked_for: looked_for() })
}

/// Returns the first readable file, or else the first that exists. On a master, users who cannot read the admin
/// kubeconfig have their own.
fn first_readable(default_paths: &[PathBuf], can_read: impl Fn(&Path) -> bool) -> Option<PathBuf> {
    let existing_files = || default_paths.iter().filter(|path| path.is_file());
    existing_files().find(|path| can_read(path)).or(existing_files().next()).cloned()
}

/// Like `locate`, for writing: falls back to `~/.kube/config` if no file exists.
pub(super) fn locate_or_new(flag: Option<&Path>) -> Result<Vec<PathBuf>, KubeconfigError> {
    locate(flag).or_else(|not_found| home_kubeconfig().map(|path| vec![path]).ok_or(not_found))
}

fn paths_from_env() -> Vec<PathBuf> {
    named(&std::env::var_os("KUBECONFIG").unwrap_or_default())
}

/// Splits `KUBECONFIG` and removes duplicates, which arise when shells append to the variable at every start.
fn named(variable: &OsStr) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in std::env::split_paths(variable).filter(|path| !path.as_os_str().is_empty()) {
        if !files.contains(&path) {
            files.push(path);
        }
    }
    files
}

fn existing(named: &[PathBuf]) -> Option<Vec<PathBuf>> {
    let existing: Vec<_> = named.iter().filter(|path| path.exists()).cloned().collect();
    (!existing.is_empty()).then_some(existing)
}

fn default_paths() -> Vec<PathBuf> {
    std::iter::once(PathBuf::from(ADMIN_KUBECONFIG_PATH)).chain(home_kubeconfig()).collect()
}

/// Returns `~/.kube/config`.
fn home_kubeconfig() -> Option<PathBuf> {
    std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".kube/config"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_paths_are_removed() {
        assert_eq!(named(OsStr::new(":/a:/b:/a::/b")), [Path::new("/a"), Path::new("/b")]);
        assert!(named(OsStr::new("")).is_empty());
    }

    #[test]
    fn unreadable_admin_kubeconfig_falls_back_to_the_home_file() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let default_paths = ["admin", "own"].map(|name| dir.path().join(name));
        let found = |readable: &str| first_readable(&default_paths, |path| path.ends_with(readable));
        assert_eq!(found("own"), None, "no file exists");
        std::fs::write(&default_paths[0], "").unwrap();
        assert_eq!(
            found("own").as_ref(),
            Some(&default_paths[0]),
            "an unreadable file is returned, so that its error is reported"
        );
        std::fs::write(&default_paths[1], "").unwrap();
        assert_eq!(
            (found("admin").as_ref(), found("own").as_ref()),
            (Some(&default_paths[0]), Some(&default_paths[1]))
        );
    }
}
