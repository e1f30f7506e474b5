//! Implements `xebec check`: tests whether this machine can be a master or a worker. `install` and `dev` run the same
//! checks before they change anything.
//!
//! The checks are in the node agent (`node_info::host_check`). This module selects them by role and settings, and
//! prints the findings.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use serde::de::DeserializeOwned;
use serde_json::json;
use xebec_model::networking::family::Family;
use xebec_node_agent::node_info::host_check::{self, Finding, Status};

use crate::args::{AgentArguments, CheckArguments, CheckOutput, Output, ServerArguments};
use crate::daemon;
use crate::install::{self, InstallRoot, Role};
use crate::settings::host;
use crate::{print, settings};

/// Collects the preflight checks of a machine.
#[derive(Default)]
pub(crate) struct Checks {
    pub(super) findings: Vec<Finding>,
    /// The findings about the pod and Service ranges.
    pub(crate) ranges: Vec<Finding>,
    /// Masters that must be reachable.
    masters: Vec<String>,
}

pub(crate) async fn run(arguments: &CheckArguments) -> Result<ExitCode> {
    let root = InstallRoot::new(None);
    let installed: Vec<Role> = Role::ALL.into_iter().filter(|role| install::is_installed(&root, *role)).collect();
    let role_is_unknown = arguments.role.is_none() && installed.is_empty();
    let is_wanted =
        |role| arguments.role.map_or(role_is_unknown || installed.contains(&role), |name| role == name.into());
    let file = |role: Role| {
        let installed_file = Some(root.at(install::settings_file(&root, role))).filter(|_| installed.contains(&role));
        arguments.config.clone().or(installed_file)
    };
    let mut checks = Checks::default();
    if is_wanted(Role::Server) {
        checks.server(read(file(Role::Server))?).await?;
    }
    if role_is_unknown {
        // The machine may be intended as a worker only, so master failures are just warnings.
        checks.findings = checks.findings.into_iter().map(Finding::into_warning).collect();
    }
    if is_wanted(Role::Agent) {
        let settings: AgentArguments = read(file(Role::Agent))?;
        let data_dir = arguments.data_dir.clone().or(settings.data_dir.clone());
        let path = if installed.contains(&Role::Agent) { install::service_path() } else { host_check::search_path() };
        checks.agent(AgentArguments { data_dir, ..settings }, &path).await?;
    }
    if !arguments.server.is_empty() {
        checks.masters.clone_from(&arguments.server);
    }
    let findings = checks.finish().await;
    let passed = !findings.iter().any(Finding::is_failure);
    print::out(&match arguments.output {
        CheckOutput::Json => print::document(&json!({"passed": passed, "checks": findings}), Output::Json)?,
        CheckOutput::Text => findings.iter().map(|finding| format_finding(finding) + "\n").collect(),
    })?;
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn read<S: DeserializeOwned + Default>(file: Option<PathBuf>) -> Result<S> {
    Ok(file.as_deref().map(settings::read).transpose()?.unwrap_or_default())
}

impl Checks {
    /// Adds the checks for a master with these settings.
    pub(crate) async fn server(&mut self, settings: ServerArguments) -> Result<()> {
        self.masters.extend(settings.server.clone());
        // The checks need neither the join settings nor the advertise address, and either may still be missing.
        let advertise_address = Some("127.0.0.1".to_owned());
        let complete =
            ServerArguments { server: None, token: None, token_file: None, advertise_address, ..settings.clone() };
        let config = daemon::server::config(complete)?;
        self.listeners(&config, "server");
        let console = daemon::console::ConsoleSettings::read(&settings)?;
        self.findings
            .extend(console.map(|console| host_check::tcp_port(console.address, "--console-listen", "server")));
        self.ranges = daemon::server::check_ranges(&settings, &config).await;
        Ok(())
    }

    /// Adds the port checks for a master that runs as `xebec COMMAND`.
    pub(crate) fn listeners(&mut self, config: &xebec_control_plane::server::ServerConfig, command: &str) {
        let ports = [(config.listen, "--listen"), (config.peer_listen, "--peer-listen")];
        self.findings.extend(ports.map(|(address, flag)| host_check::tcp_port(address, flag, command)));
    }

    /// Adds the checks for an agent with these settings that looks up binaries in `path`.
    pub(crate) async fn agent(&mut self, mut settings: AgentArguments, path: &[PathBuf]) -> Result<()> {
        if settings.node_address.is_none() && host::default_address(Family::V4).is_err() {
            let finding = Finding::failed(
                "address",
                "there is no default route",
                "set the node's IP address with --node-address",
            );
            self.findings.push(finding.into_warning());
            settings.node_address = Some("127.0.0.1".to_owned());
        }
        let config = daemon::agent::config(AgentArguments { token: None, token_file: None, ..settings })?;
        self.findings.extend(host_check::node(&config, path).await);
        self.findings.extend(host_check::node_ports(&config, "agent"));
        self.masters.extend(host_check::known_masters(&config));
        if host_check::has_joined(&config.data_dir) {
            self.ranges = host_check::joined_ranges(&config).await;
        } else if self.ranges.is_empty() && config.cni.is_none() {
            let defaults = xebec_control_plane::server::ServerConfig::default();
            let findings = host_check::ranges(defaults.cluster_cidr, defaults.service_cidr).await.into_iter();
            // An existing cluster may have other ranges, which the agent checks when it joins.
            let assumed = |finding: Finding| Finding { message: format!("the default {}", finding.message), ..finding };
            let has_cluster = !self.masters.is_empty();
            self.ranges = findings
                .map(assumed)
                .map(|finding| if has_cluster { finding.into_warning() } else { finding })
                .collect();
        }
        Ok(())
    }

    /// Returns the masters that this machine must reach.
    pub(crate) fn masters(&self) -> &[String] {
        &self.masters
    }

    /// Runs the clock and master connectivity checks, and returns all findings.
    async fn finish(&self) -> Vec<Finding> {
        [
            self.findings.clone(),
            self.ranges.clone(),
            vec![host_check::clock()],
            host_check::masters(&self.masters).await,
        ]
        .concat()
    }

    /// Prints warnings and failures, and returns an error if a check failed. An unreachable master is only a warning,
    /// because it may be installed later.
    pub(crate) async fn require(&self) -> Result<()> {
        let tolerate_unreachable_master =
            |finding: Finding| if finding.is_unreachable_master() { finding.into_warning() } else { finding };
        let findings: Vec<Finding> = self.finish().await.into_iter().map(tolerate_unreachable_master).collect();
        findings
            .iter()
            .filter(|finding| finding.status != Status::Passed)
            .for_each(|finding| print::note(&format_finding(finding)));
        ensure!(!findings.iter().any(Finding::is_failure), "this machine failed the checks above");
        Ok(())
    }
}

pub(super) fn format_finding(Finding { check, status, message, remedy }: &Finding) -> String {
    let word = match status {
        Status::Passed => "ok",
        Status::Warning => "warning",
        Status::Failed => "FAILED",
    };
    let remedy = if remedy.is_empty() { String::new() } else { format!("\n{:21}To fix it: {remedy}", "") };
    print::escape(&format!("{word:9}{check:12}{message}{remedy}")).into_owned()
}
