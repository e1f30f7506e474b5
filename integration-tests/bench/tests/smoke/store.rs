//! Runs the store workloads against three Xebec members.

use std::path::{Path, PathBuf};
use std::time::Duration;

use xebec_bench::client::Connection;
use xebec_bench::load::{self, ClientPool, KeySpace};
use xebec_bench::rig::{Cluster, Contestant, StoreBinary};

use crate::measure;

#[tokio::test]
async fn store_workloads_run_and_verify_their_results() {
    let xebec = Contestant {
        name: "xebec".to_owned(),
        program: StoreBinary::Xebec { path: PathBuf::from(env!("CARGO_BIN_EXE_xebec-store-member")), threads: 1 },
    };
    let mut cluster = Cluster::start(&xebec, 3, Path::new(env!("CARGO_TARGET_TMPDIR"))).await.unwrap();
    let fleet = ClientPool::connect(&cluster.client_addresses(), 8).await.unwrap();
    let space = |name: &str| KeySpace { prefix: format!("/smoke/{name}/"), keys: 50, value_bytes: 256 };

    let written = measure(async |span| load::puts(&fleet, &space("puts"), span).await.unwrap()).await;
    assert!(written.count > 0 && written.p50 <= written.p99, "{written:?}");

    let filled = space("gets");
    load::fill(&fleet, &filled).await.unwrap();
    for serializable in [false, true] {
        assert!(measure(async |span| load::gets(&fleet, &filled, serializable, span).await.unwrap()).await.count > 0);
    }
    assert!(measure(async |span| load::ranges(&fleet, &filled, span).await.unwrap()).await.count > 0);

    let watched = load::watchers(&fleet, &space("watch"), 20, 5).await.unwrap();
    assert_eq!((watched.burst.count, watched.steady.count), (8 * 20, 8 * 5), "each watcher receives each write");

    assert!(cluster.restart().await.unwrap() > Duration::ZERO);
    let fleet = ClientPool::connect(&cluster.client_addresses(), 1).await.unwrap();
    load::verify(&fleet, &filled, &[Some(0); 50]).await.unwrap();
    assert_same_hashes(&cluster).await;
}

/// Asserts that all members report the same revision and state hash.
async fn assert_same_hashes(cluster: &Cluster) {
    let mut hashes = Vec::new();
    for address in cluster.client_addresses() {
        let connection = Connection::open(address).await.expect("connect to the member");
        connection.count("/smoke/").await.expect("read from the member");
        let response = connection.hash().await.expect("get the member's hash");
        hashes.push((response.header.map(|header| header.revision), response.hash));
    }
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
}
