//! Operator tasks: removing and rejoining members, snapshots, disaster recovery and metrics.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use sha2::{Digest, Sha256};
use xebec_control_plane::server::{Master, MembershipLoss, ServerConfig, ServerError, StartOptions, disaster};
use xebec_proto::v1::{
    ClusterStatusRequest, ClusterStatusResponse, CreateTokenRequest, HashCheckRequest, RemoveMemberRequest, Role,
    SnapshotRequest, TransferLeaderRequest,
};

use crate::support::*;

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

async fn status(master: &Master) -> ClusterStatusResponse {
    cluster(master).await.status(ClusterStatusRequest {}).await.unwrap().into_inner()
}

async fn write(master: &Master, name: &str) {
    let written = async || {
        let (code, _) = rest(master, &admin(master), "POST", CONFIG_MAPS, Some(config_map(name))).await;
        matches!(code, 201 | 409).then_some(())
    };
    eventually("a write is accepted", written).await;
}

async fn wait_for(master: &Master, name: &str) {
    let path = format!("{CONFIG_MAPS}/{name}");
    eventually("the object exists", async || (get(master, &admin(master), &path).await.0 == 200).then_some(())).await;
}

async fn start_three_masters(dirs: &[tempfile::TempDir; 3]) -> [Master; 3] {
    let m1 = Master::start(init_config(dirs[0].path(), "m1")).await.unwrap();
    let token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(joining_config(dirs[1].path(), "m2", &m1, token.clone())).await.unwrap();
    let m3 = Master::start(joining_config(dirs[2].path(), "m3", &m2, token)).await.unwrap();
    [m1, m2, m3]
}

fn dirs() -> [tempfile::TempDir; 3] {
    [(); 3].map(|()| tempfile::tempdir().unwrap())
}

async fn join_config(master: &Master) -> ServerConfig {
    let request = CreateTokenRequest { role: Role::Server.into(), ..CreateTokenRequest::default() };
    let token = cluster(master).await.create_token(request).await.unwrap().into_inner().token;
    joining_config(Path::new(""), "m3", master, token.parse().unwrap())
}

async fn transfer_leadership(master: &Master, to: &str) {
    let request = TransferLeaderRequest { to: to.to_owned() };
    let leader = cluster(master).await.transfer_leader(request).await.unwrap().into_inner().leader.unwrap();
    assert_eq!(leader.name, to);
}

/// A removed master, even the leader, detects its removal, stops and reports why. With a token it can rejoin under its
/// old name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_master_stops_and_may_join_again() {
    let dirs = dirs();
    let [m1, m2, m3] = start_three_masters(&dirs).await;
    transfer_leadership(&m1, "m3").await;
    let old = status(&m1)
        .await
        .members
        .iter()
        .filter_map(|entry| entry.member.clone())
        .find(|entry| entry.name == "m3")
        .unwrap();
    let removal = RemoveMemberRequest { member: "m3".to_owned() };
    let response = cluster(&m1).await.remove_member(removal.clone()).await.unwrap().into_inner();
    assert_eq!((response.removed.unwrap().id, response.members.len()), (old.id, 2));
    let second_removal = cluster(&m2).await.remove_member(removal).await.unwrap_err();
    assert_eq!(second_removal.code(), tonic::Code::NotFound);
    let loss = tokio::time::timeout(TIMEOUT, m3.membership_lost()).await.expect("the master detects its removal");
    assert_eq!(loss, MembershipLoss::Removed);
    assert!(matches!(m3.step_down(loss).await, Err(ServerError::Removed { .. })));
    assert!(matches!(Master::start(restart_config(dirs[2].path())).await.err(), Some(ServerError::Removed { .. })));
    let join = join_config(&m2).await.join;
    let m3 = Master::start(ServerConfig { join, ..config(dirs[2].path(), "m3") }).await.unwrap();
    let members = status(&m3).await.members;
    let new = members.iter().filter_map(|entry| entry.member.clone()).find(|entry| entry.name == "m3").unwrap();
    assert!(new.id != old.id && members.len() == 3, "{members:?}");
    write(&m3, "after").await;
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}

/// A member whose store was wiped is rejected until it is removed from the cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_master_that_lost_its_disk_joins_as_a_new_member() {
    let dirs = dirs();
    let [m1, m2, m3] = start_three_masters(&dirs).await;
    m3.shutdown().await;
    std::fs::remove_dir_all(dirs[2].path().join("store")).unwrap();
    let refused = Master::start(restart_config(dirs[2].path())).await.err();
    assert!(matches!(refused, Some(ServerError::Emptied { .. })), "{refused:?}");
    let fresh = tempfile::tempdir().unwrap();
    let join = join_config(&m1).await.join;
    let early = Master::start(ServerConfig { join: join.clone(), ..config(fresh.path(), "m3") }).await.err();
    assert!(early.is_some_and(|error| format!("{error:?}").contains("m3")), "the name is taken");
    cluster(&m2).await.remove_member(RemoveMemberRequest { member: "m3".to_owned() }).await.unwrap();
    let m3 = Master::start(ServerConfig { join, ..config(fresh.path(), "m3") }).await.unwrap();
    write(&m3, "after").await;
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}

/// Waits until each master has recorded the others' addresses, which takes a few seconds.
async fn wait_for_recorded_addresses(dirs: &[tempfile::TempDir; 3]) {
    let addresses =
        |dir: &tempfile::TempDir| std::fs::read_to_string(dir.path().join("masters.json")).unwrap_or_default();
    let recorded = || dirs.iter().all(|dir| addresses(dir).matches("127.0.0.1").count() == 3);
    eventually("the addresses are recorded", async || recorded().then_some(())).await;
}

/// Bits are flipped in the middle of one master's log. Alone, the master fails to start and changes nothing. Once the
/// others are running, it rejoins as a new member and has every acknowledged write.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn master_with_corrupt_wal_rejoins_automatically() {
    let dirs = dirs();
    let [m1, m2, m3] = start_three_masters(&dirs).await;
    write(&m3, "before").await;
    wait_for(&m3, "before").await;
    let old = status(&m1).await;
    wait_for_recorded_addresses(&dirs).await;
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
    corrupt_wal(dirs[2].path());
    let refused = Master::start(restart_config(dirs[2].path()))
        .await
        .err()
        .expect("startup fails while no other master is running");
    let message = refused.to_string();
    assert!(matches!(refused, ServerError::Damaged { .. }) && message.contains("Start the others"), "{message}");
    assert!(dirs[2].path().join("store").exists() && !dirs[2].path().join("store.old").exists());

    let m1 = Master::start(restart_config(dirs[0].path())).await.unwrap();
    let m2 = Master::start(restart_config(dirs[1].path())).await.unwrap();
    write(&m1, "without-m3").await;
    let m3 = Master::start(restart_config(dirs[2].path())).await.unwrap();
    for name in ["before", "without-m3"] {
        wait_for(&m3, name).await;
    }
    write(&m3, "after").await;
    let new = status(&m3).await;
    let id = |status: &ClusterStatusResponse| {
        status
            .members
            .iter()
            .filter_map(|entry| entry.member.clone())
            .find(|entry| entry.name == "m3")
            .map(|entry| entry.id)
    };
    let voters = new.members.iter().filter(|entry| entry.member.as_ref().is_some_and(|member| member.voter)).count();
    assert!(voters == 3 && id(&new) != id(&old) && new.cluster_id == old.cluster_id, "{new:?}");
    assert!(dirs[2].path().join("store.old").exists(), "the damaged store is kept");
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}

/// Flips bits in the middle of the written part of the first WAL segment.
fn corrupt_wal(data_dir: &Path) {
    let segment = std::fs::read_dir(data_dir.join("store/wal")).unwrap().map(|entry| entry.unwrap().path());
    let segment = segment.filter(|path| path.extension().is_some_and(|name| name == "seg")).min().unwrap();
    let mut bytes = std::fs::read(&segment).unwrap();
    let written = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    bytes[written / 2 / 8 * 8..][..8].iter_mut().for_each(|byte| *byte ^= 4);
    std::fs::write(segment, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn api_host_that_is_removed_after_a_recovery_stays_removed() {
    let dir = tempfile::tempdir().unwrap();
    let kubeconfig_has_host = async |config, flag: Option<Option<&str>>| {
        let mut options = StartOptions::default();
        options.api_host = flag.map(|host| host.map(str::to_owned));
        let master = Master::start_with(config, options).await.unwrap();
        ready(&master).await;
        let cluster_id = status(&master).await.cluster_id;
        let is_saved = async || std::fs::read_to_string(dir.path().join("api.json")).ok()?.find(&cluster_id);
        eventually("the setting is saved for this cluster", is_saved).await;
        let kubeconfig = std::fs::read_to_string(master.admin_kubeconfig()).unwrap();
        master.shutdown().await;
        kubeconfig.contains("api.example")
    };
    assert!(kubeconfig_has_host(init_config(dir.path(), "m1"), Some(Some("api.example"))).await);
    disaster::recover(dir.path()).await.unwrap();
    assert!(!kubeconfig_has_host(restart_config(dir.path()), Some(None)).await);
    assert!(!kubeconfig_has_host(restart_config(dir.path()), None).await);
}

/// One of three masters is recovered. The others join the recovered cluster automatically when they start.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_masters_join_a_recovered_cluster_automatically() {
    let dirs = dirs();
    let [m1, m2, m3] = start_three_masters(&dirs).await;
    write(&m1, "before").await;
    let before = status(&m1).await;
    for master in [&m1, &m2, &m3] {
        wait_for(master, "before").await;
    }
    wait_for_recorded_addresses(&dirs).await;
    m1.shutdown().await;
    let refused = disaster::recover(dirs[0].path()).await.err();
    assert!(matches!(refused, Some(ServerError::NotLost { .. })), "{refused:?}");
    tokio::join!(m2.shutdown(), m3.shutdown());
    let recovered = disaster::recover(dirs[1].path()).await.unwrap();
    assert!(recovered.revision > before.revision + 1_000_000);
    let m2 = Master::start(restart_config(dirs[1].path())).await.unwrap();
    ready(&m2).await;
    wait_for(&m2, "before").await;
    write(&m2, "alone").await;
    let m1 = Master::start(restart_config(dirs[0].path())).await.unwrap();
    let m3 = Master::start(restart_config(dirs[2].path())).await.unwrap();
    for master in [&m1, &m3] {
        wait_for(master, "alone").await;
    }
    write(&m3, "together").await;
    let after = status(&m1).await;
    assert_eq!((after.cluster_id, after.members.len()), (recovered.cluster_id, 3));
    assert_eq!(after.supersedes, [before.cluster_id]);
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_saved_and_restored_and_metrics_are_served() {
    let (dir, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let m1 = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    write(&m1, "kept").await;
    let file = elsewhere.path().join("state.snap");
    save_snapshot(&m1, &file).await;
    write(&m1, "late").await;
    metrics(&m1).await;
    m1.shutdown().await;
    let summary = disaster::inspect(&file).unwrap().summary;
    assert!(
        summary.groups["configmaps"].keys >= 1 && summary.groups.contains_key("clusterroles.rbac.authorization.k8s.io")
    );
    let options = xebec_control_plane::server::RestoreOptions {
        data_dir: elsewhere.path().join("data"),
        pki: Some(dir.path().join("pki")),
        config: ServerConfig { listen: free_address(), peer_listen: free_address(), ..config(dir.path(), "m9") },
    };
    disaster::restore(&file, &options).await.unwrap();
    let m9 = Master::start(restart_config(&options.data_dir)).await.unwrap();
    ready(&m9).await;
    wait_for(&m9, "kept").await;
    assert_eq!(get(&m9, &admin(&m9), &format!("{CONFIG_MAPS}/late")).await.0, 404);
    write(&m9, "new").await;
    m9.shutdown().await;
}

/// With one of three masters left, stale reads succeed and linearizable reads fail quickly.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn minority_serves_stale_reads_and_rejects_linearizable_reads() {
    let dirs = dirs();
    let [m1, m2, m3] = start_three_masters(&dirs).await;
    write(&m1, "kept").await;
    wait_for(&m1, "kept").await;
    let report = cluster(&m2).await.hash_check(HashCheckRequest {}).await.unwrap().into_inner();
    assert_eq!(report.members.iter().filter(|member| member.hash == Some(report.hash)).count(), 3, "{report:?}");
    tokio::join!(m2.shutdown(), m3.shutdown());
    let (admin, path) = (admin(&m1), format!("{CONFIG_MAPS}/kept"));
    for linearizable in [path.as_str(), CONFIG_MAPS] {
        let start = std::time::Instant::now();
        let (code, body) = get(&m1, &admin, linearizable).await;
        assert_eq!(code, 503, "{body}");
        assert!(body["message"].as_str().unwrap_or_default().contains("no majority"), "{body}");
        assert!(start.elapsed() < Duration::from_secs(4), "{:?}", start.elapsed());
    }
    for stale in [path.as_str(), CONFIG_MAPS] {
        let (code, body) = get(&m1, &admin, &format!("{stale}?resourceVersion=0")).await;
        assert_eq!(code, 200, "{body}");
        assert!(body.to_string().contains("\"kept\""), "{body}");
    }
    let unchecked = cluster(&m1).await.hash_check(HashCheckRequest {}).await.unwrap_err();
    assert!(matches!(unchecked.code(), tonic::Code::Unavailable | tonic::Code::DeadlineExceeded), "{unchecked:?}");
    m1.shutdown().await;
}

/// Returns an address that was just free. A restored master must know its ports before it starts.
pub(crate) fn free_address() -> std::net::SocketAddr {
    std::net::TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr()).unwrap()
}

pub(crate) async fn save_snapshot(master: &Master, path: &Path) {
    let mut parts = cluster(master).await.snapshot(SnapshotRequest {}).await.unwrap().into_inner();
    let mut bytes = Vec::new();
    let end = loop {
        let part = parts.message().await.unwrap().expect("the stream ends with a checksum");
        bytes.extend_from_slice(&part.data);
        if let Some(end) = part.end {
            break end;
        }
    };
    assert_eq!((end.bytes, &end.sha256[..]), (bytes.len() as u64, &Sha256::digest(&bytes)[..]));
    std::fs::write(path, bytes).unwrap();
}

async fn metrics(master: &Master) {
    assert_eq!(get(master, &anonymous(master), "/metrics").await.0, 401);
    let (code, text) = get(master, &admin(master), "/metrics").await;
    let text = text.as_str().unwrap_or_default();
    assert_eq!(code, 200);
    for name in [
        "etcd_disk_wal_fsync_duration_seconds_bucket",
        "etcd_server_has_leader 1",
        "process_resident_memory_bytes ",
        "apiserver_request_total{verb=\"POST\",group=\"\",version=\"v1\",resource=\"configmaps\"",
        "grpc_server_handled_total{grpc_service=\"xebec.v1.Cluster\",grpc_method=\"Snapshot\",grpc_code=\"Ok\"} 1",
    ] {
        assert!(text.contains(name), "{name} is missing:\n{text}");
    }
}

/// Starts three masters, saves a snapshot and stops m1.
async fn ready_to_restore(dirs: &[tempfile::TempDir; 3]) -> ([Master; 2], std::path::PathBuf) {
    let [m1, m2, m3] = start_three_masters(dirs).await;
    write(&m1, "kept").await;
    wait_for_recorded_addresses(dirs).await;
    let file = dirs[0].path().join("state.snap");
    save_snapshot(&m1, &file).await;
    m1.shutdown().await;
    ([m2, m3], file)
}

fn in_place(data_dir: &Path) -> disaster::RestoreOptions {
    disaster::RestoreOptions { data_dir: data_dir.to_owned(), pki: None, config: restart_config(data_dir) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_does_not_replace_a_master_of_a_running_cluster() {
    let (dirs, spare) = (dirs(), tempfile::tempdir().unwrap());
    let ([m2, m3], file) = ready_to_restore(&dirs).await;
    write(&m2, "later").await;
    let members = status(&m2).await.members.into_iter().filter_map(|entry| entry.member);
    let m1_address = members.into_iter().find(|member| member.name == "m1").unwrap().api_address;
    let new_machine = |listen| disaster::RestoreOptions {
        data_dir: spare.path().to_owned(),
        pki: Some(dirs[0].path().join("pki")),
        config: ServerConfig { listen, peer_listen: free_address(), ..config(spare.path(), "m1") },
    };
    for options in [in_place(dirs[0].path()), new_machine(m1_address.parse().unwrap())] {
        let refused = disaster::restore(&file, &options).await.err();
        assert!(matches!(refused, Some(ServerError::StillRunning { .. })), "{refused:?}");
        assert!(!options.data_dir.join("store.old").exists());
    }
    let (_, mut running) = disaster::restore_and_report(&file, &new_machine(free_address())).await.unwrap();
    running.sort();
    assert_eq!(running, ["m2", "m3"], "a restore at another address is allowed as a copy");
    tokio::join!(m2.shutdown(), m3.shutdown());
}

/// The old masters were started too early and have elected a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_masters_with_a_leader_move_to_the_restored_cluster() {
    let dirs = dirs();
    let ([m2, m3], file) = ready_to_restore(&dirs).await;
    tokio::join!(m2.shutdown(), m3.shutdown());
    let restored = disaster::restore(&file, &in_place(dirs[0].path())).await.unwrap();
    let m2 = Master::start(restart_config(dirs[1].path())).await.unwrap();
    let m3 = Master::start(restart_config(dirs[2].path())).await.unwrap();
    write(&m2, "in-the-old-cluster").await;
    let m1 = Master::start(restart_config(dirs[0].path())).await.unwrap();
    let leave = async |master: Master| {
        let loss = tokio::time::timeout(TIMEOUT * 6, master.membership_lost())
            .await
            .expect("the master detects the restored cluster");
        assert!(matches!(&loss, MembershipLoss::LeftBehind { cluster_id, .. } if *cluster_id == restored.cluster_id));
        master.step_down(loss).await.unwrap();
    };
    tokio::join!(leave(m2), leave(m3));
    let m2 = Master::start(restart_config(dirs[1].path())).await.unwrap();
    write(&m2, "together").await;
    wait_for(&m1, "together").await;
    tokio::join!(m1.shutdown(), m2.shutdown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_store_quota_warns_then_refuses_growth_and_lets_deletes_through() {
    let dir = tempfile::tempdir().unwrap();
    let m1 = Master::start(ServerConfig { store_quota: "2Mi".parse().unwrap(), ..init_config(dir.path(), "m1") })
        .await
        .unwrap();
    let (admin, leaked) = (admin(&m1), "/api/v1/namespaces/leak/configmaps");
    create_with_retry(&m1, "/api/v1/namespaces", json!({"metadata": {"name": "leak"}})).await;
    create_with_retry(&m1, leaked, json!({"metadata": {"name": "held", "finalizers": ["example.org/held"]}})).await;
    let has_event = async |reason: &str| {
        let events = get(&m1, &admin, "/api/v1/namespaces/default/events").await.1;
        events["items"].as_array()?.iter().any(|event| event["reason"] == reason).then_some(())
    };
    let leak = async || {
        let object = json!({"metadata": {"generateName": "leak-"}, "data": {"text": "x".repeat(128 << 10)}});
        rest(&m1, &admin, "POST", leaked, Some(object)).await
    };
    for (warning, reason) in [("80 %", "StoreQuotaNearlyFull"), ("has reached", "StoreQuotaExceeded")] {
        while !status(&m1).await.store_usage.unwrap().warning.contains(warning) {
            assert_eq!(leak().await.0, 201);
        }
        eventually(reason, async || has_event(reason).await).await;
    }
    let (code, error_body) = leak().await;
    assert!(code == 507 && error_body.to_string().contains("--store-quota"), "{code} {error_body}");
    let metrics = get(&m1, &admin, "/metrics").await.1;
    assert!(metrics.as_str().unwrap().contains("xebec_store_quota_bytes 2097152"), "{metrics}");

    let held = format!("{leaked}/held");
    assert_eq!(rest(&m1, &admin, "DELETE", &held, None).await.0, 200);
    let (merge, patch) =
        ([("content-type", "application/merge-patch+json")], json!({"metadata": {"finalizers": null}}));
    assert_eq!(exchange(&m1, &admin, "PATCH", &held, &merge, Some(patch)).await.0.status, 200);
    assert_eq!(rest(&m1, &admin, "DELETE", "/api/v1/namespaces/leak", None).await.0, 200);
    let is_gone = async || (get(&m1, &admin, "/api/v1/namespaces/leak").await.0 == 404).then_some(());
    eventually("the namespace is deleted", is_gone).await;
    write(&m1, "again").await;
    assert_eq!(status(&m1).await.store_usage.unwrap().warning, "");
    m1.shutdown().await;
}
