//! Lists the scenarios, and selects them by the harness's arguments.

use Tier::{Compiled, Core, Every, Long, Remaining};
use anyhow::{Context, Result, bail, ensure};
use xebec_integration_tests::cluster::Cluster;

use crate::{api, cli, clients, failures, network, node, operations, security, storage, workloads};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tier {
    /// The main job, for `cargo xtask test`.
    Core,
    /// For `cargo xtask test --remaining`.
    Remaining,
    /// Needs a client that takes minutes to compile, so only `cargo xtask test --all` runs it.
    Compiled,
    /// Takes minutes or repeats another with a variation, so only `cargo xtask test --all` runs it.
    Long,
    /// Checks the scenarios before it, whichever they are.
    Every,
}

pub(crate) struct Scenario {
    tier: Tier,
    /// An index into `plans::scenarios`. The clusters should take equally long. Scenarios must have the same index if
    /// they share a further plan, a route of the machine, or the audit log that `client_coverage` reads.
    cluster: usize,
    pub(crate) name: &'static str,
    pub(crate) run: fn(&mut Cluster) -> Result<()>,
}

const fn scenario(tier: Tier, cluster: usize, name: &'static str, run: fn(&mut Cluster) -> Result<()>) -> Scenario {
    Scenario { tier, cluster, name, run }
}

/// In an order in which each leaves its cluster healthy for the next.
const SCENARIOS: &[Scenario] = &[
    scenario(Core, 2, "security::bad_join_token", security::bad_join_token::run),
    scenario(Core, 1, "network::service_load_balancing", network::service_load_balancing::run),
    scenario(Remaining, 0, "api::apiserver_proxy", api::apiserver_proxy::run),
    scenario(Core, 0, "cli::transcripts", cli::transcripts::run),
    scenario(Core, 0, "workloads::jobs", workloads::jobs::run),
    scenario(Remaining, 0, "workloads::cronjob_dst", workloads::cronjob_dst::run),
    scenario(Remaining, 0, "workloads::hpa", workloads::hpa::run),
    scenario(Remaining, 0, "api::extension::metrics", api::extension::metrics),
    scenario(Remaining, 0, "api::extension::admission", api::extension::admission),
    scenario(Remaining, 0, "clients::kubectl::oldest_release", clients::kubectl::oldest_release),
    scenario(Compiled, 0, "clients::kubectl::middle_release", clients::kubectl::middle_release),
    scenario(Core, 0, "clients::kubectl::newest_release", clients::kubectl::newest_release),
    scenario(Remaining, 0, "clients::helm", clients::helm::version_3),
    scenario(Core, 0, "clients::helm_4", clients::helm::version_4),
    scenario(Compiled, 0, "clients::client_libraries::client_go", clients::client_libraries::client_go),
    scenario(Compiled, 0, "clients::client_libraries::kube_rs", clients::client_libraries::kube_rs),
    scenario(Remaining, 0, "clients::client_libraries::python", clients::client_libraries::python),
    scenario(Every, 0, "clients::client_coverage", clients::client_coverage::run),
    scenario(Remaining, 0, "api::bad_input", api::bad_input::run),
    scenario(Remaining, 1, "network::network_policy", network::network_policy::run),
    scenario(Remaining, 1, "network::policy_matrix", network::policy_matrix::run),
    scenario(Remaining, 1, "network::wireguard", network::wireguard::run),
    scenario(Core, 1, "storage::local_volumes", storage::local_volumes::run),
    scenario(Remaining, 1, "node::image_load", node::image_load::run),
    scenario(Remaining, 1, "node::image_sharing", node::image_sharing::run),
    scenario(Remaining, 1, "cli::dev_cluster", cli::dev_cluster::run),
    scenario(Remaining, 1, "cli::getting_started", cli::getting_started::run),
    scenario(Remaining, 1, "operations::install", operations::install::run),
    scenario(Remaining, 1, "operations::real_networks", operations::real_networks::run),
    scenario(Remaining, 1, "network::ip_families::dual_stack", network::ip_families::dual_stack),
    scenario(Remaining, 1, "network::ip_families::ipv6_only", network::ip_families::ipv6_only),
    scenario(Remaining, 1, "network::external_cni", network::external_cni::run),
    scenario(Remaining, 1, "network::service_policies", network::service_policies::run),
    scenario(Remaining, 0, "storage::volume_operations", storage::volume_operations::run),
    scenario(Remaining, 1, "storage::disaster_recovery", storage::disaster_recovery::run),
    scenario(Remaining, 1, "storage::csi_driver", storage::csi_driver::run),
    scenario(Remaining, 1, "node::dynamic_resource_allocation", node::dynamic_resource_allocation::run),
    scenario(Remaining, 0, "cli::plan", cli::plan::run),
    scenario(Remaining, 0, "cli::mistakes", cli::mistakes::run),
    scenario(Remaining, 0, "workloads::stateful_set", workloads::stateful_and_daemon_sets::stateful_set),
    scenario(Remaining, 0, "workloads::daemon_set", workloads::stateful_and_daemon_sets::daemon_set),
    scenario(Remaining, 0, "workloads::preemption", workloads::preemption::run),
    scenario(Remaining, 1, "network::terminating_endpoints", network::terminating_endpoints::run),
    scenario(Remaining, 1, "node::configmap_update", node::configmap_update::run),
    scenario(Remaining, 2, "security::pod_certificates", security::pod_certificates::run),
    scenario(Remaining, 2, "security::revoked_user", security::revoked_user::run),
    scenario(Remaining, 0, "cli::follow_logs", cli::follow_logs::run),
    scenario(Remaining, 1, "node::static_pod", node::static_pod::run),
    scenario(Remaining, 1, "network::service_cidr", network::service_cidr::run),
    scenario(Remaining, 1, "network::cluster_dns", network::cluster_dns::run),
    scenario(Remaining, 1, "network::coredns_parity", network::coredns_parity::run),
    scenario(Core, 1, "network::ingress", network::ingress::run),
    scenario(Remaining, 2, "security::certificate_renewal", security::certificate_renewal::run),
    scenario(Remaining, 2, "security::ca_rotation", security::ca_rotation::run),
    scenario(Remaining, 1, "network::gateway_api", network::gateway_api::run),
    scenario(Remaining, 2, "failures::container_killed", failures::container_killed::run),
    scenario(Remaining, 2, "failures::agent_killed", failures::agent_killed::run),
    scenario(Remaining, 1, "network::dns_during_agent_restart", network::dns_during_agent_restart::run),
    scenario(Core, 2, "failures::leader_killed", failures::leader_killed::run),
    scenario(Remaining, 2, "failures::api_endpoints", failures::api_endpoints::run),
    scenario(Remaining, 0, "clients::client_failover", clients::client_failover::run),
    scenario(Remaining, 0, "cli::console", cli::console::run),
    scenario(Core, 2, "failures::quorum_loss", failures::quorum_loss::run),
    scenario(Remaining, 2, "failures::masters_restarted", failures::masters_restarted::run),
    scenario(Remaining, 2, "operations::rolling_restart", operations::rolling_restart::run),
    scenario(Remaining, 2, "security::missing_settings", security::missing_settings::run),
    scenario(Remaining, 2, "operations::agent_restarts", operations::agent_restarts::run),
    scenario(Remaining, 2, "operations::pod_churn", operations::pod_churn::run),
    scenario(Remaining, 2, "operations::ordinary_events", operations::ordinary_events::run),
    scenario(Remaining, 2, "operations::safe_rollouts", operations::safe_rollouts::run),
    scenario(Remaining, 2, "operations::failed_pipelines", operations::failed_pipelines::run),
    scenario(Core, 2, "failures::worker_lost", failures::worker_lost::run),
    scenario(Remaining, 2, "failures::database_outage::short", failures::database_outage::short),
    scenario(Long, 2, "failures::database_outage::long", failures::database_outage::long),
    scenario(Long, 2, "failures::worker_rebooted", failures::worker_lost::reboot),
    scenario(Remaining, 1, "network::load_balancer_failover", network::load_balancer_failover::run),
    scenario(Remaining, 2, "failures::address_lost", failures::address_lost::run),
];

pub(crate) struct Selection {
    pub(crate) scenarios: Vec<&'static Scenario>,
    /// Whether the scenarios are so many that they are spread over several clusters.
    is_spread: bool,
}

impl Selection {
    pub(crate) fn parse(arguments: &[String]) -> Result<Selection> {
        let mut scenarios: Vec<&Scenario> = SCENARIOS.iter().collect();
        let has = |flag: &str| arguments.iter().any(|argument| argument == flag);
        let matches = |name: &str, word: &str| if has("--exact") { name == word } else { name.contains(word) };
        ensure!(
            !(has("--core") && has("--remaining")),
            "choose --core or --remaining; without them, all scenarios run"
        );
        let mut words = Vec::new();
        let mut rest = arguments.iter().flat_map(|argument| argument.splitn(2, '='));
        while let Some(argument) = rest.next() {
            match argument {
                "--core" => scenarios.retain(|scenario| matches!(scenario.tier, Core | Every)),
                "--remaining" => scenarios.retain(|scenario| matches!(scenario.tier, Remaining | Every)),
                "--skip" => {
                    let word = rest.next().context("--skip needs a part of a scenario's name")?;
                    scenarios.retain(|scenario| !matches(scenario.name, word));
                }
                // `cargo test` passes the standard harness's options to every test binary.
                "--test-threads" | "--color" | "--format" | "-Z" => {
                    rest.next();
                }
                "--exact" | "--list" | "--nocapture" | "--no-capture" | "--include-ignored" | "--quiet" | "-q"
                | "--show-output" => {}
                "--ignored" => scenarios.clear(),
                flag if flag.starts_with('-') => {
                    bail!("unknown option {flag}; use WORD…, --core, --remaining, --skip WORD, --exact or --list")
                }
                word => words.push(word),
            }
        }
        for word in &words {
            let exists = scenarios.iter().any(|scenario| matches(scenario.name, word));
            ensure!(
                exists || is_one_of_many_targets(),
                "no selected scenario matches {word:?}; `--list` shows their names"
            );
        }
        scenarios.retain(|scenario| words.is_empty() || words.iter().any(|word| matches(scenario.name, word)));
        ensure!(!scenarios.is_empty() || is_one_of_many_targets(), "the options leave no scenario to run");
        Ok(Selection { scenarios, is_spread: words.is_empty() && !has("--core") })
    }

    pub(crate) fn on_cluster(&self, index: usize) -> Vec<&'static Scenario> {
        let cluster = |scenario: &Scenario| if self.is_spread { scenario.cluster } else { 0 };
        self.scenarios.iter().copied().filter(|scenario| cluster(scenario) == index).collect()
    }
}

/// Whether cargo runs this binary without `--test`. A filter may then be meant for another binary's tests.
fn is_one_of_many_targets() -> bool {
    let parent = std::fs::read_to_string(format!("/proc/{}/cmdline", nix::unistd::getppid())).unwrap_or_default();
    let mut words = parent.split(['\0', '=']);
    words.next().is_some_and(|program| program.ends_with("cargo")) && words.all(|word| word != "--test")
}
