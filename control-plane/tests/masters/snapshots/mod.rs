//! Snapshots that masters save to their disks and to an S3 store that fails intermittently.

mod fake_s3;

use std::fs::{File, Permissions, set_permissions};
use std::num::NonZeroUsize;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use fake_s3::Fault::{CloseBeforeResponse, CloseMidResponse, Normal, ServerError};
use fake_s3::{ACCESS_KEY, Checksums, FakeS3};
use tonic::Code;
use xebec_control_plane::cluster::snapshots::{Address, Bucket, BucketConfig, Retention, SnapshotConfig};
use xebec_control_plane::server::{Master, ServerConfig, disaster};
use xebec_model::workloads::cron::Schedule;
use xebec_proto::v1::{
    ClusterStatusRequest, DeleteSnapshotRequest, ListSnapshotsRequest, PruneSnapshotsRequest, SaveSnapshotRequest,
    StoredSnapshot,
};
use xebec_store::StateSummary;

use crate::support::*;

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

fn bucket(s3: &FakeS3, dir: &Path) -> BucketConfig {
    let [credentials, ca] = ["credentials", "store.pem"].map(|name| dir.join(name));
    std::fs::write(&credentials, format!("aws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = s\n")).unwrap();
    set_permissions(&credentials, Permissions::from_mode(0o600)).unwrap();
    std::fs::write(&ca, s3.certificate()).unwrap();
    BucketConfig {
        address: "s3://backups/xebec".parse().unwrap(),
        endpoint: Some(s3.endpoint().parse().unwrap()),
        region: None,
        ca_file: Some(ca),
        credentials_file: Some(credentials),
    }
}

fn snapshot_config(schedule: &str, bucket: &BucketConfig) -> SnapshotConfig {
    let retention = Retention { count: NonZeroUsize::new(2).unwrap(), max_age: None };
    let schedule = Schedule::parse(schedule).ok();
    SnapshotConfig { schedule, retention, bucket: Some(bucket.clone()), ..SnapshotConfig::default() }
}

async fn save(master: &Master) -> Result<Vec<StoredSnapshot>, tonic::Status> {
    let mut stream = cluster(master).await.save_snapshot(SaveSnapshotRequest {}).await?.into_inner();
    let mut saved = Vec::new();
    while let Some(entry) = stream.message().await? {
        saved.push(entry);
    }
    Ok(saved)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_upload_and_download_survive_s3_failures() {
    let (dir, other_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let s3 = FakeS3::start().await;
    let bucket = bucket(&s3, other_dir.path());
    let config = ServerConfig { snapshots: snapshot_config("off", &bucket), ..init_config(dir.path(), "m1") };
    let m1 = Master::start(config).await.unwrap();
    create_with_retry(&m1, CONFIG_MAPS, config_map("first")).await;
    // The list, upload start, part upload and completion each succeed on the second or third attempt.
    s3.inject_faults(&[
        ServerError,
        Normal,
        CloseBeforeResponse,
        Normal,
        CloseBeforeResponse,
        ServerError,
        Normal,
        CloseBeforeResponse,
        Normal,
    ]);
    let saved = save(&m1).await.unwrap();
    assert_eq!((saved.len(), saved[0].place.as_str(), s3.faults()), (2, "m1", 0));
    let [StoredSnapshot { name, bytes, .. }, StoredSnapshot { place, .. }] = &saved[..] else { panic!("{saved:?}") };

    let store = Bucket::open(&bucket).unwrap();
    s3.inject_faults(&[Normal, CloseMidResponse]);
    let summary = fetch_summary(&store, &format!("{place}/{name}"), &other_dir.path().join("fetched.snap")).await;
    assert_eq!((summary.file_bytes, summary.revision), (*bytes, saved[0].revision));
    assert!(summary.groups["configmaps"].keys >= 1);

    retention_deletes_only_excess_snapshots(&m1, &s3, place.trim_start_matches("s3://")).await;
    m1.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_reach_stores_that_require_checksums_and_stores_that_refuse_them() {
    let (dir, other_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let s3 = FakeS3::start().await;
    let snapshots = snapshot_config("off", &bucket(&s3, other_dir.path()));
    let m1 = Master::start(ServerConfig { snapshots, ..init_config(dir.path(), "m1") }).await.unwrap();
    for (name, checksums) in [("locked", Checksums::Required), ("old", Checksums::Rejected)] {
        s3.set_checksums(checksums);
        create_with_retry(&m1, CONFIG_MAPS, config_map(name)).await;
        let saved = save(&m1).await.unwrap();
        assert!(s3.paths().iter().any(|path| path.ends_with(&saved[1].name)), "{checksums:?}");
    }
    m1.shutdown().await;
}

#[tokio::test]
async fn bucket_is_accessed_with_role_credentials() {
    let (dir, s3) = (tempfile::tempdir().unwrap(), FakeS3::start().await);
    let (config, token, endpoint) = (bucket(&s3, dir.path()), dir.path().join("token"), s3.endpoint());
    std::fs::write(&token, "identity").unwrap();
    s3.put("backups/xebec/c/20200131T120000Z-1-m1.snap");
    for settings in [
        format!("credential_source = Ec2InstanceMetadata\nec2_metadata_service_endpoint = {endpoint}/\n"),
        format!("role_arn = backup\nweb_identity_token_file = {}\nendpoint_url_sts = {endpoint}\n", token.display()),
    ] {
        std::fs::write(config.credentials_file.as_ref().unwrap(), &settings).unwrap();
        assert_eq!(Bucket::open(&config).unwrap().list_all().await.unwrap().len(), 1, "{settings}");
    }
}

/// Asserts that `address` is the only snapshot in the store, downloads it and returns its summary.
async fn fetch_summary(store: &Bucket, address: &str, path: &Path) -> StateSummary {
    let address: Address = address.parse().unwrap();
    assert_eq!(store.list_all().await.unwrap(), std::slice::from_ref(&address));
    store.fetch(&address, &mut File::create(path).unwrap()).await.unwrap();
    disaster::inspect(path).unwrap().summary
}

/// `prefix` is the cluster's prefix in the store.
async fn retention_deletes_only_excess_snapshots(m1: &Master, s3: &FakeS3, prefix: &str) {
    let others = ["backups/xebec/other/20200131T120000Z-1-m1.snap".to_owned(), format!("{prefix}/notes.txt")];
    others.iter().for_each(|path| s3.put(path));
    for name in ["second", "third"] {
        create_with_retry(m1, CONFIG_MAPS, config_map(name)).await;
        save(m1).await.unwrap();
    }
    let retained = list_snapshots(m1).await;
    assert_eq!(retained.len(), 4, "expected two on disk and two in S3: {retained:?}");
    assert_eq!(delete_snapshot(m1, &retained[0].name).await.unwrap(), 2);
    assert_eq!(delete_snapshot(m1, &retained[0].name).await.unwrap_err().code(), Code::NotFound);
    assert_eq!(delete_snapshot(m1, "../master.json").await.unwrap_err().code(), Code::InvalidArgument);
    create_with_retry(m1, CONFIG_MAPS, config_map("fourth")).await;
    save(m1).await.unwrap();
    assert_eq!((prune_snapshots(m1, 1).await, list_snapshots(m1).await.len()), (2, 2));
    assert!(others.iter().all(|path| s3.paths().contains(path)), "{:?}", s3.paths());
    status_omits_deleted_snapshots(m1).await;
}

async fn status_omits_deleted_snapshots(master: &Master) {
    delete_snapshot(master, &list_snapshots(master).await[0].name).await.unwrap();
    let status = cluster(master).await.status(ClusterStatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.snapshots[0].saved, "");
}

/// Deletes a snapshot and returns the number of copies deleted.
async fn delete_snapshot(master: &Master, name: &str) -> Result<usize, tonic::Status> {
    let request = DeleteSnapshotRequest { name: name.to_owned() };
    cluster(master).await.delete_snapshot(request).await.map(|response| response.into_inner().snapshots.len())
}

async fn prune_snapshots(master: &Master, retention: u32) -> usize {
    let request = PruneSnapshotsRequest { retention };
    cluster(master).await.prune_snapshots(request).await.unwrap().into_inner().snapshots.len()
}

async fn list_snapshots(master: &Master) -> Vec<StoredSnapshot> {
    let found = cluster(master).await.list_snapshots(ListSnapshotsRequest {}).await.unwrap().into_inner();
    assert_eq!(found.failures, []);
    found.snapshots
}

/// The third master's snapshot directory is unusable. The failure is reported cluster-wide, and the other masters keep
/// saving.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn masters_save_on_schedule_and_report_failures() {
    let (dirs, other_dir) = ([(); 3].map(|()| tempfile::tempdir().unwrap()), tempfile::tempdir().unwrap());
    let s3 = FakeS3::start().await;
    let snapshots = snapshot_config("@every 1s", &bucket(&s3, other_dir.path()));
    let good = |config: ServerConfig| ServerConfig { snapshots: snapshots.clone(), ..config };
    let m1 = Master::start(good(init_config(dirs[0].path(), "m1"))).await.unwrap();
    let token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(good(joining_config(dirs[1].path(), "m2", &m1, token.clone()))).await.unwrap();
    let below_a_file = SnapshotConfig { dir: Some(other_dir.path().join("store.pem/x")), ..snapshots.clone() };
    let bad = ServerConfig { snapshots: below_a_file, ..joining_config(dirs[2].path(), "m3", &m1, token) };
    let m3 = Master::start(bad).await.unwrap();

    let refused = save(&m3).await.unwrap_err();
    assert!(refused.message().starts_with("cannot list "), "{refused}");
    let has_event = async || {
        let events = get(&m1, &admin(&m1), "/api/v1/namespaces/default/events").await.1;
        let is_failure_event = |event: &serde_json::Value| {
            let message = event["message"].as_str().unwrap_or_default();
            event["reason"] == "SnapshotFailed" && message.starts_with("m3: cannot list ")
        };
        events["items"].as_array()?.iter().any(is_failure_event).then_some(())
    };
    eventually("a SnapshotFailed event", has_event).await;
    let all_are_known = async || {
        let status = cluster(&m1).await.status(ClusterStatusRequest {}).await.ok()?.into_inner();
        let status_of = |name: &str| status.snapshots.iter().find(|entry| entry.master == name).cloned();
        let (m1, m2, m3) = (status_of("m1")?, status_of("m2")?, status_of("m3")?);
        let good = [m1, m2].iter().all(|entry| !entry.saved.is_empty() && entry.failure.is_empty());
        (good && m3.saved.is_empty() && m3.failure.contains("cannot ")).then_some(())
    };
    eventually("the status covers all three masters", all_are_known).await;
    let all_are_listed = async || {
        let found = cluster(&m2).await.list_snapshots(ListSnapshotsRequest {}).await.ok()?.into_inner();
        let is_in = |place: &str| found.snapshots.iter().any(|entry| entry.place.starts_with(place));
        let failed: Vec<&str> = found.failures.iter().map(|failure| failure.place.as_str()).collect();
        (["m1", "m2", "s3://backups/xebec/"].into_iter().all(is_in) && failed == ["m3"]).then_some(())
    };
    eventually("the list has the snapshots and the failure", all_are_listed).await;
    let (_, metrics) = get(&m1, &admin(&m1), "/metrics").await;
    let metrics = metrics.as_str().unwrap_or_default().to_owned();
    assert!(metrics.contains("xebec_snapshot_last_success_timestamp_seconds{place=\"disk\"} "), "{metrics}");
    assert!(metrics.contains("xebec_snapshot_failures_total{place=\"disk\"} 0"), "{metrics}");
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}
