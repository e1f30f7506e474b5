//! Property test of the projection together with an agent: after any sequence of Service and slice changes, the agent
//! has the current endpoints, and its rules equal those built from a full sync.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use xebec_node_plan::network::nft::{Networks, NodeNetwork, NodeTopology, ServiceTable, Services};
use xebec_node_plan::network::service::{Hint, HintTarget, Protocol, Service};
use xebec_proto::v1::{EndpointHint, NetworkService, ServiceName};

use super::*;

/// Name, protocol and number of ports. Each Service or slice has a non-empty prefix of this list.
const PORTS: [(&str, &str, u16); 3] = [("http", "TCP", 80), ("dns", "UDP", 53), ("dns-tcp", "TCP", 53)];

#[derive(Debug, Clone)]
enum Action {
    Service { service: u8, ports: usize, is_local: bool },
    DeleteService(u8),
    Slice { slice: u8, service: u8, endpoints: Vec<(u8, Condition)>, ports: usize, is_hinted: bool },
    DeleteSlice(u8),
}

#[derive(Debug, Clone, Copy)]
enum Condition {
    Ready,
    Unready,
    Terminating,
}

fn condition() -> impl Strategy<Value = Condition> {
    prop_oneof![Just(Condition::Ready), Just(Condition::Unready), Just(Condition::Terminating)]
}

fn action() -> impl Strategy<Value = Action> {
    let ports = || 1..=PORTS.len();
    let slice = (0..4u8, 0..2u8, vec((1..12u8, condition()), 0..8), ports(), any::<bool>());
    let slice = slice.prop_map(|(slice, service, endpoints, ports, is_hinted)| Action::Slice {
        slice,
        service,
        endpoints,
        ports,
        is_hinted,
    });
    prop_oneof![
        1 => (0..2u8, ports(), any::<bool>())
            .prop_map(|(service, ports, is_local)| Action::Service { service, ports, is_local }),
        1 => (0..2u8).prop_map(Action::DeleteService),
        6 => slice,
        1 => (0..4u8).prop_map(Action::DeleteSlice),
    ]
}

impl Action {
    fn apply(&self, scenario: &mut Scenario) -> Vec<Outgoing> {
        match self {
            Action::Service { service, ports, is_local } => {
                let policy = json!(if *is_local { "Local" } else { "Cluster" });
                scenario.put_at(0, with(random_service(*service, *ports), "/spec/internalTrafficPolicy", policy))
            }
            Action::DeleteService(service) => scenario.delete_at(0, Resource::SERVICES, &format!("s{service}")),
            Action::Slice { slice, service, endpoints, ports, is_hinted } => {
                let value =
                    with(random_slice(endpoints, *ports, *is_hinted), "/metadata/name", json!(format!("slice{slice}")));
                let labels = json!({"kubernetes.io/service-name": format!("s{service}")});
                scenario.put_at(0, with(value, "/metadata/labels", labels))
            }
            Action::DeleteSlice(slice) => scenario.delete_at(0, Resource::ENDPOINT_SLICES, &format!("slice{slice}")),
        }
    }
}

fn random_service(service: u8, ports: usize) -> Value {
    let port = |(name, protocol, port): &(&str, &str, u16)| {
        let node_port = 30_000 + 100 * u16::from(service) + port;
        json!({"name": name, "protocol": protocol, "port": port, "nodePort": node_port})
    };
    let ports: Vec<Value> = PORTS[..ports].iter().map(port).collect();
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": format!("s{service}"), "namespace": "shop"},
        "spec": {"clusterIP": format!("10.43.0.{service}"), "ports": ports}})
}

/// If `is_hinted`, each endpoint has a hint for one of three zones.
fn random_slice(endpoints: &[(u8, Condition)], ports: usize, is_hinted: bool) -> Value {
    let endpoint = |(host, condition): &(u8, Condition)| {
        let conditions = match condition {
            Condition::Ready => json!({"ready": true}),
            Condition::Unready => json!({"ready": false}),
            Condition::Terminating => json!({"ready": false, "serving": true, "terminating": true}),
        };
        let zones = is_hinted.then(|| json!([{"name": format!("z{}", host % 3)}]));
        json!({"addresses": [format!("10.42.0.{host}")], "conditions": conditions, "hints": {"forZones": zones}})
    };
    let port =
        |(name, protocol, port): &(&str, &str, u16)| json!({"name": name, "protocol": protocol, "port": port + 8000});
    let endpoints: Vec<Value> = endpoints.iter().map(endpoint).collect();
    let ports: Vec<Value> = PORTS[..ports].iter().map(port).collect();
    with(with(slice(&[]), "/endpoints", json!(endpoints)), "/ports", json!(ports))
}

/// The state that an agent builds from the messages that it receives.
struct Agent {
    services: Services,
    rules: ServiceTable,
}

/// The Services of a node in one of the zones.
fn services() -> Services {
    let mut services = Services::default();
    services.set_topology(NodeTopology { node: "n1".into(), zone: "z1".into() });
    services
}

fn rules() -> ServiceTable {
    let networks =
        Networks { cluster: "10.42.0.0/16".parse().unwrap(), services: vec!["10.43.0.0/16".parse().unwrap()] };
    ServiceTable::new(NodeNetwork { networks, subnet: Some("10.42.0.0/29".parse().unwrap()), node: None })
}

impl Agent {
    fn receive(&mut self, item: &NetworkItem) {
        match item {
            NetworkItem::Service(service) => self.services.set(name(service.name.as_ref()), read(service)),
            NetworkItem::ServiceRemoved(removed) => self.services.remove(&name(Some(removed))),
            NetworkItem::Endpoints(change) => {
                let service = name(change.service.as_ref());
                for port in &change.ports {
                    let [endpoints, leaving] = read_change(port);
                    assert!(self.services.change_endpoints(&service, &endpoints), "{change:?}");
                    assert!(self.services.change_terminating(&service, &leaving), "{change:?}");
                }
                let [added, removed] = [&change.hints_added, &change.hints_removed].map(|hints| read_hints(hints));
                self.services.change_hints(&service, added, &removed);
            }
            other => panic!("{other:?}"),
        }
    }

    fn program(&mut self) {
        let changed = self.services.take_changed();
        let all = self.services.all();
        self.rules.update_changed(changed.iter().map(|(name, changed)| (name, all.get(name), changed)));
    }
}

fn name(name: Option<&ServiceName>) -> xebec_node_plan::network::service::ServiceName {
    let ServiceName { namespace, name } = name.unwrap().clone();
    xebec_node_plan::network::service::ServiceName { namespace, name }
}

fn read(service: &NetworkService) -> Service {
    let port = |port: &xebec_proto::v1::NetworkPort| xebec_node_plan::network::service::Port {
        name: port.name.clone(),
        protocol: Protocol::parse(&port.protocol).unwrap(),
        port: port.port.try_into().unwrap(),
        node_port: port.node_port.try_into().unwrap(),
        endpoints: read_endpoints(&port.endpoints),
    };
    let leaving = service.ports.iter().map(|received| (port(received).key(), read_endpoints(&received.leaving)));
    Service {
        cluster_ip: Some(service.cluster_ip.parse().unwrap()),
        affinity_seconds: service.affinity_seconds,
        internal_local: service.internal_local,
        ports: service.ports.iter().map(port).collect(),
        hints: read_hints(&service.hints),
        leaving: leaving.filter(|(_, leaving)| !leaving.is_empty()).collect(),
        ..Service::default()
    }
}

fn read_hints(hints: &[EndpointHint]) -> BTreeSet<Hint> {
    let hint = |hint: &EndpointHint| Hint {
        address: hint.address.parse().unwrap(),
        audience: HintTarget::Zone(hint.zone.clone()),
    };
    hints.iter().map(hint).collect()
}

/// Returns the changes of a port's ready and terminating endpoints.
fn read_change(port: &PortEndpoints) -> [xebec_node_plan::network::service::EndpointsChange; 2] {
    [(&port.added, &port.removed), (&port.leaving_added, &port.leaving_removed)].map(|(added, removed)| {
        xebec_node_plan::network::service::EndpointsChange {
            port: port.name.clone(),
            protocol: Protocol::parse(&port.protocol).unwrap(),
            added: read_endpoints(added),
            removed: read_endpoints(removed),
        }
    })
}

fn read_endpoints(endpoints: &[Endpoint]) -> BTreeSet<xebec_node_plan::network::service::Endpoint> {
    let endpoint = |stored: &Endpoint| xebec_node_plan::network::service::Endpoint {
        address: stored.address.parse().unwrap(),
        port: stored.port.try_into().unwrap(),
    };
    endpoints.iter().map(endpoint).collect()
}

/// Returns the Services as a newly subscribed agent receives them.
fn full_sync(scenario: &Scenario) -> Services {
    let mut services = services();
    for item in scenario.projection.network.all() {
        let NetworkItem::Service(service) = item else { panic!("{item:?}") };
        services.set(name(service.name.as_ref()), read(&service));
    }
    services.take_changed();
    services
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn incremental_updates_match_a_full_sync(actions in vec(action(), 1..40)) {
        let (mut scenario, mut agent) = (scenario(), Agent { services: services(), rules: rules() });
        let mut expected_rules = rules();
        for action in &actions {
            for Outgoing { message, .. } in action.apply(&mut scenario) {
                let Message::NetworkChange(received) = message else { panic!("{message:?}") };
                agent.receive(&received.change.unwrap());
            }
            agent.program();
            let full_sync = full_sync(&scenario);
            assert_eq!(agent.services.all(), full_sync.all());
            let names = ["s0", "s1"].map(|name| xebec_node_plan::network::service::ServiceName { namespace: "shop".into(), name: name.into() });
            expected_rules.update(names.iter().map(|name| (name, full_sync.all().get(name))));
            assert_eq!(agent.rules.full_script(), expected_rules.full_script());
        }
    }
}
