//! Dual-stack and IPv6 clusters. An IPv4 cluster becomes dual-stack, permanently, when a master restarts with IPv6
//! CIDRs. Masters may communicate over IPv6 regardless of the CIDRs. A cluster may also be IPv6-only.

use std::path::Path;

use serde_json::{Value, json};
use xebec_control_plane::server::{Master, ServerConfig, ServerError};
use xebec_test_support::skip;

use crate::support::*;

const POD_CIDRS: &str = "10.42.0.0/16,fd00:42::/56";
const SERVICE_CIDRS: &str = "10.43.0.0/16,fd00:43::/112";

/// Returns the configuration that restarts a master with the pod CIDRs `pods` and dual-stack Service CIDRs.
fn restart_with_cidrs(data_dir: &Path, pods: &str) -> ServerConfig {
    ServerConfig {
        cluster_cidr: pods.parse().unwrap(),
        service_cidr: SERVICE_CIDRS.parse().unwrap(),
        ..restart_config(data_dir)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_becomes_dual_stack_and_stays_so_after_restart() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}});
    assert_eq!(rest(&master, &admin(&master), "POST", "/api/v1/nodes", Some(node)).await.0, 201);
    wait_for_cidrs(&master, &["10.42.0.0/24"], &["10.43.0.0/16"]).await;
    let namespace = async || (get(&master, &admin(&master), "/api/v1/namespaces/default").await.0 == 200).then_some(());
    eventually("the default namespace exists", namespace).await;
    assert_eq!(create_dual_stack_service(&master, "early").await.0, 422);
    master.shutdown().await;

    let other = Master::start(restart_with_cidrs(dir.path(), "10.9.0.0/16,fd00:42::/56")).await;
    assert!(matches!(other, Err(ServerError::OtherNetwork { .. })));
    for (name, config) in
        [("with-cidrs", restart_with_cidrs(dir.path(), POD_CIDRS)), ("without-cidrs", restart_config(dir.path()))]
    {
        let master = Master::start(config).await.unwrap();
        ready(&master).await;
        wait_for_cidrs(&master, &["10.42.0.0/24", "fd00:42::/64"], &["10.43.0.0/16", "fd00:43::/112"]).await;
        let (code, service) = create_dual_stack_service(&master, name).await;
        assert_eq!((code, &service["spec"]["ipFamilies"]), (201, &json!(["IPv4", "IPv6"])), "{service}");
        assert!(service["spec"]["clusterIPs"][1].as_str().unwrap().starts_with("fd00:43::"), "{service}");
        master.shutdown().await;
    }
}

/// CIDRs configured on one master apply to the whole cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn master_with_mismatched_cidrs_is_rejected() {
    let [dir1, dir2] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let m1 = Master::start(init_config(dir1.path(), "m1")).await.unwrap();
    let join_token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(joining_config(dir2.path(), "m2", &m1, join_token)).await.unwrap();
    m1.shutdown().await;
    let m1 = Master::start(restart_with_cidrs(dir1.path(), POD_CIDRS)).await.unwrap();
    m2.shutdown().await;
    let other = Master::start(restart_with_cidrs(dir2.path(), "10.42.0.0/16,fd00:44::/56")).await;
    assert!(matches!(other, Err(ServerError::OtherNetwork { known, .. }) if known == POD_CIDRS));
    let m2 = Master::start(restart_with_cidrs(dir2.path(), POD_CIDRS)).await.unwrap();
    eventually("a dual-stack Service is created", async || {
        (create_dual_stack_service(&m2, "web").await.0 == 201).then_some(())
    })
    .await;
    m2.shutdown().await;
    m1.shutdown().await;
}

fn has_ipv6() -> bool {
    let has_ipv6 = std::net::TcpListener::bind("[::1]:0").is_ok();
    if !has_ipv6 {
        skip::because("IPv6");
    }
    has_ipv6
}

/// Changes `config` to listen and advertise on IPv6 loopback.
fn on_ipv6(config: ServerConfig) -> ServerConfig {
    let free = "[::1]:0".parse().unwrap();
    ServerConfig { listen: free, peer_listen: free, advertise_address: "::1".to_owned(), ..config }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ipv6_only_cluster_allocates_ipv6_addresses() {
    if !has_ipv6() {
        return;
    }
    let [dir1, dir2] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (cluster_cidr, service_cidr) = ("fd00:42::/56".parse().unwrap(), "fd00:43::/112".parse().unwrap());
    let config = ServerConfig { cluster_cidr, service_cidr, ..on_ipv6(init_config(dir1.path(), "m1")) };
    let m1 = Master::start(config).await.unwrap();
    ready(&m1).await;
    create_with_retry(&m1, "/api/v1/nodes", json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}}))
        .await;
    let join_token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(on_ipv6(joining_config(dir2.path(), "m2", &m1, join_token))).await.unwrap();
    let service =
        |spec: Value| json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec});
    let spec = json!({"selector": {"app": "till"}, "ports": [{"port": 80}]});
    create_with_retry(&m2, "/api/v1/namespaces/default/services", service(spec)).await;
    m2.shutdown().await;
    m1.shutdown().await;

    let other = Master::start(restart_with_cidrs(dir1.path(), POD_CIDRS)).await;
    assert!(matches!(other, Err(ServerError::OtherNetwork { known, .. }) if known == "fd00:42::/56"));
    let (m1, m2) = tokio::join!(Master::start(restart_config(dir1.path())), Master::start(restart_config(dir2.path())));
    let [m1, m2] = [m1, m2].map(Result::unwrap);
    ready(&m1).await;
    ready(&m2).await;
    wait_for_cidrs(&m1, &["fd00:42::/64"], &["fd00:43::/112"]).await;
    for (name, address) in [("kubernetes", "fd00:43::1"), ("web", "fd00:43::")] {
        let service = get(&m2, &admin(&m2), &format!("/api/v1/namespaces/default/services/{name}")).await.1;
        assert_eq!(service["spec"]["ipFamilies"], json!(["IPv6"]), "{service}");
        assert!(service["spec"]["clusterIP"].as_str().unwrap().starts_with(address), "{service}");
    }
    m2.shutdown().await;
    m1.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn masters_reach_each_other_by_ipv6() {
    if !has_ipv6() {
        return;
    }
    let [dir1, dir2] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let m1 = Master::start(on_ipv6(init_config(dir1.path(), "m1"))).await.unwrap();
    let join_token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(on_ipv6(joining_config(dir2.path(), "m2", &m1, join_token))).await.unwrap();
    assert!(m2.api_address().starts_with("[::1]:"), "{}", m2.api_address());
    create_with_retry(&m2, "/api/v1/namespaces/default/configmaps", config_map("by-ipv6")).await;
    m2.shutdown().await;
    m1.shutdown().await;
}

/// Creates a Service that requires dual-stack.
async fn create_dual_stack_service(master: &Master, name: &str) -> (u16, Value) {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
        "spec": {"ipFamilyPolicy": "RequireDualStack", "selector": {"app": "till"}, "ports": [{"port": 80}]}});
    rest(master, &admin(master), "POST", "/api/v1/namespaces/default/services", Some(service)).await
}

async fn wait_for_cidrs(master: &Master, pods: &[&str], services: &[&str]) {
    let admin = admin(master);
    let cidrs_match = async || {
        let node = get(master, &admin, "/api/v1/nodes/n1").await.1;
        let range = get(master, &admin, "/apis/networking.k8s.io/v1/servicecidrs/kubernetes").await.1;
        (node["spec"]["podCIDRs"] == json!(pods) && range["spec"]["cidrs"] == json!(services)).then_some(())
    };
    eventually("the pod and Service CIDRs match", cidrs_match).await;
}
