//! Host properties used to create test machines: its Debian release, its mirror, and the package for its architecture.

use std::path::PathBuf;

use anyhow::{Context, Result};
use xebec_integration_tests::artifacts::{host_target, workspace};
use xebec_integration_tests::command;

use super::platform::Platform;
use super::{Options, VERSION, debian};

/// Builds the Debian package as `cargo xtask package --this-architecture` does.
pub(crate) fn package(yes: bool) -> Result<PathBuf> {
    super::run(&Options { target: None, this_architecture: true, check: false, yes })?;
    Ok(workspace().join("target/package").join(debian::name(VERSION, Platform::from_target(&host_target()?)?)))
}

/// Returns the host's Debian codename, such as `bookworm`.
pub(super) fn codename() -> Result<String> {
    Ok(command::run("sh", &["-c", ". /etc/os-release && echo $VERSION_CODENAME"])?.trim().to_owned())
}

/// Returns the URL of the Debian mirror that apt uses on the host.
pub(crate) fn mirror() -> Result<String> {
    let release = codename()?;
    let index_targets = command::run("apt-get", &["indextargets", "--format", "$(CODENAME) $(COMPONENT) $(REPO_URI)"])?;
    find_mirror(&index_targets, &release).map(str::to_owned).with_context(|| format!("apt has no source for {release}"))
}

/// Finds the URL of a release's main component in the output of `apt-get indextargets`.
fn find_mirror<'a>(index_targets: &'a str, release: &str) -> Option<&'a str> {
    index_targets.lines().find_map(|line| line.strip_prefix(release)?.strip_prefix(" main "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_is_the_main_component_of_the_host_release() {
        let index_targets = "bookworm-updates main http://deb.example/debian/\n\
            bookworm contrib http://deb.example/debian/\n\
            bookworm main http://deb.example/debian/\n";
        assert_eq!(find_mirror(index_targets, "bookworm"), Some("http://deb.example/debian/"));
        assert_eq!(find_mirror(index_targets, "trixie"), None);
    }
}
