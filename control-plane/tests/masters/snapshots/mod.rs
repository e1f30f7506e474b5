//! Snapshots that masters keep: on their disks, and in a store that fails now and then.

mod s3_double;

use std::fs::{File, Permissions, set_permissions};
use std::num::NonZeroUsize;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tonic::Code;
use xebec_api::cron::Schedule;
use xebec_control_plane::cluster::snapshots::{Address, Bucket, BucketConfig, Retention, SnapshotConfig};
use xebec_control_plane::server::{Master, ServerConfig, disaster};
use xebec_proto::v1::{
    ClusterStatusRequest, DeleteSnapshotRequest, ListSnapshotsRequest, PruneSnapshotsRequest, SaveSnapshotRequest,
    StoredSnapshot,
};
use xebec_store::Summary;

use crate::support::*;
use s3_double::Trouble::{BreakOff, HangUp, Refuse, Spare};
use s3_double::{ACCESS_KEY, Checksums, S3Double};

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

fn bucket(double: &S3Double, dir: &Path) -> BucketConfig {
    let [credentials, ca] = ["credentials", "store.pem"].map(|name| dir.join(name));
    std::fs::write(&credentials, format!("aws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = s\n")).unwrap();
    set_permissions(&credentials, Permissions::from_mode(0o600)).unwrap();
    std::fs::write(&ca, double.certificate()).unwrap();
    BucketConfig {
        address: "s3://backups/xebec".parse().unwrap(),
        endpoint: Some(double.endpoint().parse().unwrap()),
        region: None,
        ca_file: Some(ca),
        credentials_file: Some(credentials),
    }
}

fn keeping(schedule: &str, bucket: &BucketConfig) -> SnapshotConfig {
    let retention = Retention { count: NonZeroUsize::new(2).unwrap(), max_age: None };
    let schedule = Schedule::parse(schedule).ok();
    SnapshotConfig { schedule, retention, bucket: Some(bucket.clone()), ..SnapshotConfig::default() }
}

async fn save(master: &Master) -> Result<Vec<StoredSnapshot>, tonic::Status> {
    let mut places = cluster(master).await.save_snapshot(SaveSnapshotRequest {}).await?.into_inner();
    let mut saved = Vec::new();
    while let Some(one) = places.message().await? {
        saved.push(one);
    }
    Ok(saved)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_reaches_a_store_that_fails_now_and_then_and_comes_back() {
    let (dir, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let double = S3Double::start().await;
    let bucket = bucket(&double, elsewhere.path());
    let config = ServerConfig { snapshots: keeping("off", &bucket), ..first(dir.path(), "m1") };
    let m1 = Master::start(config).await.unwrap();
    create_soon(&m1, CONFIG_MAPS, config_map("first")).await;
    // A look, the beginning, the content and the end, each at the second or third try.
    double.fail(&[Refuse, Spare, HangUp, Spare, HangUp, Refuse, Spare, HangUp, Spare]);
    let saved = save(&m1).await.unwrap();
    assert_eq!((saved.len(), saved[0].place.as_str(), double.troubles()), (2, "m1", 0));
    let [StoredSnapshot { name, bytes, .. }, StoredSnapshot { place, .. }] = &saved[..] else { panic!("{saved:?}") };

    let store = Bucket::open(&bucket).unwrap();
    double.fail(&[Spare, BreakOff]);
    let summary = fetched(&store, &format!("{place}/{name}"), &elsewhere.path().join("fetched.snap")).await;
    assert_eq!((summary.file_bytes, summary.revision), (*bytes, saved[0].revision));
    assert!(summary.groups["configmaps"].keys >= 1);

    only_surplus_is_deleted(&m1, &double, place.trim_start_matches("s3://")).await;
    m1.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_reach_stores_that_require_checksums_and_stores_that_refuse_them() {
    let (dir, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let double = S3Double::start().await;
    let snapshots = keeping("off", &bucket(&double, elsewhere.path()));
    let m1 = Master::start(ServerConfig { snapshots, ..first(dir.path(), "m1") }).await.unwrap();
    for (name, checksums) in [("locked", Checksums::Required), ("old", Checksums::Refused)] {
        double.set_checksums(checksums);
        create_soon(&m1, CONFIG_MAPS, config_map(name)).await;
        let saved = save(&m1).await.unwrap();
        assert!(double.paths().iter().any(|path| path.ends_with(&saved[1].name)), "{checksums:?}");
    }
    m1.shutdown().await;
}

#[tokio::test]
async fn a_store_is_reached_with_the_credentials_of_a_role() {
    let (dir, double) = (tempfile::tempdir().unwrap(), S3Double::start().await);
    let (config, token, endpoint) = (bucket(&double, dir.path()), dir.path().join("token"), double.endpoint());
    std::fs::write(&token, "identity").unwrap();
    double.put("backups/xebec/c/20200131T120000Z-1-m1.snap");
    for settings in [
        format!("credential_source = Ec2InstanceMetadata\nec2_metadata_service_endpoint = {endpoint}/\n"),
        format!("role_arn = backup\nweb_identity_token_file = {}\nendpoint_url_sts = {endpoint}\n", token.display()),
    ] {
        std::fs::write(config.credentials_file.as_ref().unwrap(), &settings).unwrap();
        assert_eq!(Bucket::open(&config).unwrap().all().await.unwrap().len(), 1, "{settings}");
    }
}

/// What is in the store's one snapshot.
async fn fetched(store: &Bucket, address: &str, path: &Path) -> Summary {
    let address: Address = address.parse().unwrap();
    assert_eq!(store.all().await.unwrap(), std::slice::from_ref(&address));
    store.fetch(&address, &mut File::create(path).unwrap()).await.unwrap();
    disaster::inspect(path).unwrap().summary
}

/// `folder` is the cluster's in the store.
async fn only_surplus_is_deleted(m1: &Master, double: &S3Double, folder: &str) {
    let others = ["backups/xebec/other/20200131T120000Z-1-m1.snap".to_owned(), format!("{folder}/notes.txt")];
    others.iter().for_each(|path| double.put(path));
    for name in ["second", "third"] {
        create_soon(m1, CONFIG_MAPS, config_map(name)).await;
        save(m1).await.unwrap();
    }
    let kept = listed(m1).await;
    assert_eq!(kept.len(), 4, "two here, and two in the store: {kept:?}");
    assert_eq!(deleted(m1, &kept[0].name).await.unwrap(), 2);
    assert_eq!(deleted(m1, &kept[0].name).await.unwrap_err().code(), Code::NotFound);
    assert_eq!(deleted(m1, "../master.json").await.unwrap_err().code(), Code::InvalidArgument);
    create_soon(m1, CONFIG_MAPS, config_map("fourth")).await;
    save(m1).await.unwrap();
    assert_eq!((pruned(m1, 1).await, listed(m1).await.len()), (2, 2));
    assert!(others.iter().all(|path| double.paths().contains(path)), "{:?}", double.paths());
    nobody_is_told_of_what_is_gone(m1).await;
}

async fn nobody_is_told_of_what_is_gone(master: &Master) {
    deleted(master, &listed(master).await[0].name).await.unwrap();
    let status = cluster(master).await.status(ClusterStatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.snapshots[0].saved, "");
}

/// In how many places one was.
async fn deleted(master: &Master, name: &str) -> Result<usize, tonic::Status> {
    let request = DeleteSnapshotRequest { name: name.to_owned() };
    cluster(master).await.delete_snapshot(request).await.map(|gone| gone.into_inner().snapshots.len())
}

async fn pruned(master: &Master, retention: u32) -> usize {
    let request = PruneSnapshotsRequest { retention };
    cluster(master).await.prune_snapshots(request).await.unwrap().into_inner().snapshots.len()
}

async fn listed(master: &Master) -> Vec<StoredSnapshot> {
    let found = cluster(master).await.list_snapshots(ListSnapshotsRequest {}).await.unwrap().into_inner();
    assert_eq!(found.failures, []);
    found.snapshots
}

/// The disk of the third is no good. All say so, and the others go on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn masters_save_by_themselves_and_tell_when_one_cannot() {
    let (dirs, elsewhere) = ([(); 3].map(|()| tempfile::tempdir().unwrap()), tempfile::tempdir().unwrap());
    let double = S3Double::start().await;
    let snapshots = keeping("@every 1s", &bucket(&double, elsewhere.path()));
    let good = |config: ServerConfig| ServerConfig { snapshots: snapshots.clone(), ..config };
    let m1 = Master::start(good(first(dirs[0].path(), "m1"))).await.unwrap();
    let token = token(&m1.join_commands().unwrap().server);
    let m2 = Master::start(good(next(dirs[1].path(), "m2", &m1, token.clone()))).await.unwrap();
    let below_a_file = SnapshotConfig { dir: Some(elsewhere.path().join("store.pem/x")), ..snapshots.clone() };
    let bad = ServerConfig { snapshots: below_a_file, ..next(dirs[2].path(), "m3", &m1, token) };
    let m3 = Master::start(bad).await.unwrap();

    let refused = save(&m3).await.unwrap_err();
    assert!(refused.message().starts_with("cannot list "), "{refused}");
    let told = async || {
        let events = get(&m1, &admin(&m1), "/api/v1/namespaces/default/events").await.1;
        let is_it = |event: &serde_json::Value| {
            let message = event["message"].as_str().unwrap_or_default();
            event["reason"] == "SnapshotFailed" && message.starts_with("m3: cannot list ")
        };
        events["items"].as_array()?.iter().any(is_it).then_some(())
    };
    eventually("an event", told).await;
    let all_are_known = async || {
        let status = cluster(&m1).await.status(ClusterStatusRequest {}).await.ok()?.into_inner();
        let of = |name: &str| status.snapshots.iter().find(|one| one.master == name).cloned();
        let (m1, m2, m3) = (of("m1")?, of("m2")?, of("m3")?);
        let good = [m1, m2].iter().all(|one| !one.saved.is_empty() && one.failure.is_empty());
        (good && m3.saved.is_empty() && m3.failure.contains("cannot ")).then_some(())
    };
    eventually("the status", all_are_known).await;
    let all_are_listed = async || {
        let found = cluster(&m2).await.list_snapshots(ListSnapshotsRequest {}).await.ok()?.into_inner();
        let is_in = |place: &str| found.snapshots.iter().any(|one| one.place.starts_with(place));
        let failed: Vec<&str> = found.failures.iter().map(|failure| failure.place.as_str()).collect();
        (["m1", "m2", "s3://backups/xebec/"].into_iter().all(is_in) && failed == ["m3"]).then_some(())
    };
    eventually("the list", all_are_listed).await;
    let (_, metrics) = get(&m1, &admin(&m1), "/metrics").await;
    let metrics = metrics.as_str().unwrap_or_default().to_owned();
    assert!(metrics.contains("xebec_snapshot_last_success_timestamp_seconds{place=\"disk\"} "), "{metrics}");
    assert!(metrics.contains("xebec_snapshot_failures_total{place=\"disk\"} 0"), "{metrics}");
    tokio::join!(m1.shutdown(), m2.shutdown(), m3.shutdown());
}
