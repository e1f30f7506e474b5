//! Runs the web console's npm scripts and browser tests.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::artifacts::workspace;
use crate::skip::Missing;
use crate::{command, conda};

/// What is missing if [`ConsoleTools::find`] finds nothing.
pub const REQUIREMENT: &str = "Node.js 20.19 or newer with npm, or micromamba";
const MIN_NODE_VERSION: [u32; 2] = [20, 19];

/// Node.js with the packages of `cli/console`.
pub struct ConsoleTools {
    /// The value of `PATH`.
    path: String,
}

impl ConsoleTools {
    /// Uses the system's Node.js or else conda-forge's, and installs the locked packages if they have changed.
    pub fn find() -> Result<Option<ConsoleTools>> {
        let mut path = std::env::var("PATH").unwrap_or_default();
        if !has_node() {
            let prefix = workspace().join("target/node");
            if !prefix.join("bin/npm").exists() && !conda::install("nodejs=24", &prefix) {
                return Ok(None);
            }
            path = format!("{}/bin:{path}", prefix.display());
        }
        let tools = ConsoleTools { path };
        let modified = |file: &str| directory().join(file).metadata().and_then(|found| found.modified()).ok();
        if modified("node_modules/.package-lock.json") < modified("package-lock.json") {
            tools.npm(&["ci", "--loglevel=error"], &[])?;
        }
        Ok(Some(tools))
    }

    /// Like [`ConsoleTools::find`], for browser tests. Fails with [`Missing`] if the machine cannot run them.
    pub fn with_browser() -> Result<ConsoleTools> {
        ensure!(command::is_installed("chromium") || std::env::var_os("CHROMIUM").is_some(), Missing::new("chromium"));
        Ok(ConsoleTools::find()?.ok_or_else(|| Missing::new(REQUIREMENT))?)
    }

    /// Runs a script of `package.json`.
    pub fn run(&self, script: &str) -> Result<()> {
        self.npm(&["run", "--silent", script], &[])
    }

    /// Runs a project of `playwright.config.ts` against the cluster of `kubeconfig`.
    pub fn test(&self, project: &str, xebec: &Path, kubeconfig: &Path, env: &[(&str, String)]) -> Result<()> {
        let mut env = env.to_vec();
        for (name, path) in [("XEBEC", xebec), ("KUBECONFIG", kubeconfig)] {
            env.push((name, std::path::absolute(path)?.display().to_string()));
        }
        self.npm(&["exec", "--", "playwright", "test", "--project", project], &env)
    }

    fn npm(&self, arguments: &[&str], env: &[(&str, String)]) -> Result<()> {
        let mut npm = Command::new("npm");
        npm.args(arguments).current_dir(directory()).env("PATH", &self.path).envs(env.iter().cloned());
        let status = npm.stdin(Stdio::null()).status().context("start npm")?;
        ensure!(status.success(), "`npm {}` failed in cli/console ({status})", arguments.join(" "));
        Ok(())
    }
}

fn directory() -> PathBuf {
    workspace().join("cli/console")
}

fn has_node() -> bool {
    let version = command::run("node", &["--version"]).unwrap_or_default();
    let numbers = version.trim().trim_start_matches('v').split('.').map_while(|part| part.parse::<u32>().ok());
    numbers.ge(MIN_NODE_VERSION) && command::is_installed("npm")
}
