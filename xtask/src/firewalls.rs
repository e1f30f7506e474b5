//! `cargo xtask firewalls`: runs the network tests with the nft, iptables, ufw and firewalld of Debian 11, 12 and 13.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::command;
use xebec_integration_tests::machine::Need;

use crate::package::host;
use crate::{cargo, setup};

const IPTABLES: [&str; 4] = ["iptables", "iptables-save", "iptables-restore", "ip6tables"];
/// Each release, and whether its nft can load the agent's rules. Otherwise the agent uses the host's.
const RELEASES: [(&str, bool); 3] = [("bullseye", false), ("bookworm", true), ("trixie", true)];
const TESTS: [&str; 6] = ["test-crate", "xebec-node-network", "--test", "network", "--", "--include-ignored"];

pub(crate) fn run(yes: bool) -> Result<()> {
    setup::require(Need::Mounts)?;
    setup::run(yes)?;
    setup::install(&[("mmdebstrap", "installs the firewalls of each Debian release in a directory")], yes)?;
    for (codename, has_usable_nft) in RELEASES {
        let root = install(codename)?;
        let wrappers = root.join("wrappers");
        std::fs::create_dir_all(&wrappers)?;
        for name in IPTABLES {
            wrap(&root, &format!("xtables-nft-multi {name}"), &wrappers.join(name))?;
        }
        if has_usable_nft {
            wrap(&root, "nft", &wrappers.join("nft"))?;
        }
        let path = format!("{}:{}", wrappers.display(), std::env::var("PATH").context("read PATH")?);
        let tests: Vec<&str> = TESTS.into_iter().chain((!has_usable_nft).then_some("firewalls::")).collect();
        cargo::step_with_env(codename, &tests, &[("PATH", &path), ("XEBEC_TEST_DEBIAN", &root.to_string_lossy())])?;
    }
    Ok(())
}

/// Returns the root directory of a system with this release's firewalls.
fn install(codename: &str) -> Result<PathBuf> {
    let root = workspace().join("target/firewalls").join(codename);
    if root.exists() {
        return Ok(root);
    }
    let partial = root.with_extension("partial");
    command::run("rm", &["-rf", "--one-file-system", &partial.to_string_lossy()])?;
    std::fs::create_dir_all(&partial)?;
    let mut mmdebstrap = std::process::Command::new("mmdebstrap");
    mmdebstrap.args([
        "--mode=root",
        "--variant=apt",
        "--include=nftables,iptables,ufw,firewalld,dbus,procps",
        codename,
    ]);
    let status = mmdebstrap.arg(&partial).arg(format!("deb {} {codename} main", host::mirror()?)).status()?;
    ensure!(status.success(), "mmdebstrap failed for {codename} ({status})");
    std::fs::rename(&partial, &root)?;
    Ok(root)
}

/// Writes a script that runs a command of `root` with its own libraries. A chroot would hide the agent's files from it.
fn wrap(root: &Path, command: &str, file: &Path) -> Result<()> {
    let libraries = format!("lib/{}-linux-gnu", std::env::consts::ARCH);
    let script = format!(
        r#"#!/bin/sh
root='{}'
export XTABLES_LIBDIR="$root/usr/{libraries}/xtables"
exec "$root/{libraries}"/ld-linux-* --library-path "$root/{libraries}:$root/usr/{libraries}" "$root"/usr/sbin/{command} "$@"
"#,
        root.display()
    );
    std::fs::write(file, script)?;
    Ok(std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o755))?)
}
