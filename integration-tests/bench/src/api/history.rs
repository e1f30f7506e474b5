//! Measures queries of the history with a thousand entries, and again with many.

#![allow(clippy::print_stdout, reason = "prints the results")]

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use http::Method;
use serde_json::json;

use super::load::ClientPool;
use super::rig::{Candidate, Cluster, ServerKind};
use crate::report::megabytes;

const COLLECTION: &str = "/api/v1/namespaces/default/configmaps";
const CLIENTS: usize = 50;
/// In each round, each client changes its own ConfigMap twice, and creates and deletes one with a new name.
const ENTRIES_PER_ROUND: usize = 4 * CLIENTS;
const REPEATS: usize = 5;

/// Times whole commands, and prints the master's memory.
pub async fn queries(xebec: &Path, entries: usize, dir: &Path) -> Result<()> {
    let candidate = Candidate { name: "xebec".to_owned(), program: ServerKind::xebec(xebec, 1) };
    let cluster = Cluster::start(&candidate, dir).await?;
    let kubeconfig = cluster.write_kubeconfig()?;
    let pool = ClientPool::connect(&cluster, CLIENTS).await?;
    pool.create_all(COLLECTION, (0..CLIENTS).map(|client| body(&format!("kept-{client}"), "first"))).await?;
    let start = Instant::now();
    tokio::time::sleep(Duration::from_secs(2)).await;
    let mut done = 0;
    for rounds in [1_000, entries.max(1_000)].map(|entries| entries / ENTRIES_PER_ROUND) {
        try_join_all((0..CLIENTS).map(|client| write(&pool, client, done..rounds))).await?;
        done = rounds;
        let before = cluster.usage()?;
        cluster.reset_peaks()?;
        for (line, expected) in [
            ("get configmap kept-7", "kept-7"),
            ("history", "deleted"),
            ("history configmap/gone-7-0", "created"),
            ("history -A --user system:apiserver", "created"),
            ("get configmap kept-7 -o yaml --at START", "first"),
            ("get configmaps -o yaml --at START", "first"),
        ] {
            let mut times = Vec::new();
            for _ in 0..REPEATS {
                let line = line.replace("START", &format!("-{}ms", start.elapsed().as_millis() - 500));
                let sent = Instant::now();
                let output = Command::new(xebec).args(line.split(' ')).env("KUBECONFIG", &kubeconfig).output()?;
                times.push(sent.elapsed());
                ensure!(String::from_utf8_lossy(&output.stdout).contains(expected), "xebec {line}: {output:?}");
            }
            times.sort();
            println!(
                "{:>8} entries {:>5} ms  xebec {line}",
                rounds * ENTRIES_PER_ROUND,
                times[REPEATS / 2].as_millis()
            );
        }
        let added = megabytes(cluster.usage()?.peak.saturating_sub(before.resident));
        let file = megabytes(std::fs::metadata(kubeconfig.with_file_name("m1/history/journal.redb"))?.len());
        println!("master {:.0} MB, the queries add {added:.1} MB; file {file:.0} MB", megabytes(before.resident));
    }
    Ok(())
}

async fn write(pool: &ClientPool, client: usize, rounds: Range<usize>) -> Result<()> {
    let kept = format!("kept-{client}");
    for round in rounds {
        let gone = format!("gone-{client}-{round}");
        for (method, path, body, code) in [
            (Method::PUT, format!("{COLLECTION}/{kept}"), body(&kept, &gone), 200),
            (Method::POST, COLLECTION.to_owned(), body(&gone, &kept), 201),
            (Method::PUT, format!("{COLLECTION}/{kept}"), body(&kept, &round.to_string()), 200),
            (Method::DELETE, format!("{COLLECTION}/{gone}"), String::new(), 200),
        ] {
            pool.connection(client).request(method, &path, body.into()).await?.expect(code)?;
        }
    }
    Ok(())
}

fn body(name: &str, text: &str) -> String {
    json!({"metadata": {"name": name}, "data": {"text": text}}).to_string()
}
