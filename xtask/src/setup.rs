//! Installs the Debian packages that a fresh machine with Rust is missing.

use std::io::{BufRead, IsTerminal, Write};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use xebec_integration_tests::artifacts::{in_ci, workspace};
use xebec_integration_tests::clients::{self, Clients, KUBECTL, OLD_KUBECTL};
use xebec_integration_tests::command;
use xebec_integration_tests::machine::Need;

/// A package name and its purpose.
type Package = (&'static str, &'static str);

/// Needed to build and run a cluster with workers.
const NODE_PACKAGES: [Package; 8] = [
    ("build-essential", "links Rust binaries and compiles the C code of the cryptography library"),
    ("busybox-static", "provides the image of test client pods"),
    ("ca-certificates", "verifies TLS when fetching crates"),
    ("containerd", "runs containers"),
    ("iproute2", "creates test hosts as network namespaces"),
    ("nftables", "routes Service traffic to pods"),
    ("runc", "starts containers"),
    ("util-linux", "enters namespaces"),
];

/// Needed by tests that any user can run.
const TEST_PACKAGES: [Package; 3] = [
    ("curl", "downloads for install.sh, and sends requests to web servers in pods"),
    ("faketime", "simulates clock jumps"),
    ("openssl", "creates the certificate signing requests submitted with kubectl, and tests the proxy's TLS"),
];

/// Needed by tests that create hosts and disks.
const HOST_PACKAGES: [Package; 7] = [
    ("acl", "sets the access lists that copies of volumes must keep"),
    ("attr", "sets the extended attributes that copies of volumes must keep"),
    ("containernetworking-plugins", "provides CNI plugins for pod networking"),
    ("e2fsprogs", "creates the file systems for power loss tests"),
    ("iptables", "loads the host firewalls that pod traffic must pass"),
    ("restic", "backs up volumes"),
    ("rsync", "moves volumes"),
];

/// Needed by `cargo xtask test --remaining`.
const REMAINING_PACKAGES: [Package; 2] = [
    ("python3-venv", "isolates the Python client from the system's Python"),
    ("systemd", "runs services as in production"),
];

/// Tools that the Kubernetes e2e tests run in their pods.
pub(crate) const E2E_TOOLS: [Package; 4] = [
    ("bind9-dnsutils", "queries the cluster DNS"),
    ("iperf", "measures network throughput"),
    ("netcat-openbsd", "connects to ports"),
    ("stress", "consumes memory"),
];

/// Needed to build earlier releases.
pub(crate) const EARLIER_RELEASE_PACKAGES: [Package; 1] =
    [("protobuf-compiler", "compiles containerd's protobuf API for earlier releases that need protoc")];

/// Needed to build and run the virtual machines of `cargo xtask vm`.
pub(crate) const VM_PACKAGES: [Package; 6] = [
    ("apt-utils", "indexes the packages in the virtual machine's repository"),
    ("busybox-static", "provides the image of the virtual machine's pods"),
    ("e2fsprogs", "creates the virtual machine's file systems"),
    ("mmdebstrap", "installs Debian on the virtual machine's disk"),
    ("qemu-system-x86", "emulates the virtual machine"),
    ("qemu-utils", "creates a disk for each run"),
];

pub(crate) const ETCD: [Package; 1] = [("etcd-server", "is the baseline for the store benchmark")];

pub(crate) const CRUN: [Package; 1] = [("crun", "is an alternative to runc")];

pub(crate) const NGINX: [Package; 1] =
    [("nginx", "is the baseline for the ingress proxy benchmark; Debian also starts it as a service on port 80")];

/// Installs the missing packages that a cluster needs.
pub(crate) fn run(yes: bool) -> Result<()> {
    install(&[NODE_PACKAGES.as_slice(), &TEST_PACKAGES, &HOST_PACKAGES, &REMAINING_PACKAGES].concat(), yes)
}

/// Fails unless the machine meets a need.
pub(crate) fn require(need: Need) -> Result<()> {
    need.missing().map_or(Ok(()), |missing| bail!("this command cannot run here: this machine lacks {missing}"))
}

/// Installs what a node needs, unless none could run anyway. Returns what the machine still lacks to run pods.
pub(crate) fn for_pods(yes: bool) -> Result<Option<&'static str>> {
    if Need::Mounts.is_met() {
        optional(install(&NODE_PACKAGES, yes))?;
    }
    Ok(Need::Pods.missing())
}

/// Installs what it can. Tests that lack the rest are skipped.
pub(crate) fn for_tests(yes: bool, with_remaining: bool) -> Result<()> {
    let mut packages = TEST_PACKAGES.to_vec();
    if Need::Mounts.is_met() {
        packages.extend(NODE_PACKAGES.into_iter().chain(HOST_PACKAGES));
    }
    if with_remaining {
        packages.extend(REMAINING_PACKAGES);
        optional(browser(yes))?;
    }
    optional(install(&packages, yes))?;
    optional(unpack_nginx())?;
    // Unit tests only look for these.
    for client in [KUBECTL, OLD_KUBECTL] {
        optional(clients::ensure(client).map(drop).map_err(anyhow::Error::from))?;
    }
    if let Some(missing) = Need::Pods.missing() {
        ensure!(!in_ci(), "with CI=true no scenario may be skipped, but this machine lacks {missing}");
        eprintln!("Tests that run pods will be skipped, because this machine lacks {missing}.");
    }
    Ok(())
}

/// Turns a failed installation into a warning, except in CI.
fn optional(installed: Result<()>) -> Result<()> {
    match installed {
        Err(error) if !in_ci() => {
            eprintln!("warning: {error:#}");
            Ok(())
        }
        result => result,
    }
}

/// Installs Chromium for the web console's tests, unless the machine has it from another source.
fn browser(yes: bool) -> Result<()> {
    if command::is_installed("chromium") {
        return Ok(());
    }
    install(&[("chromium", "runs the web console's tests")], yes)
}

/// Unpacks the nginx that the ingress proxy is compared with. Installing the package would start a server on port 80.
fn unpack_nginx() -> Result<()> {
    let directory = workspace().join("target/nginx");
    if directory.join("usr/sbin/nginx").exists() || !command::is_installed("apt-get") {
        return Ok(());
    }
    std::fs::create_dir_all(&directory).with_context(|| format!("create {}", directory.display()))?;
    let script = r#"cd "$0" && rm -f nginx_*.deb && apt-get download nginx && dpkg-deb --extract nginx_*.deb ."#;
    let unpack = || command::run("sh", &["-c", script, &directory.display().to_string()]);
    // The package lists may be missing or outdated.
    unpack()
        .or_else(|error| apt(&["update", "--quiet"]).or(Err(error)).and_then(|()| unpack()))
        .context("download nginx")?;
    Ok(())
}

/// Installs the packages for a cluster and for all steps of the release check.
pub(crate) fn for_release_check(yes: bool) -> Result<()> {
    browser(yes)?;
    run(yes)?;
    install(&[E2E_TOOLS.as_slice(), &EARLIER_RELEASE_PACKAGES, &CRUN, &VM_PACKAGES].concat(), yes)
}

/// Builds the clients used by the scenarios from the language registries: kubectl, helm and binaries based on client
/// libraries. In CI, the intermediate kubectl and kube-rs are left to their scenarios.
pub(crate) fn clients() -> Result<()> {
    eprintln!("── building the scenario clients into target/clients");
    let started = Instant::now();
    let clients = Clients::build()?;
    if !in_ci() {
        clients.intermediate_kubectl()?;
    }
    eprintln!("── clients: ok, {:.0} s", started.elapsed().as_secs_f64());
    Ok(())
}

/// Installs the missing packages. Prompts first, unless `yes` is set or this is CI.
pub(crate) fn install(packages: &[Package], yes: bool) -> Result<()> {
    let missing: Vec<_> = packages.iter().filter(|(name, _)| !is_installed(name)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    eprintln!("These Debian packages are missing:");
    missing.iter().for_each(|(name, purpose)| eprintln!("  {name:20} {purpose}"));
    let names: Vec<&str> = missing.iter().map(|(name, _)| *name).collect();
    let manual_command = format!("apt-get install --no-install-recommends {}", names.join(" "));
    ensure!(
        command::is_installed("apt-get"),
        "apt-get was not found; install the equivalents of these packages with your system's package manager"
    );
    if !nix::unistd::geteuid().is_root() {
        bail!("installing needs root: sudo {manual_command}");
    }
    ensure!(yes || in_ci() || confirm()?, "nothing was installed; pass --yes, or run: {manual_command}");
    apt(&["update", "--quiet"])?;
    apt(&[&["install", "--yes", "--quiet", "--no-remove", "--no-install-recommends"], names.as_slice()].concat())
}

fn is_installed(package: &str) -> bool {
    // Docker's package has these programs, and conflicts with Debian's.
    if ["containerd", "runc"].contains(&package) && command::is_installed(package) {
        return true;
    }
    let query = command::run("dpkg-query", &["--show", "--showformat=${db:Status-Status}", package]);
    query.is_ok_and(|status| status == "installed")
}

fn confirm() -> Result<bool> {
    if !std::io::stdin().is_terminal() {
        return Ok(false);
    }
    eprint!("Install them now? [y/N] ");
    std::io::stderr().flush().context("print the prompt")?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).context("read the answer")?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}

fn apt(arguments: &[&str]) -> Result<()> {
    let status = Command::new("apt-get").args(arguments).env("DEBIAN_FRONTEND", "noninteractive").status();
    let status = status.context("start apt-get")?;
    ensure!(status.success(), "`apt-get {}` failed ({status})", arguments.join(" "));
    Ok(())
}
