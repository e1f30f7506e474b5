//! Builds the upstream components that Xebec is compared with, from their published modules at pinned versions:
//! kube-apiserver, etcd, kube-scheduler, kube-proxy and CoreDNS.
//!
//! Sources and pinned versions are in `integration-tests/peers/`; the binaries are written to `target/peers/`. The
//! first build is slow, because Kubernetes is large; later ones take a few seconds. CI does not need them.
//!
//! KWOK is pinned in `integration-tests/programs/kwok/`, and a whole Kubernetes control plane comes from conda-forge.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use crate::artifacts::workspace;
use crate::clients::go;
use crate::{command, conda};

/// The release of conda-forge's `kubernetes-server` package.
const PACKAGED_KUBERNETES: &str = "1.34.3";

/// The paths of the upstream binaries.
#[derive(Clone, Debug)]
pub struct Peers {
    pub apiserver: PathBuf,
    /// The etcd version that this Kubernetes release is tested with.
    pub etcd: PathBuf,
}

impl Peers {
    /// Builds kube-apiserver and etcd.
    pub fn build() -> Result<Peers> {
        let bin = build(&["./kube-apiserver", "./etcd"])?;
        Ok(Peers { apiserver: bin.join("kube-apiserver"), etcd: bin.join("etcd") })
    }
}

/// Builds only etcd.
pub fn etcd() -> Result<PathBuf> {
    Ok(build(&["./etcd"])?.join("etcd"))
}

/// Builds only kube-scheduler.
pub fn scheduler() -> Result<PathBuf> {
    Ok(build(&["./kube-scheduler"])?.join("kube-scheduler"))
}

/// Builds only kube-proxy.
pub fn proxy() -> Result<PathBuf> {
    Ok(build(&["./kube-proxy"])?.join("kube-proxy"))
}

/// Builds CoreDNS with the dependency versions of its own module.
pub fn coredns() -> Result<PathBuf> {
    let bin = bin()?;
    go::install(&go::compiler()?, "github.com/coredns/coredns@v1.14.7", &bin)?;
    Ok(bin.join("coredns"))
}

/// Installs kube-apiserver, kube-controller-manager and kube-scheduler from conda-forge, and returns their directory.
pub fn control_plane() -> Result<PathBuf> {
    let prefix = workspace().join(format!("target/peers/kubernetes-{PACKAGED_KUBERNETES}"));
    let package = format!("kubernetes-server={PACKAGED_KUBERNETES}");
    let bin = prefix.join("bin");
    let is_installed = bin.join("kube-apiserver").exists() || conda::install(&package, &prefix);
    ensure!(is_installed, "cannot install {package} from conda-forge, which needs micromamba");
    Ok(bin)
}

/// The paths of KWOK and of the client-go load that is built with it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Kwok {
    pub binary: PathBuf,
    /// The directory of KWOK's sources, which include its stages.
    pub module: PathBuf,
    pub load: PathBuf,
}

impl Kwok {
    /// Builds both programs.
    pub fn build() -> Result<Kwok> {
        let pins = workspace().join("integration-tests/programs/kwok");
        let bin = bin()?;
        let go = go::compiler()?;
        go::compile(&go, &pins, go::RELEASE, &bin, &["sigs.k8s.io/kwok/cmd/kwok", "./load"])?;
        let list = ["-C", &pins.display().to_string(), "list", "-m", "-f={{.Dir}}", "sigs.k8s.io/kwok"];
        let module = command::run(&go.display().to_string(), &list)?;
        Ok(Kwok { binary: bin.join("kwok"), module: module.trim().into(), load: bin.join("load") })
    }
}

/// Builds the packages and returns the output directory.
fn build(packages: &[&str]) -> Result<PathBuf> {
    let (module, bin) = (workspace().join("integration-tests/peers"), bin()?);
    go::compile(&go::compiler()?, &module, go::RELEASE, &bin, packages)?;
    Ok(bin)
}

fn bin() -> Result<PathBuf> {
    let bin = workspace().join("target/peers/bin");
    std::fs::create_dir_all(&bin).with_context(|| format!("create {}", bin.display()))?;
    Ok(bin)
}
