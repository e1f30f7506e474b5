//! The task that programs the network state from the masters, and acknowledges it.
//!
//! It takes all pending updates, programs them in one transaction, and reports the generation. After a failure the
//! kernel's state is unknown, so it retries with the full state after a short delay. Between updates it restores what
//! other processes have removed (`repair.rs`).

mod repair;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ipnetwork::{IpNetwork, Ipv4Network};
use repair::Repairs;
use tokio::sync::{mpsc, watch};
use xebec_model::networking::family::Family;
use xebec_node_client::{NetworkUpdate, Uplink};
use xebec_node_plan::network::addresses::NodeV6;
use xebec_node_plan::network::dns::{node_local_service, node_local_service_name};
use xebec_node_plan::network::nft::packet_checks;
use xebec_node_plan::network::nft::packet_checks::SpoofingPolicy;
use xebec_node_plan::network::nft::standby::StandbySlot;
use xebec_node_plan::network::nft::{
    HostPorts, Networks, NodeNetwork, ServiceDelta, ServiceTable, StaleUdpTarget, Transaction,
};
use xebec_node_plan::network::policy;
use xebec_node_plan::network::pseudo_ipv4::{PLACEHOLDER_CIDR, is_pseudo_address};
use xebec_node_plan::network::service::{Service, ServiceName};
use xebec_node_plan::network::table::TABLE;
use xebec_proto::task;

use super::links::{DesiredLinks, Links, Routing};
use super::view::{NetworkView, PendingChanges, StateMismatch};
use super::{NetworkError, RulesetWriter, sysctl};
use crate::addresses::pod_addresses::KnownAddresses;
use crate::config::NetworkScope;
use crate::links::encryption;
use crate::links::pod_devices::PodDevices;
use crate::netlink::conntrack;
use crate::netlink::conntrack::Flow;
use crate::nftables::tables::Tables;
use crate::state::NetworkState;
use crate::status::health::HealthChecks;
use crate::status::proxy_status::ProxyStatus;

/// Maximum number of updates per transaction.
const MAX_BATCH_SIZE: usize = 8192;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Programmer {
    shared: Arc<NetworkState>,
    tables: Tables,
    links: Links,
    repairs: Repairs,
    uplink: Uplink,
    view: NetworkView,
    host_ports: watch::Receiver<HostPorts>,
    pod_addresses: watch::Receiver<KnownAddresses>,
    host_addresses: watch::Receiver<BTreeSet<IpAddr>>,
    over_share: watch::Receiver<BTreeSet<IpAddr>>,
    /// The pods whose connections the rules limit.
    limited: BTreeSet<IpAddr>,
    /// The latest change of pod addresses that the policies include.
    addresses_change: Option<u64>,
    health: HealthChecks,
    status: Option<ProxyStatus>,
    /// Whether the network has been programmed for pods. The node is ready if it has, and no repair is overdue.
    is_set_up: bool,
    /// The rules of each IP family, IPv4 first. `None` while the kernel's state is unknown: at startup, and after a
    /// failure.
    programmed: Option<Vec<ServiceTable>>,
}

impl Programmer {
    pub(crate) fn new(
        shared: Arc<NetworkState>,
        pod_devices: Arc<PodDevices>,
        writer: Box<dyn RulesetWriter>,
        uplink: Uplink,
    ) -> Result<Programmer, NetworkError> {
        let (host_ports, pod_addresses) = (shared.published.subscribe(), shared.pod_addresses.subscribe());
        let (host_addresses, over_share) = (shared.host_addresses.subscribe(), shared.over_share.subscribe());
        let is_ipv6_only = shared.config.cluster_cidr.is_none();
        let view = NetworkView::new(&shared.config.node_name, shared.names.clone()).with_ipv6_only(is_ipv6_only);
        // If another component is the service proxy, it serves the health checks.
        let (health, status) = match shared.config.makes {
            NetworkScope::Nothing => (HealthChecks::default(), None),
            NetworkScope::All | NetworkScope::Rules => {
                (HealthChecks::of_node(shared.ready.subscribe()), Some(ProxyStatus::open(shared.names.clone())))
            }
        };
        let links = Links::new(shared.clone(), pod_devices, uplink.clone())?;
        let tables = Tables::new(shared.clone(), writer);
        Ok(Programmer {
            shared,
            tables,
            links,
            repairs: Repairs::new(),
            uplink,
            view,
            host_ports,
            pod_addresses,
            host_addresses,
            over_share,
            limited: BTreeSet::new(),
            addresses_change: None,
            health,
            status,
            is_set_up: false,
            programmed: None,
        })
    }

    /// Prepares the tables at startup. Rules from a previous agent remain until the masters have sent the desired
    /// state; without any, NAT starts empty and pods are isolated.
    pub(crate) async fn prepare(&mut self) -> Result<(), NetworkError> {
        if self.shared.config.makes == NetworkScope::Nothing {
            for slot in StandbySlot::ALL {
                self.tables.remove_inherited_standby(slot).await;
            }
            return match self.tables.load(&delete_tables_script(sysctl::has_ipv6())).await {
                // Without nft installed there are no rules to remove.
                Err(NetworkError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(()),
                done => done,
            };
        }
        if let Err(error) = self.tables.restore_inherited().await {
            tracing::warn!(
                error = &error as &dyn std::error::Error,
                "cannot restore the rules from the standby tables"
            );
        }
        if self.tables.exists().await? {
            return Ok(());
        }
        let empty = ServiceTable::new(self.ipv4_network(None)).full_script();
        self.tables.load(&empty).await?;
        self.tables.isolate_if_policies_missing().await
    }

    /// Runs until the update channel is closed.
    pub(crate) async fn run(mut self, mut updates: mpsc::Receiver<NetworkUpdate>) {
        let mut batch = Vec::new();
        let mut failed = false;
        loop {
            let wait = if failed { RETRY_INTERVAL } else { self.links.encryption_due_in().max(RETRY_INTERVAL) };
            tokio::select! {
                received = updates.recv_many(&mut batch, MAX_BATCH_SIZE) => if received == 0 {
                    return;
                },
                Ok(()) = self.host_ports.changed() => {}
                Ok(()) = self.pod_addresses.changed() => {}
                Ok(()) = self.host_addresses.changed() => {}
                Ok(()) = self.over_share.changed() => {}
                () = self.repairs.due(&mut self.links, &mut self.tables) => {}
                () = tokio::time::sleep(wait) => {}
            }
            self.view.set_machine_addresses(self.host_addresses.borrow_and_update().clone());
            batch.drain(..).for_each(|update| self.view.apply(update));
            self.resubscribe_on_mismatch();
            self.find_damage().await;
            let programmed = self.program().await;
            failed = match &programmed {
                Ok(()) => false,
                Err(error) => {
                    self.programmed = None;
                    self.status.iter().for_each(ProxyStatus::record_failure);
                    tracing::warn!(error = error as &dyn std::error::Error, "failed to program the network; retrying");
                    true
                }
            };
            self.finish_repairs(programmed).await;
        }
    }

    /// Resubscribes if an update did not match the local state. The rules stay unchanged until the masters have resent
    /// everything.
    fn resubscribe_on_mismatch(&mut self) {
        if let Some(StateMismatch { namespace, name }) = self.view.take_mismatch() {
            tracing::error!(
                namespace,
                name,
                "update of a Service or policy does not match the local state; resubscribing"
            );
            self.uplink.resubscribe();
        }
    }

    async fn program(&mut self) -> Result<(), NetworkError> {
        let Some(pending) = self.view.take_due() else { return Ok(()) };
        let start = Instant::now();
        self.shared.publish_services(self.view.services(), &pending.services);
        if self.shared.config.makes == NetworkScope::Nothing {
            self.set_up(true);
            self.uplink.network_applied(pending.generation);
            return Ok(());
        }
        let v6 = self.view.v6(&self.shared.config.node_name);
        let (cluster_has_v6, v6) = (v6.is_some(), v6.filter(|_| sysctl::has_ipv6()));
        let has_pods = v6.is_some() || self.shared.config.cluster_cidr.is_some();
        let subnet = self.view.subnet(&self.shared.config.node_name).filter(|_| has_pods);
        self.shared.report_missing_v6(cluster_has_v6, v6.is_some());
        let local = self.node_networks(subnet, v6);
        // If the node's networks have changed, all rules are rebuilt.
        self.programmed =
            self.programmed.take().filter(|rules| rules.iter().map(ServiceTable::node_network).eq(&local));
        if self.shared.enforces_sources.send_replace(self.view.enforces_sources) != self.view.enforces_sources {
            self.programmed = None;
        }
        self.update_health_checks(&local, &pending);
        let has_changed = pending.nodes || !pending.services.is_empty() || self.programmed.is_none();
        if pending.nodes || self.programmed.is_none() || self.links.encryption_due_in().is_zero() {
            self.program_overlay(&local, subnet, v6).await?;
        }
        let change = self.take_pod_addresses();
        self.program_policies(&local).await?;
        self.program_services(&local, &pending).await?;
        self.limit_connections(&local).await?;
        self.renew_standby(&local).await;
        self.shared.pod_addresses.confirm(change);
        self.set_up(subnet.is_some() || self.shared.config.makes != NetworkScope::All);
        self.uplink.network_applied(pending.generation);
        self.status.iter().for_each(|status| status.record_sync(has_changed.then(|| start.elapsed())));
        Ok(())
    }

    fn set_up(&mut self, is_set_up: bool) {
        self.is_set_up = is_set_up;
        self.publish_readiness();
    }

    fn publish_readiness(&self) {
        let is_ready = self.is_set_up && !self.repairs.has_failed();
        self.shared.ready.send_if_modified(|ready| std::mem::replace(ready, is_ready) != is_ready);
    }

    /// Passes the addresses that CNI plugins have assigned to the policies. Returns the number of the latest change.
    fn take_pod_addresses(&mut self) -> u64 {
        let KnownAddresses { changes, pods } = self.pod_addresses.borrow_and_update().clone();
        if self.shared.config.makes != NetworkScope::All && self.addresses_change.replace(changes) != Some(changes) {
            self.view.policies.set_addresses(pods);
        }
        changes
    }

    async fn program_overlay(
        &mut self,
        local: &[NodeNetwork],
        subnet: Option<Ipv4Network>,
        v6: Option<NodeV6>,
    ) -> Result<(), NetworkError> {
        let is_built_in = self.shared.config.makes == NetworkScope::All;
        if !is_built_in && !self.view.announced().is_empty() {
            tracing::warn!("load balancer addresses are not announced when CNI plugins provide the network");
        }
        let routing = subnet.filter(|_| is_built_in).map(|subnet| self.routing(local, subnet, v6.is_some()));
        self.links.program(DesiredLinks { v6, routing }).await?;
        self.shared.v6.send_if_modified(|known| std::mem::replace(known, v6) != v6);
        Ok(())
    }

    fn routing(&self, local: &[NodeNetwork], subnet: Ipv4Network, has_v6: bool) -> Routing {
        let config = &self.shared.config;
        let local = local.iter().filter(|local| local.subnet.is_some());
        let services: Vec<IpNetwork> = local.flat_map(|local| &local.networks.services).copied().collect();
        let is_supported = |address: &&IpAddr| if address.is_ipv4() { config.cluster_cidr.is_some() } else { has_v6 };
        Routing {
            subnet,
            services,
            peers: self.view.peers(&config.node_name),
            encryption: self.view.encryption().map(str::to_owned),
            announced: self.view.announced().iter().filter(is_supported).copied().collect(),
        }
    }

    /// Must run before Services route traffic to a pod that has just been isolated.
    async fn program_policies(&mut self, local: &[NodeNetwork]) -> Result<(), NetworkError> {
        if local.len() > 1 {
            self.view.policies.enable_v6();
        }
        self.view.policies.forget_closed(|uid| self.shared.has_pod(uid));
        let name_server = node_local_service(self.view.services());
        self.view.policies.set_name_server(|family| name_server.as_ref()?.address(family));
        let script = match self.programmed {
            Some(_) => self.view.policies.take_changes(),
            None => self.view.policies.full_script(local.iter().map(|local| local.networks.services.as_slice())),
        };
        if script.is_empty() { Ok(()) } else { self.tables.load(&script).await }
    }

    /// Updates the local endpoint counts that load balancers check.
    fn update_health_checks(&mut self, local: &[NodeNetwork], pending: &PendingChanges) {
        for name in pending.services.keys() {
            self.health.set(name, self.view.services().get(name), local);
        }
    }

    async fn program_services(&mut self, local: &[NodeNetwork], pending: &PendingChanges) -> Result<(), NetworkError> {
        let senders = pending.nodes.then(|| self.senders());
        let Some(programmed) = &mut self.programmed else { return self.replace_services(local).await };
        let ports = self.view.unreserved(self.host_ports.borrow_and_update().all());
        let (dns_service, name_server) = (node_local_service_name(), node_local_service(self.view.services()));
        let mut transactions = Vec::new();
        for rules in programmed {
            let dns_service = [(&dns_service, name_server.as_ref(), &ServiceDelta::Whole)];
            let services = rules.update_changed(changed(&self.view, &pending.services).chain(dns_service));
            let nodes = senders.as_ref().map(|senders| rules.update_nodes(senders));
            let updates = [services, rules.update_host_ports(&ports)].into_iter().chain(nodes);
            transactions.extend(updates.map(|transaction| (rules.node_network().clone(), transaction)));
        }
        for (local, transaction) in transactions {
            self.change(transaction, &local).await?;
        }
        Ok(())
    }

    async fn change(&mut self, transaction: Transaction, local: &NodeNetwork) -> Result<(), NetworkError> {
        if !transaction.is_empty() {
            self.tables.change(&transaction).await?;
        }
        clear_stale_flows(transaction, local).await;
        Ok(())
    }

    async fn replace_services(&mut self, local: &[NodeNetwork]) -> Result<(), NetworkError> {
        let ports = self.view.unreserved(self.host_ports.borrow_and_update().all());
        let senders = self.senders();
        let (dns_service, name_server) = (node_local_service_name(), node_local_service(self.view.services()));
        let program = |local: &NodeNetwork| {
            let mut rules = ServiceTable::new(local.clone());
            let services = self.view.services().iter().map(|(name, service)| (name, Some(service)));
            rules.update(services.chain([(&dns_service, name_server.as_ref())]));
            rules.update_host_ports(&ports);
            rules.update_nodes(&senders);
            rules
        };
        let programmed: Vec<ServiceTable> = local.iter().map(program).collect();
        let script = self.services_script(&programmed);
        self.tables.load(&script).await?;
        for rules in &programmed {
            // Endpoints that were removed while the rules were not tracked appear in no transaction.
            let (endpoints, pods) = (rules.udp_endpoints(), rules.node_network().networks.cluster);
            let is_translated_to_pod =
                move |flow: &Flow| flow.service != flow.endpoint && pods.contains(flow.endpoint.address);
            clear_flows(rules.node_network().family(), move |flow| {
                is_translated_to_pod(flow) && !endpoints.contains(&flow.endpoint)
            })
            .await;
        }
        self.programmed = Some(programmed);
        Ok(())
    }

    /// Returns the script that replaces the Services' tables, including the rules that validate traffic from pods and
    /// other machines.
    fn services_script(&self, programmed: &[ServiceTable]) -> String {
        let forged = if self.view.enforces_sources { SpoofingPolicy::Drop } else { SpoofingPolicy::Report };
        let table = |rules: &ServiceTable| {
            let (family, pods) = (rules.node_network().family(), rules.node_network().networks.cluster);
            let mut parts = vec![
                rules.full_script(),
                packet_checks::connection_limit(family),
                packet_checks::over_share(family, &self.limited),
                packet_checks::dns_limit(family),
            ];
            if self.shared.config.makes == NetworkScope::All {
                parts.extend([packet_checks::source_checks(pods, forged), packet_checks::overlay_checks(pods)]);
            }
            parts.concat()
        };
        programmed.iter().map(table).collect()
    }

    async fn limit_connections(&mut self, local: &[NodeNetwork]) -> Result<(), NetworkError> {
        let pods = self.over_share.borrow_and_update().clone();
        if pods == self.limited {
            return Ok(());
        }
        self.limited = pods;
        let script: String =
            local.iter().map(|local| packet_checks::over_share(local.family(), &self.limited)).collect();
        self.tables.load(&script).await
    }

    /// Creates the standby copies if there are none. The primary tables must be up to date.
    async fn renew_standby(&mut self, local: &[NodeNetwork]) {
        if self.tables.needs_standby() {
            let policies = self.view.policies.full_script(local.iter().map(|local| local.networks.services.as_slice()));
            let services = self.services_script(self.programmed.as_deref().unwrap_or_default());
            self.tables.start_standby(&[policies, services].concat()).await;
        }
    }

    /// Returns the source addresses of other nodes, for both plain and encrypted traffic. If CNI plugins provide the
    /// network, this is their responsibility.
    fn senders(&self) -> BTreeSet<IpAddr> {
        let NetworkState { config, node_sources: senders, .. } = &*self.shared;
        let peers = if config.makes == NetworkScope::All { self.view.peers(&config.node_name) } else { Vec::new() };
        let found: BTreeSet<IpAddr> =
            peers.iter().flat_map(|peer| [peer.at.underlay, encryption::tunnel_of(peer)]).collect();
        senders.send_replace(found.clone());
        found
    }

    /// Returns this node's networks in each of its IP families, IPv4 first. IPv4 is always included, because policies
    /// must also apply to a pod that assigns itself an IPv4 address.
    fn node_networks(&self, subnet: Option<Ipv4Network>, v6: Option<NodeV6>) -> Vec<NodeNetwork> {
        let v6 = v6.map(|NodeV6 { ranges, subnet }| NodeNetwork {
            networks: Networks::new(ranges.pods.into(), ranges.services.into(), &self.view.added_services()),
            subnet: Some(subnet.into()),
            node: self.shared.config.node.of_family(Family::V6),
        });
        [self.ipv4_network(subnet)].into_iter().chain(v6).collect()
    }

    fn ipv4_network(&self, subnet: Option<Ipv4Network>) -> NodeNetwork {
        let config = &self.shared.config;
        let [pods, services] =
            [config.cluster_cidr, config.service_cidr].map(|range| range.unwrap_or(PLACEHOLDER_CIDR).into());
        let networks = Networks::new(pods, services, &self.view.added_services());
        let subnet = subnet.filter(|subnet| !is_pseudo_address(subnet.network())).map(Into::into);
        NodeNetwork { networks, subnet, node: config.node.of_family(Family::V4) }
    }
}

/// Returns a script that removes the tables that an agent created before the network was handed over to CNI plugins.
fn delete_tables_script(has_ipv6: bool) -> String {
    let node_networks = ["ip", "ip6"].into_iter().take(if has_ipv6 { 2 } else { 1 });
    let tables = node_networks.flat_map(|family| [TABLE, policy::TABLE].map(|table| format!("table {family} {table}")));
    tables.map(|table| format!("{table}\ndelete {table}\n")).collect()
}

/// Deletes the conntrack entries of flows to endpoints that this transaction removed, and of untranslated flows to
/// ports that it now forwards.
async fn clear_stale_flows(transaction: Transaction, local: &NodeNetwork) {
    let mut stale = transaction.newly_forwarded_udp(local);
    stale.extend(transaction.stale_udp);
    if !stale.is_empty() {
        clear_flows(transaction.family, move |flow| stale.contains(&StaleUdpTarget { endpoint: flow.endpoint })).await;
    }
}

/// Deletes stale conntrack entries. A failure does not block the network: the entries then expire by their own
/// timeouts.
async fn clear_flows(family: Family, stale: impl Fn(&Flow) -> bool + Send + 'static) {
    let cleared = task::spawn_blocking(move || conntrack::clear(family, stale)).await;
    match cleared.map_err(std::io::Error::other).flatten() {
        Ok(0) => {}
        Ok(flows) => tracing::debug!(flows, "deleted conntrack entries of UDP flows to removed endpoints"),
        Err(error) => {
            tracing::warn!(%error, "failed to delete conntrack entries; UDP flows to removed endpoints may continue for a while")
        }
    }
}

fn changed<'a>(
    view: &'a NetworkView,
    services: &'a BTreeMap<ServiceName, ServiceDelta>,
) -> impl Iterator<Item = (&'a ServiceName, Option<&'a Service>, &'a ServiceDelta)> {
    services.iter().map(|(name, changed)| (name, view.services().get(name), changed))
}
