//! Locates the kubectl and helm that tests run. `xebec_integration_tests::clients` installs them.

use std::path::{Path, PathBuf};

use crate::machine::Need;
use crate::skip;

/// A client that conda-forge has packaged, and that may also be compiled at a neighbouring version.
#[derive(Clone, Copy, Debug)]
pub struct ClientProgram {
    program: &'static str,
    package: &'static str,
    /// The file that `cargo xtask setup` compiles.
    compiled: Option<&'static str>,
}

pub const KUBECTL: ClientProgram =
    ClientProgram { program: "kubectl", package: "kubernetes-client=1.34", compiled: Some("kubectl") };
/// A kubectl that uses SPDY instead of WebSockets.
pub const OLD_KUBECTL: ClientProgram =
    ClientProgram { program: "kubectl", package: "kubernetes-client=1.29", compiled: Some("kubectl-1.28") };
pub const HELM_3: ClientProgram =
    ClientProgram { program: "helm", package: "kubernetes-helm=3.19", compiled: Some("helm") };
pub const HELM_4: ClientProgram = ClientProgram { program: "helm", package: "kubernetes-helm=4.2", compiled: None };

impl ClientProgram {
    /// Returns the compiled program if there is one, or else the packaged one.
    pub fn find(&self) -> Option<PathBuf> {
        let compiled = self.compiled.map(|name| directory().join("bin").join(name));
        compiled.into_iter().chain([self.prefix().join("bin").join(self.program)]).find(|path| path.is_file())
    }

    /// Like [`ClientProgram::find`], and reports the current test as skipped if there is none.
    pub fn find_or_skip(&self) -> Option<PathBuf> {
        let found = self.find();
        if found.is_none() {
            skip::because(&self.missing());
        }
        found
    }

    /// Returns the package as `NAME=VERSION`.
    pub fn package(&self) -> &'static str {
        self.package
    }

    /// Returns the directory that the package is installed in.
    pub fn prefix(&self) -> PathBuf {
        directory().join("packages").join(self.package.replace('=', "-"))
    }

    /// Returns the reason for a skip, with the remedy.
    pub fn missing(&self) -> String {
        let package = self.package;
        let alternative = if self.compiled.is_some() { " (or run `cargo xtask setup`, which compiles it)" } else { "" };
        if Need::Program("micromamba").is_met() {
            format!("{package}, which `cargo xtask test` tries to install{alternative}")
        } else {
            format!("micromamba to install {package}{alternative}")
        }
    }
}

fn directory() -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.ancestors().nth(2).unwrap_or(manifest).join("target/clients")
}
