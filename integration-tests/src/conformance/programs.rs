//! The programs: the tests with what runs them, and what their pods run. Sources and pins are those of the clients, in
//! `integration-tests/clients/go/`, which have most of what is compiled in common with them; what is built goes to `target/conformance/bin/`.
//! The first build takes long, later ones a few seconds. What no quick test needs is pinned in `integration-tests/programs/test-images/`.

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::artifacts::workspace;
use crate::clients::go;
use crate::peers;

const TESTS: &str = "k8s.io/kubernetes/test/e2e";
const PROGRAMS: [&str; 5] = [
    "./effective-uid",
    "./kubectl",
    "github.com/onsi/ginkgo/v2/ginkgo",
    "k8s.io/kubernetes/test/images/agnhost",
    "k8s.io/sample-apiserver",
];
/// Those that no quick test needs.
const FURTHER: [&str; 4] = [
    "./socket-relay",
    "k8s.io/kubernetes/test/images/regression-issue-74839",
    "k8s.io/kubernetes/test/images/resource-consumer",
    "k8s.io/kubernetes/test/images/resource-consumer/consume-cpu",
];
const PINS: &str = "integration-tests/programs/test-images";

/// Where they are.
#[derive(Clone, Debug)]
pub struct Programs {
    bin: PathBuf,
    /// The etcd that an extension server of the tests keeps its objects in. It is there if all programs are, and not for quick tests alone.
    pub(super) etcd: Option<PathBuf>,
}

impl Programs {
    /// Builds all of them.
    pub fn build() -> Result<Programs> {
        let programs = Programs::build_for_quick_tests()?;
        go::compile(&go::compiler()?, &workspace().join(PINS), go::RELEASE, &programs.bin, &FURTHER)?;
        Ok(Programs { etcd: Some(peers::etcd()?), ..programs })
    }

    /// Builds what the quick tests of each area need.
    pub fn build_for_quick_tests() -> Result<Programs> {
        let bin = super::run::folder().join("bin");
        std::fs::create_dir_all(&bin).with_context(|| format!("make {}", bin.display()))?;
        let (go, module) = (go::compiler()?, go::module());
        go::compile(&go, &module, go::RELEASE, &bin, &PROGRAMS)?;
        go::compile_tests(&go, &module, go::RELEASE, &bin.join("e2e.test"), TESTS)?;
        Ok(Programs { bin, etcd: None })
    }

    /// One by its name: `e2e.test`, `ginkgo`, `kubectl`, `agnhost`, …
    pub fn path(&self, name: &str) -> PathBuf {
        self.bin.join(name)
    }
}
