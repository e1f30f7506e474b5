//! `xebec check`: whether this machine can be a master or a worker. `install` and `dev` run the same checks before they change anything.
//!
//! The checks themselves are the node agent's (`facts::host_check`); this chooses them by role and settings, and prints the findings.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use serde::de::DeserializeOwned;
use serde_json::json;
use xebec_api::family::Family;
use xebec_node_agent::AgentConfig;
use xebec_node_agent::facts::host_check::{self, Finding, Status};

use crate::args::{AgentArguments, CheckArguments, CheckOutput, Output, ServerArguments};
use crate::daemon::{self, host};
use crate::install::{self, Role, Root};
use crate::{print, settings};

/// What is checked of a machine.
#[derive(Default)]
pub(crate) struct Checks {
    findings: Vec<Finding>,
    /// The masters that it must reach.
    masters: Vec<String>,
}

/// Runs it.
pub(crate) async fn run(arguments: &CheckArguments) -> Result<ExitCode> {
    let root = Root::new(None);
    let installed: Vec<Role> = Role::ALL.into_iter().filter(|role| install::is_installed(&root, *role)).collect();
    let is_undecided = arguments.role.is_none() && installed.is_empty();
    let is_wanted = |role| arguments.role.map_or(is_undecided || installed.contains(&role), |name| role == name.into());
    let file = |role: Role| {
        let own = Some(root.at(install::settings_file(&root, role))).filter(|_| installed.contains(&role));
        arguments.config.clone().or(own)
    };
    let mut checks = Checks::default();
    if is_wanted(Role::Server) {
        checks.server(read(file(Role::Server))?)?;
    }
    if is_undecided {
        // It may be meant to be a worker only.
        checks.findings = checks.findings.into_iter().map(Finding::tolerated).collect();
    }
    if is_wanted(Role::Agent) {
        let settings: AgentArguments = read(file(Role::Agent))?;
        let data_dir = arguments.data_dir.clone().or(settings.data_dir.clone());
        let path = if installed.contains(&Role::Agent) { install::service_path() } else { host_check::own_path() };
        checks.agent(AgentArguments { data_dir, ..settings }, &path).await?;
    }
    if !arguments.server.is_empty() {
        checks.masters.clone_from(&arguments.server);
    }
    let findings = checks.finish().await;
    let passed = !findings.iter().any(Finding::is_failure);
    print::out(&match arguments.output {
        CheckOutput::Json => print::document(&json!({"passed": passed, "checks": findings}), Output::Json)?,
        CheckOutput::Text => findings.iter().map(|finding| lines(finding) + "\n").collect(),
    })?;
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn read<S: DeserializeOwned + Default>(file: Option<PathBuf>) -> Result<S> {
    Ok(file.as_deref().map(settings::read).transpose()?.unwrap_or_default())
}

impl Checks {
    /// Adds those of a master with these settings.
    pub(crate) fn server(&mut self, settings: ServerArguments) -> Result<()> {
        self.masters.extend(settings.server.clone());
        // Neither the invitation nor the address is needed here, and either may be missing yet.
        let advertise_address = Some("127.0.0.1".to_owned());
        let settings = ServerArguments { server: None, token: None, token_file: None, advertise_address, ..settings };
        self.listeners(&daemon::server::config(settings)?, "server");
        Ok(())
    }

    /// Adds the ports of a master that runs as `xebec COMMAND`.
    pub(crate) fn listeners(&mut self, config: &xebec_control_plane::server::ServerConfig, command: &str) {
        let ports = [(config.listen, "--listen"), (config.peer_listen, "--peer-listen")];
        self.findings.extend(ports.map(|(address, flag)| host_check::tcp_port(address, flag, command)));
    }

    /// Adds those of an agent with these settings, which looks for programs in `path`.
    pub(crate) async fn agent(&mut self, mut settings: AgentArguments, path: &[PathBuf]) -> Result<()> {
        if settings.node_address.is_none() && host::default_address(Family::V4).is_err() {
            let finding =
                Finding::failed("address", "there is no default route", "name the node's address with --node-address");
            self.findings.push(finding.tolerated());
            settings.node_address = Some("127.0.0.1".to_owned());
        }
        let config = daemon::agent::config(AgentArguments { token: None, token_file: None, ..settings })?;
        self.node(&config, path, "agent").await;
        self.masters.extend(host_check::known_masters(&config));
        Ok(())
    }

    /// Adds those of a node that runs as `xebec COMMAND`.
    pub(crate) async fn node(&mut self, config: &AgentConfig, path: &[PathBuf], command: &str) {
        self.findings.extend(host_check::node(config, path).await);
        self.findings.extend(host_check::node_ports(config, command));
    }

    /// The masters that this machine must reach.
    pub(crate) fn masters(&self) -> &[String] {
        &self.masters
    }

    /// All findings, with those about the clock and the masters.
    async fn finish(&self) -> Vec<Finding> {
        [self.findings.clone(), vec![host_check::clock()], host_check::masters(&self.masters).await].concat()
    }

    /// Prints what is wrong, and refuses to go on if a check fails. A master that does not answer is waited for: it may be installed later.
    pub(crate) async fn require(&self) -> Result<()> {
        let waited_for = |finding: Finding| if finding.is_unreachable_master() { finding.tolerated() } else { finding };
        let findings: Vec<Finding> = self.finish().await.into_iter().map(waited_for).collect();
        findings
            .iter()
            .filter(|finding| finding.status != Status::Passed)
            .for_each(|finding| print::note(&lines(finding)));
        ensure!(!findings.iter().any(Finding::is_failure), "this machine fails the checks above");
        Ok(())
    }
}

fn lines(Finding { check, status, message, remedy }: &Finding) -> String {
    let word = match status {
        Status::Passed => "ok",
        Status::Warning => "warning",
        Status::Failed => "FAILED",
    };
    let remedy = if remedy.is_empty() { String::new() } else { format!("\n{:21}To fix it: {remedy}", "") };
    print::escape(&format!("{word:9}{check:12}{message}{remedy}")).into_owned()
}
