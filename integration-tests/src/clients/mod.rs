//! Third-party clients, packaged or built from source at pinned versions: three releases of kubectl, helm, and one
//! test client each for client-go, kube-rs and the Python client.
//!
//! The sources and pins are in `integration-tests/clients/`, and build output goes to `target/clients/`. [`ensure()`]
//! compiles nothing, and serves every test that does not depend on an exact version.

pub(crate) mod go;
mod identity;
mod kube_rs;
mod packaged;
mod python;
mod requests;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
pub use identity::ClientIdentity;
pub use packaged::ensure;
pub use python::ensure_python;
pub use requests::Requests;
pub use xebec_test_support::clients::{ClientProgram, HELM_3, HELM_4, KUBECTL, OLD_KUBECTL};

use crate::artifacts::{in_ci, workspace};
pub use crate::compat::deprecated_clients_aliases::*;
use crate::wait;

/// The built clients.
#[derive(Clone, Debug)]
pub struct Clients {
    dir: PathBuf,
}

/// The clients are built once per process.
static BUILT: Mutex<Option<Clients>> = Mutex::new(None);
/// How often a build step is checked for completion.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Clients {
    /// Builds all clients except [`Clients::intermediate_kubectl`] and, in CI, [`Clients::kube_rs`]. Up-to-date clients
    /// are not rebuilt.
    pub fn build() -> Result<Clients> {
        let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
        if built.is_none() {
            *built = Some(Clients::build_now()?);
        }
        built.clone().context("built just now")
    }

    /// Returns the newest kubectl. Builds only if it is missing, because another test process may be running the clients.
    pub fn kubectl() -> Result<PathBuf> {
        let installed = Clients { dir: dir() }.binary("kubectl");
        if installed.exists() { Ok(installed) } else { Ok(Clients::build()?.binary("kubectl")) }
    }

    fn build_now() -> Result<Clients> {
        let dir = dir();
        let bin = dir.join("bin");
        std::fs::create_dir_all(&bin).with_context(|| format!("create {}", dir.display()))?;
        python::build(&sources(), &dir).context("the Python client")?;
        go::build(&bin).context("the Go clients")?;
        go::build_older_kubectl(go::KUBECTL_1_28, &bin).context("the oldest kubectl")?;
        let clients = Clients { dir };
        if !in_ci() {
            clients.kube_rs()?;
        }
        Ok(clients)
    }

    /// Builds the kube-rs client and returns its path.
    pub fn kube_rs(&self) -> Result<PathBuf> {
        kube_rs::build(&sources(), &self.dir).context("the Rust client")?;
        Ok(self.binary("kube-rs"))
    }

    /// Builds a kubectl between the oldest and the newest release and returns its name.
    pub fn intermediate_kubectl(&self) -> Result<&'static str> {
        let (name, _) = go::KUBECTL_1_31;
        go::build_older_kubectl(go::KUBECTL_1_31, &self.dir.join("bin")).with_context(|| name.to_owned())?;
        Ok(name)
    }

    /// Returns the path of a client: `kubectl`, `kubectl-1.28`, `kubectl-1.31`, `helm`, `informer` or `kube-rs`.
    pub fn binary(&self, name: &str) -> PathBuf {
        self.dir.join("bin").join(name)
    }

    /// Returns the path of the Python scenario script.
    pub fn python_scenario(&self) -> PathBuf {
        workspace().join("integration-tests/clients/python/scenario.py")
    }

    /// Returns the interpreter that has the Python client installed.
    pub fn python(&self) -> PathBuf {
        self.dir.join("python/bin/python")
    }
}

fn sources() -> PathBuf {
    workspace().join("integration-tests/clients")
}

/// Returns the build output directory.
fn dir() -> PathBuf {
    workspace().join("target/clients")
}

/// Runs a build step, with its output on standard error. The step is killed if the run is interrupted.
fn run_build_step(command: &mut Command) -> Result<()> {
    let line = format!("{command:?}");
    let mut child = command.stdin(Stdio::null()).spawn().with_context(|| format!("start {line}"))?;
    let status = loop {
        if let Some(status) = child.try_wait().with_context(|| format!("wait for {line}"))? {
            break status;
        }
        if wait::is_interrupted() {
            child.kill().and_then(|()| child.wait()).with_context(|| format!("kill {line}"))?;
            bail!("interrupted: {line}");
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    ensure!(status.success(), "{line} failed ({status})");
    Ok(())
}

/// Creates a Python virtual environment with the pinned packages, unless it is up to date.
pub fn ensure_venv(dir: &Path, pins: &Path) -> Result<()> {
    let wanted = std::fs::read_to_string(pins).with_context(|| format!("read {}", pins.display()))?;
    let stamp = dir.join("installed.txt");
    if std::fs::read_to_string(&stamp).is_ok_and(|installed| installed == wanted) {
        return Ok(());
    }
    run_build_step(Command::new("python3").args(["-m", "venv", "--clear"]).arg(dir))
        .context("the package python3-venv")?;
    let pip = dir.join("bin/pip");
    run_build_step(
        Command::new(pip).args(["install", "--quiet", "--disable-pip-version-check", "--requirement"]).arg(pins),
    )?;
    std::fs::write(&stamp, wanted).with_context(|| format!("write {}", stamp.display()))
}
