//! Installs programs from conda-forge, which takes seconds where compiling them takes minutes.

use std::path::Path;

use crate::command;

/// Installs a package, given as `NAME=VERSION`, so that its programs are in `prefix/bin`. Returns false if micromamba
/// or the package is unavailable.
pub fn install(package: &str, prefix: &Path) -> bool {
    if !command::is_installed("micromamba") {
        return false;
    }
    eprintln!("── {package}, from conda-forge");
    let prefix = prefix.display().to_string();
    let created =
        command::run("micromamba", &["create", "--yes", "--prefix", &prefix, "--channel=conda-forge", package]);
    created.inspect_err(|error| eprintln!("{error:#}")).is_ok()
}
