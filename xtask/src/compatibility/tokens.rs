//! Checks that kube-apiserver gives the answers to ID tokens that the tests expect of Xebec.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::binaries::peers;
use xebec_integration_tests::conda;
use xebec_integration_tests::console::{ConsoleTools, REQUIREMENT};

pub(crate) fn run() -> Result<()> {
    let tools = ConsoleTools::find()?.with_context(|| format!("this needs {REQUIREMENT}"))?;
    let kubernetes = peers::control_plane()?;
    let prefix = workspace().join("target/peers/etcd-3.4");
    let etcd = prefix.join("bin/etcd");
    ensure!(etcd.exists() || conda::install("etcd=3.4", &prefix), "cannot install etcd from conda-forge");
    let env = [("KUBERNETES_BIN", kubernetes.display().to_string()), ("ETCD", etcd.display().to_string())];
    let unused = Path::new("/dev/null");
    tools.test("sign-in", unused, unused, &env)
}
