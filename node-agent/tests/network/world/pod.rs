//! Pods with servers in them.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Instant;

use k8s_openapi::api::core::v1::PodSpec;
use xebec_node_agent::network::{NewPod, PodNetwork};

use super::node::Node;
use super::talk::{Answer, Talker, any, ask_all_from, ask_from, serve_in, serve_udp_in};
use super::{CONNECT, PORT, inside, ip, path_of};

/// A pod: a namespace with a server in it.
pub(crate) struct Pod {
    pub(crate) uid: String,
    namespace: String,
    pub(crate) address: String,
    /// Its address of IPv6 beside that, where it has one.
    pub(crate) v6: Option<String>,
}

impl Pod {
    pub(crate) fn attach(node: &Node, name: &str) -> Pod {
        Pod::attach_by(node, name, node.network().clone())
    }

    pub(crate) fn attach_by(node: &Node, name: &str, network: Arc<dyn PodNetwork>) -> Pod {
        let namespace = node.world.namespace(name);
        let (path, uid) = (path_of(&namespace), format!("uid-{name}"));
        let of = uid.clone();
        let addresses = node.run(async move {
            let spec = PodSpec::default();
            let pod = NewPod { uid: &of, namespace: "default", name: "pod", spec: &spec };
            let first = network.attach(pod, &path).await.unwrap();
            assert_eq!(network.attach(pod, &path).await.unwrap(), first, "attaching twice changes nothing");
            first
        });
        serve_in(&namespace, name, PORT);
        serve_udp_in(&namespace, name, PORT);
        let v6 = addresses.v6.map(|address| address.to_string());
        Pod { uid, namespace, address: addresses.first.to_string(), v6 }
    }

    pub(crate) fn endpoint(&self) -> String {
        SocketAddr::new(self.address.parse().unwrap(), PORT).to_string()
    }

    /// The same over IPv6.
    pub(crate) fn endpoint_v6(&self) -> String {
        format!("[{}]:{PORT}", self.v6.as_deref().expect("the pod has IPv6"))
    }

    pub(crate) fn ask(&self, address: &str) -> std::io::Result<Answer> {
        ask_from(&self.namespace, address)
    }

    pub(crate) fn ask_all(&self, address: &str) -> BTreeSet<String> {
        ask_all_from(&self.namespace, address)
    }

    /// What `work` finds out in this pod.
    pub(crate) fn inside<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        inside(&self.namespace, work)
    }

    /// From now on it can send from this address too.
    pub(crate) fn add_address(&self, address: &str) {
        let no_wait = address.contains(':').then_some("nodad");
        let command = ["-n", &self.namespace, "address", "add", address, "dev", "eth0"];
        ip(&command.into_iter().chain(no_wait).collect::<Vec<_>>());
    }

    /// From now on it sends to the node what is for loopback.
    pub(crate) fn takes_loopback_for_the_nodes(&self) {
        ip(&["-n", &self.namespace, "address", "delete", "127.0.0.1/8", "dev", "lo"]);
        ip(&["-n", &self.namespace, "route", "add", "127.0.0.0/8", "via", "169.254.1.1", "dev", "eth0"]);
        let setting = "/proc/sys/net/ipv4/conf/eth0/route_localnet";
        inside(&self.namespace, move || std::fs::write(setting, "1").unwrap());
    }

    /// A UDP client in this pod.
    pub(crate) fn talk_to(&self, address: &str) -> Talker {
        let address: SocketAddr = address.parse().unwrap();
        Talker(inside(&self.namespace, move || {
            let any: IpAddr = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { any() };
            let socket = UdpSocket::bind((any, 0)).unwrap();
            socket.connect(address).unwrap();
            socket.set_read_timeout(Some(CONNECT)).unwrap();
            socket
        }))
    }
}

/// There is no such pod, and the one who asks learns it.
pub(crate) fn nobody_answers(pod: &Pod, address: &str) {
    let started = Instant::now();
    let error = pod.ask(address).expect_err("nobody is there");
    assert!(started.elapsed() < CONNECT, "{error}: told at once, not by a timeout");
}
