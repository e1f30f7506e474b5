//! Deprecated aliases that keep renamed and moved exports working.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::applications::Applications;
use crate::cli::{Client, CommandOutput};
use crate::clients::{ClientIdentity, Clients, Requests};
use crate::cluster::Daemon;
use crate::conformance::gateways::GatewaySuite;
use crate::conformance::{Outcome, Table, TableChanges};
use crate::fakes::registry::Registry;
use crate::hosts::process::Process;
use crate::hosts::record::ProcessIdentity;
use crate::hosts::{Cable, ClusterPlan};
use crate::http::KeepAliveConnection;
use crate::images::{Image, Layer};
use crate::systemd::Machine;

#[deprecated(note = "use `xebec_integration_tests::load::cpu_load`")]
pub mod crowd {
    pub use crate::load::cpu_load::CpuLoad as Crowd;
    pub use crate::load::cpu_load::*;
}
#[deprecated(note = "use `xebec_integration_tests::load::shop_traffic`")]
pub mod customers {
    pub use crate::load::shop_traffic::ShopTraffic as Customers;
    pub use crate::load::shop_traffic::*;
}
#[deprecated(note = "use `xebec_integration_tests::crd`")]
pub mod definition {
    pub use crate::crd::schemaless as of_anything;
    pub use crate::crd::*;
}
#[deprecated(note = "use `xebec_integration_tests::cluster::dev_cluster`")]
pub use crate::cluster::dev_cluster as one_machine;
#[deprecated(note = "use `xebec_integration_tests::fakes::upstream_dns`")]
pub mod outside_names {
    pub use crate::fakes::upstream_dns::FakeUpstreamDns as OutsideNames;
    pub use crate::fakes::upstream_dns::*;
}
#[deprecated(note = "use `xebec_integration_tests::binaries::peers`")]
pub use crate::binaries::peers;
#[deprecated(note = "use `xebec_integration_tests::hosts::process`")]
pub use crate::hosts::process;
#[deprecated(note = "use `xebec_integration_tests::applications`")]
pub mod programs {
    pub use crate::applications::Applications as Programs;
    pub use crate::applications::*;
}
#[deprecated(note = "use `xebec_integration_tests::hosts::record`")]
pub mod record {
    pub use crate::hosts::record::*;
    pub use crate::hosts::record::{ProcessIdentity as Started, RunRecord as Record};
}
#[deprecated(note = "use `xebec_integration_tests::binaries::releases`")]
pub use crate::binaries::releases;
#[deprecated(note = "use `xebec_integration_tests::binaries::runtimes`")]
pub use crate::binaries::runtimes;
#[deprecated(note = "use `xebec_integration_tests::fakes::registry`")]
pub use crate::fakes::registry;
#[deprecated(note = "use `xebec_integration_tests::churn`")]
pub mod turnover {
    pub use crate::churn::*;
    pub use crate::churn::{ChurnConfig as Turnover, run as play, run_on_new_cluster as on_a_cluster};
}

pub(crate) mod deprecated_artifacts_aliases {
    use std::path::{Path, PathBuf};

    #[deprecated(note = "use `release_build`")]
    pub use crate::artifacts::release_build as released;
    #[deprecated(note = "use `release_zigbuild`")]
    pub use crate::artifacts::release_zigbuild as released_by;
    #[deprecated(note = "use `without_cargo_env`")]
    pub use crate::artifacts::without_cargo_env as without_this_package;
    #[deprecated(note = "use `xebec_from_sources`")]
    pub use crate::artifacts::xebec_from_sources as xebec_of;
    use crate::artifacts::{Profile, cargo};

    /// Builds the release `xebec` with its symbols, and writes the linker's map to `map`.
    #[deprecated(note = "use `release_build`")]
    pub fn released_with_map(target: &str, map: &Path) -> anyhow::Result<PathBuf> {
        let map = format!("-Clink-arg=-Wl,-Map={}", map.display());
        let arguments = ["rustc", "--package", "xebec", "--bin", "xebec", "--target", target];
        cargo(Profile::Release, &arguments, &["--", "-Cstrip=none", &map])
    }
}

pub(crate) mod deprecated_cleanup_aliases {
    #[deprecated(note = "use `ensure_not_in_use`")]
    pub use crate::cleanup::ensure_not_in_use as refuse_if_owned;
    #[deprecated(note = "use `leftovers`")]
    pub use crate::cleanup::leftovers as left;
}

pub(crate) mod deprecated_cli_aliases {
    #[deprecated(note = "use `CommandOutput`")]
    pub use crate::cli::CommandOutput as Answer;
    #[deprecated(note = "use `RunningCommand`")]
    pub use crate::cli::RunningCommand as Following;
}

pub(crate) mod deprecated_clients_aliases {
    #[deprecated(note = "use `ClientIdentity`")]
    pub use crate::clients::ClientIdentity as Caller;
    #[deprecated(note = "use `ensure_venv`")]
    pub use crate::clients::ensure_venv as environment;
}

pub(crate) mod deprecated_cluster_aliases {
    #[deprecated(note = "use `EVICTION_THRESHOLDS`")]
    pub use crate::cluster::EVICTION_THRESHOLDS as ROOM;
    #[deprecated(note = "use `START_TIMEOUT`")]
    pub use crate::cluster::START_TIMEOUT as START;
}

pub(crate) mod deprecated_command_aliases {
    #[deprecated(note = "use `run_line`")]
    pub use crate::command::run_line as words;
}

pub(crate) mod deprecated_conformance_aliases {
    #[deprecated(note = "use `TestBinaries`")]
    pub use crate::conformance::TestBinaries as Programs;
    #[deprecated(note = "use `exact_name_regex`")]
    pub use crate::conformance::exact_name_regex as exactly;
    #[deprecated(note = "use `run_on_new_cluster`")]
    pub use crate::conformance::run_on_new_cluster as on_a_cluster;
}

pub(crate) mod deprecated_conformance_gateways_aliases {
    #[deprecated(note = "use `GatewaySuite`")]
    pub use crate::conformance::gateways::GatewaySuite as Suite;
}

pub(crate) mod deprecated_hosts_aliases {
    #[deprecated(note = "use `ClusterPlan`")]
    pub use crate::hosts::ClusterPlan as Plan;
    #[deprecated(note = "use `IpFamilies`")]
    pub use crate::hosts::IpFamilies as Families;
    #[deprecated(note = "use `delete_route`")]
    pub use crate::hosts::delete_route as forget_route;
}

pub(crate) mod deprecated_images_aliases {
    #[deprecated(note = "use `from_binary`")]
    pub use crate::images::from_binary as program;
}

pub(crate) mod deprecated_plans_aliases {
    #[deprecated(note = "use `churn`")]
    pub use crate::plans::churn as turnover;
    #[deprecated(note = "use `cni_plugins`")]
    pub use crate::plans::cni_plugins as plugins;
    #[deprecated(note = "use `dual_stack`")]
    pub use crate::plans::dual_stack as both;
    #[deprecated(note = "use `ipv6_only`")]
    pub use crate::plans::ipv6_only as alone;
}

pub(crate) mod deprecated_rest_aliases {
    #[deprecated(note = "use `RestClient`")]
    pub use crate::rest::RestClient as Rest;
}

pub(crate) mod deprecated_shop_aliases {
    #[deprecated(note = "use `REPLICAS`")]
    pub use crate::shop::REPLICAS as TILLS;
    #[deprecated(note = "use `deploy`")]
    pub use crate::shop::deploy as open;
    #[deprecated(note = "use `get_address_from_pod`")]
    pub use crate::shop::get_address_from_pod as visit_address_from_pod;
    #[deprecated(note = "use `get_from_pod`")]
    pub use crate::shop::get_from_pod as visit_from_pod;
    #[deprecated(note = "use `get_via_node_port`")]
    pub use crate::shop::get_via_node_port as visit_node;
    #[deprecated(note = "use `pod_name_in`")]
    pub use crate::shop::pod_name_in as till_of;
    #[deprecated(note = "use `server_pods`")]
    pub use crate::shop::server_pods as tills;
}

pub(crate) mod deprecated_upgrade_aliases {
    #[deprecated(note = "use `UpgradeOrder`")]
    pub use crate::upgrade::UpgradeOrder as Order;
    #[deprecated(note = "use `UpgradePlan`")]
    pub use crate::upgrade::UpgradePlan as Journey;
    #[deprecated(note = "use `UpgradeStep`")]
    pub use crate::upgrade::UpgradeStep as Step;
    #[deprecated(note = "use `run_on_new_cluster`")]
    pub use crate::upgrade::run_on_new_cluster as on_a_cluster;
}

impl Applications {
    #[deprecated(note = "use `run_on_new_cluster`")]
    pub fn on_a_cluster(&self, xebec: PathBuf, log: &dyn Fn(&str)) -> anyhow::Result<()> {
        self.run_on_new_cluster(xebec, log)
    }
}

impl Client {
    #[deprecated(note = "use `try_run`")]
    pub fn ask(&self, arguments: &[&str]) -> anyhow::Result<CommandOutput> {
        self.try_run(arguments)
    }

    #[deprecated(note = "use `try_run_with_input`")]
    pub fn ask_with_input(&self, arguments: &[&str], input: &str) -> anyhow::Result<CommandOutput> {
        self.try_run_with_input(arguments, input)
    }

    #[deprecated(note = "use `with_env`")]
    pub fn with(self, variable: &str, value: &str) -> Client {
        self.with_env(variable, value)
    }
}

impl ClientIdentity {
    #[deprecated(note = "use `client_for`")]
    pub fn runs(&self, binary: &Path) -> anyhow::Result<Client> {
        self.client_for(binary)
    }
}

impl Clients {
    #[deprecated(note = "use `intermediate_kubectl`")]
    pub fn kubectl_in_between(&self) -> anyhow::Result<&'static str> {
        self.intermediate_kubectl()
    }

    #[deprecated(note = "use `binary`")]
    pub fn program(&self, name: &str) -> PathBuf {
        self.binary(name)
    }

    #[deprecated(note = "use `python_scenario`")]
    pub fn python_story(&self) -> PathBuf {
        self.python_scenario()
    }
}

impl Requests {
    #[deprecated(note = "use `filter_by_clients`")]
    pub fn of(&self, clients: &BTreeSet<String>) -> Requests {
        self.filter_by_clients(clients)
    }

    #[deprecated(note = "use `add_from_audit_logs`")]
    pub fn of_clients(&mut self, audit: &Path) -> anyhow::Result<()> {
        self.add_from_audit_logs(audit)
    }
}

impl crate::cluster::Cluster {
    #[deprecated(note = "use `prepare_another`")]
    pub fn beside(&self, plan: ClusterPlan) -> anyhow::Result<crate::cluster::Cluster> {
        self.prepare_another(plan)
    }

    #[deprecated(note = "use `finish`")]
    pub fn end(self, result: anyhow::Result<()>, log: &dyn Fn(&str)) -> anyhow::Result<()> {
        self.finish(result, log)
    }

    #[deprecated(note = "use `save_logs_and_stop`")]
    pub fn leave(self, log: &dyn Fn(&str)) {
        self.save_logs_and_stop(log)
    }

    #[deprecated(note = "use `preload_images`")]
    pub fn offer(&mut self, images: Vec<Image>) {
        self.preload_images(images)
    }

    #[deprecated(note = "use `binary`")]
    pub fn program(&self) -> &std::path::Path {
        self.binary()
    }
}

impl Daemon {
    #[deprecated(note = "use `stop`")]
    pub fn end(&mut self, grace_period: Duration) -> anyhow::Result<()> {
        self.stop(grace_period)
    }
}

impl Table {
    #[deprecated(note = "use `merge`")]
    pub fn take(&mut self, outcomes: &[Outcome]) -> TableChanges {
        self.merge(outcomes)
    }
}

impl GatewaySuite {
    #[deprecated(note = "use `run_on_new_cluster`")]
    pub fn on_a_cluster(&self, xebec: PathBuf, focus: &[String], log: &dyn Fn(&str)) -> anyhow::Result<()> {
        self.run_on_new_cluster(xebec, focus, log)
    }
}

impl Registry {
    #[deprecated(note = "use `requests`")]
    pub fn asked(&self) -> Vec<String> {
        self.requests()
    }
}

impl Cable {
    #[deprecated(note = "use `unplug`")]
    pub fn pull(&self) -> anyhow::Result<()> {
        self.unplug()
    }
}

impl Process {
    #[deprecated(note = "use `stop`")]
    pub fn end(&mut self, grace_period: Duration) -> anyhow::Result<()> {
        self.stop(grace_period)
    }

    #[deprecated(note = "use `log_tail`")]
    pub fn last_words(&self) -> String {
        self.log_tail()
    }
}

impl ProcessIdentity {
    #[deprecated(note = "use `is_running`")]
    pub fn runs(&self) -> bool {
        self.is_running()
    }
}

impl KeepAliveConnection {
    #[deprecated(note = "use `is_reusable`")]
    pub fn stays(&self) -> bool {
        self.is_reusable()
    }
}

impl Layer {
    #[deprecated(note = "use `dir`")]
    pub fn folder(&mut self, path: &str, mode: u32) -> anyhow::Result<()> {
        self.dir(path, mode)
    }

    #[deprecated(note = "use `executable`")]
    pub fn program(&mut self, path: &str, binary: &Path) -> anyhow::Result<()> {
        self.executable(path, binary)
    }
}

impl Machine {
    #[deprecated(note = "use `host_path`")]
    pub fn at(&self, path: &str) -> PathBuf {
        self.host_path(path)
    }

    #[deprecated(note = "use `resources`")]
    pub fn traces(&self) -> anyhow::Result<BTreeSet<String>> {
        self.resources()
    }
}

impl crate::cluster::Cluster {
    #[deprecated(note = "use `replace_master_binary`")]
    pub fn exchange_master(&mut self, index: usize, binary: &Path) -> anyhow::Result<()> {
        self.replace_master_binary(index, binary)
    }

    #[deprecated(note = "use `replace_worker_binary`")]
    pub fn exchange_worker(&mut self, index: usize, binary: &Path) -> anyhow::Result<()> {
        self.replace_worker_binary(index, binary)
    }
}
