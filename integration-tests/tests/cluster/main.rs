//! End-to-end scenarios on one real cluster: inject every failure of the failure model, recover, and check the result.
//!
//! The scenarios run sequentially on a shared cluster, in an order that leaves it healthy for the next one, so this
//! binary has its own test harness. `cargo test -p xebec-integration-tests --test cluster -- WORD…` runs the scenarios
//! whose names contain one of the words. A name starts with the scenario's feature area, which is also its directory, so
//! `network::` selects all network scenarios. Namespaces and containers need root. Without root nothing runs, which is
//! a failure in CI.

#![allow(clippy::print_stdout, reason = "the test harness reports on standard output")]

mod api;
mod cli;
mod clients;
mod failures;
mod network;
mod node;
mod operations;
mod security;
mod storage;
mod workloads;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use xebec_integration_tests::artifacts::{self, Artifacts, BINARY_VARIABLE, Profile, workspace};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::record;
use xebec_integration_tests::{plans, shop, skip};

struct Scenario {
    name: &'static str,
    run: fn(&mut Cluster) -> Result<()>,
}

const SCENARIOS: &[Scenario] = &[
    Scenario { name: "security::bad_join_token", run: security::bad_join_token::run },
    Scenario { name: "network::service_load_balancing", run: network::service_load_balancing::run },
    Scenario { name: "api::apiserver_proxy", run: api::apiserver_proxy::run },
    Scenario { name: "cli::transcripts", run: cli::transcripts::run },
    Scenario { name: "workloads::jobs", run: workloads::jobs::run },
    Scenario { name: "workloads::cronjob_dst", run: workloads::cronjob_dst::run },
    Scenario { name: "workloads::hpa", run: workloads::hpa::run },
    Scenario { name: "api::extension::metrics", run: api::extension::metrics },
    Scenario { name: "api::extension::admission", run: api::extension::admission },
    Scenario { name: "clients::kubectl::oldest_release", run: clients::kubectl::oldest_release },
    Scenario { name: "clients::kubectl::middle_release", run: clients::kubectl::middle_release },
    Scenario { name: "clients::kubectl::newest_release", run: clients::kubectl::newest_release },
    Scenario { name: "clients::helm", run: clients::helm::run },
    Scenario { name: "clients::client_libraries::client_go", run: clients::client_libraries::client_go },
    Scenario { name: "clients::client_libraries::kube_rs", run: clients::client_libraries::kube_rs },
    Scenario { name: "clients::client_libraries::python", run: clients::client_libraries::python },
    Scenario { name: "clients::client_coverage", run: clients::client_coverage::run },
    Scenario { name: "api::bad_input", run: api::bad_input::run },
    Scenario { name: "network::network_policy", run: network::network_policy::run },
    Scenario { name: "network::policy_matrix", run: network::policy_matrix::run },
    Scenario { name: "network::wireguard", run: network::wireguard::run },
    Scenario { name: "storage::local_volumes", run: storage::local_volumes::run },
    Scenario { name: "node::image_load", run: node::image_load::run },
    Scenario { name: "node::image_sharing", run: node::image_sharing::run },
    Scenario { name: "cli::dev_cluster", run: cli::dev_cluster::run },
    Scenario { name: "cli::getting_started", run: cli::getting_started::run },
    Scenario { name: "operations::install", run: operations::install::run },
    Scenario { name: "operations::real_networks", run: operations::real_networks::run },
    Scenario { name: "network::ip_families::dual_stack", run: network::ip_families::dual_stack },
    Scenario { name: "network::ip_families::ipv6_only", run: network::ip_families::ipv6_only },
    Scenario { name: "network::external_cni", run: network::external_cni::run },
    Scenario { name: "network::service_policies", run: network::service_policies::run },
    Scenario { name: "storage::csi_driver", run: storage::csi_driver::run },
    Scenario { name: "node::dynamic_resource_allocation", run: node::dynamic_resource_allocation::run },
    Scenario { name: "cli::plan", run: cli::plan::run },
    Scenario { name: "cli::mistakes", run: cli::mistakes::run },
    Scenario { name: "workloads::stateful_set", run: workloads::stateful_and_daemon_sets::stateful_set },
    Scenario { name: "workloads::daemon_set", run: workloads::stateful_and_daemon_sets::daemon_set },
    Scenario { name: "workloads::preemption", run: workloads::preemption::run },
    Scenario { name: "network::terminating_endpoints", run: network::terminating_endpoints::run },
    Scenario { name: "node::configmap_update", run: node::configmap_update::run },
    Scenario { name: "security::pod_certificates", run: security::pod_certificates::run },
    Scenario { name: "security::revoked_user", run: security::revoked_user::run },
    Scenario { name: "cli::follow_logs", run: cli::follow_logs::run },
    Scenario { name: "node::static_pod", run: node::static_pod::run },
    Scenario { name: "network::service_cidr", run: network::service_cidr::run },
    Scenario { name: "network::cluster_dns", run: network::cluster_dns::run },
    Scenario { name: "network::coredns_parity", run: network::coredns_parity::run },
    Scenario { name: "network::ingress", run: network::ingress::run },
    Scenario { name: "security::certificate_renewal", run: security::certificate_renewal::run },
    Scenario { name: "security::ca_rotation", run: security::ca_rotation::run },
    Scenario { name: "network::gateway_api", run: network::gateway_api::run },
    Scenario { name: "failures::container_killed", run: failures::container_killed::run },
    Scenario { name: "failures::agent_killed", run: failures::agent_killed::run },
    Scenario { name: "network::dns_during_agent_restart", run: network::dns_during_agent_restart::run },
    Scenario { name: "failures::leader_killed", run: failures::leader_killed::run },
    Scenario { name: "failures::api_endpoints", run: failures::api_endpoints::run },
    Scenario { name: "clients::client_failover", run: clients::client_failover::run },
    Scenario { name: "cli::console", run: cli::console::run },
    Scenario { name: "failures::quorum_loss", run: failures::quorum_loss::run },
    Scenario { name: "failures::masters_restarted", run: failures::masters_restarted::run },
    Scenario { name: "operations::rolling_restart", run: operations::rolling_restart::run },
    Scenario { name: "security::missing_settings", run: security::missing_settings::run },
    Scenario { name: "operations::agent_restarts", run: operations::agent_restarts::run },
    Scenario { name: "operations::pod_churn", run: operations::pod_churn::run },
    Scenario { name: "operations::ordinary_events", run: operations::ordinary_events::run },
    Scenario { name: "operations::safe_rollouts", run: operations::safe_rollouts::run },
    Scenario { name: "failures::worker_lost", run: failures::worker_lost::run },
    Scenario { name: "network::load_balancer_failover", run: network::load_balancer_failover::run },
    Scenario { name: "failures::address_lost", run: failures::address_lost::run },
];

/// Skipped in CI unless selected by name, because building their clients takes minutes. The release check runs them.
const SKIPPED_IN_CI: [&str; 2] = ["clients::kubectl::middle_release", "clients::client_libraries::kube_rs"];
/// How long to wait for a healthy cluster before each scenario.
const HEALTHY_TIMEOUT: Duration = Duration::from_secs(120);

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.iter().any(|word| word == "--list") {
        SCENARIOS.iter().for_each(|scenario| println!("{}: test", scenario.name));
        return ExitCode::SUCCESS;
    }
    if !nix::unistd::geteuid().is_root() {
        return skip_without_root();
    }
    let arguments: Vec<String> = arguments.into_iter().filter(|word| !word.starts_with('-')).collect();
    match run_all(&arguments) {
        Ok(0) => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("failed to set up the cluster: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn skip_without_root() -> ExitCode {
    eprintln!(
        "cluster scenarios: NOT RUN. Network namespaces and containers need root: sudo --preserve-env=PATH,HOME cargo xtask test"
    );
    if skip::named("cluster", "root").is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Returns the scenarios that a run without filters omits.
fn skipped() -> &'static [&'static str] {
    let is_release_check = std::env::var_os(BINARY_VARIABLE).is_some();
    if artifacts::in_ci() && !is_release_check { &SKIPPED_IN_CI } else { &[] }
}

/// Whether a scenario runs. Without filters, all scenarios are selected.
fn is_selected(scenario: &Scenario, filters: &[String]) -> bool {
    match filters.is_empty() {
        true => !skipped().contains(&scenario.name),
        false => filters.iter().any(|word| scenario.name.contains(word.as_str())),
    }
}

/// Returns the number of failed scenarios.
fn run_all(filters: &[String]) -> Result<usize> {
    if filters.is_empty() {
        for name in skipped() {
            skip::named(name, "time to build its client")?;
        }
    }
    let artifacts = match std::env::var_os(BINARY_VARIABLE) {
        Some(xebec) => Artifacts { xebec: xebec.into(), till: Some(artifacts::till(Profile::Dev)?) },
        None => artifacts::build(Profile::Dev)?,
    };
    let plan = plans::test();
    let mut cluster = Cluster::prepare(plan.clone(), artifacts)?;
    let built = build(&mut cluster);
    let selected = SCENARIOS.iter().filter(|scenario| is_selected(scenario, filters));
    let failed = built.as_ref().map(|()| selected.filter(|scenario| !run_scenario(scenario, &mut cluster)).count());
    if !matches!(failed, Ok(0)) {
        let logs = workspace().join("target").join(format!("{}-logs", plan.prefix));
        record::save_logs(&plan.directory(), &logs)?;
        eprintln!("the logs of all processes are in {}", logs.display());
    }
    let failed = failed.unwrap_or_default();
    cluster.stop().context("clean up the host")?;
    built.map(|()| failed)
}

fn build(cluster: &mut Cluster) -> Result<()> {
    let started = Instant::now();
    cluster.add_all()?;
    shop::deploy(&cluster.client())?;
    eprintln!("three masters and two workers are ready after {:.1} s", started.elapsed().as_secs_f64());
    Ok(())
}

fn run_scenario(scenario: &Scenario, cluster: &mut Cluster) -> bool {
    let started = Instant::now();
    let outcome = wait_until_healthy(cluster).and_then(|()| (scenario.run)(cluster));
    let seconds = started.elapsed().as_secs_f64();
    match &outcome {
        Ok(()) => println!("test {} ... ok ({seconds:.1} s)", scenario.name),
        Err(error) => println!("test {} ... FAILED ({seconds:.1} s)\n  {error:#}", scenario.name),
    }
    outcome.is_ok()
}

/// Waits for the state that every scenario starts from: all nodes and the shop are ready.
fn wait_until_healthy(cluster: &mut Cluster) -> Result<()> {
    cluster.wait_until_nodes_are_ready(HEALTHY_TIMEOUT).context("before the scenario")?;
    shop::wait_until_ready(&cluster.client(), HEALTHY_TIMEOUT).context("before the scenario")
}
