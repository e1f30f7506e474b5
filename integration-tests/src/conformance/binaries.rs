//! Builds the conformance test binary, its runner, and the binaries that the test pods run, into
//! `target/conformance/bin/`. The first build is slow; later ones take a few seconds.
//!
//! Sources and pinned versions are shared with the Go clients in `integration-tests/clients/go/`, which have mostly the
//! same dependencies. Binaries that no quick test needs are pinned in `integration-tests/programs/test-images/`.

use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::artifacts::workspace;
use crate::binaries::peers;
use crate::clients::go;

const TESTS: &str = "k8s.io/kubernetes/test/e2e";
const PACKAGES: [&str; 5] = [
    "./effective-uid",
    "./kubectl",
    "github.com/onsi/ginkgo/v2/ginkgo",
    "k8s.io/kubernetes/test/images/agnhost",
    "k8s.io/sample-apiserver",
];
/// Packages that no quick test needs.
const FULL_SUITE_PACKAGES: [&str; 4] = [
    "./socket-relay",
    "k8s.io/kubernetes/test/images/regression-issue-74839",
    "k8s.io/kubernetes/test/images/resource-consumer",
    "k8s.io/kubernetes/test/images/resource-consumer/consume-cpu",
];
const FULL_SUITE_MODULE: &str = "integration-tests/programs/test-images";

/// The locations of the built binaries.
#[derive(Clone, Debug)]
pub struct TestBinaries {
    bin: PathBuf,
    /// The etcd binary in which the tests' extension API server stores its objects. `None` if only the binaries for the
    /// quick tests were built.
    pub(super) etcd: Option<PathBuf>,
}

impl TestBinaries {
    /// Builds all binaries.
    pub fn build() -> Result<TestBinaries> {
        let binaries = TestBinaries::build_for_quick_tests()?;
        go::compile(
            &go::compiler()?,
            &workspace().join(FULL_SUITE_MODULE),
            go::RELEASE,
            &binaries.bin,
            &FULL_SUITE_PACKAGES,
        )?;
        Ok(TestBinaries { etcd: Some(peers::etcd()?), ..binaries })
    }

    /// Builds the binaries that the quick tests of each area need.
    pub fn build_for_quick_tests() -> Result<TestBinaries> {
        let bin = super::run::dir().join("bin");
        std::fs::create_dir_all(&bin).with_context(|| format!("create {}", bin.display()))?;
        let (go, module) = (go::compiler()?, go::module());
        go::compile(&go, &module, go::RELEASE, &bin, &PACKAGES)?;
        go::compile_tests(&go, &module, go::RELEASE, &bin.join("e2e.test"), TESTS)?;
        Ok(TestBinaries { bin, etcd: None })
    }

    /// Returns the path of a binary, such as `e2e.test`, `ginkgo`, `kubectl` or `agnhost`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.bin.join(name)
    }
}
