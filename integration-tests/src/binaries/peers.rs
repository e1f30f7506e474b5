//! Builds the upstream components that Xebec is compared with, from their published modules at pinned versions:
//! kube-apiserver, etcd, kube-scheduler, kube-proxy and CoreDNS.
//!
//! Sources and pinned versions are in `integration-tests/peers/`; the binaries are written to `target/peers/`. The
//! first build is slow, because Kubernetes is large; later ones take a few seconds. CI does not need them.

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::artifacts::workspace;
use crate::clients::go;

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
