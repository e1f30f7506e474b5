//! After all machines are lost, new ones with other names get the objects and a busy PostgreSQL back from an S3 server.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::{Cluster, Master, Worker};
use xebec_integration_tests::hosts::ClusterPlan;
use xebec_integration_tests::hosts::process::Process;
use xebec_integration_tests::images::Image;
use xebec_integration_tests::{command, plans, shop, wait};

use super::volume_operations::{refused, require_tools, run_line};
use crate::failures::database_outage::{installed, objects, postgres_image};

const TIMEOUT: Duration = Duration::from_secs(180);
const STORE: &str = "s3://backups/xebec";
const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "tester"), ("AWS_SECRET_ACCESS_KEY", "secret-of-the-test")];

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    require_tools()?;
    let weed = installed("seaweedfs=4.18", "weed")?.join("bin/weed");
    let image = postgres_image()?;
    // The old machines, the new ones, and a third worker's host for the S3 server.
    let mut cluster = cluster.prepare_another(ClusterPlan { masters: 2, workers: 3, ..plans::cni_plugins() })?;
    let host = cluster.plan.worker(3);
    let directory = cluster.plan.directory().join("s3");
    std::fs::create_dir(&directory)?;
    let arguments = format!(
        "server -s3 -ip={} -dir={1} -filer.localSocket={1}/f -s3.localSocket={1}/s -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=30",
        host.address,
        directory.display()
    );
    let arguments: Vec<String> = arguments.split(' ').map(str::to_owned).collect();
    let mut server = Process::start(
        &host,
        &weed,
        &arguments,
        &KEYS.map(|(name, key)| (name, key.to_owned())),
        &directory.with_extension("log"),
    )?;
    let endpoint = format!("http://{}:8333", host.address);
    let settings =
        [KEYS[0], KEYS[1], ("XEBEC_SNAPSHOT_STORE", STORE), ("XEBEC_S3_ENDPOINT", &endpoint), ("NO_PROXY", "*")];
    let [(_, user), (_, secret)] = KEYS;
    let create = format!(
        "curl -fsS -m 5 --noproxy * -X PUT --aws-sigv4 aws:amz:us-east-1:s3 -u {user}:{secret} {endpoint}/backups"
    );
    let result = wait::until("the bucket", TIMEOUT / 3, || command::run_line(&create))
        .and_then(|_| back_up(&mut cluster, &settings, &image))
        .and_then(|rows| recover(&mut cluster, &settings, &image, &rows));
    let stopped = server.kill();
    cluster.finish(result.and(stopped), &|message| eprintln!("  {message}"))
}

/// Returns the rows that were committed before the backup.
fn back_up(cluster: &mut Cluster, settings: &[(&'static str, &str)], image: &Image) -> Result<String> {
    let client = start(cluster, 1, settings, image)?;
    let items = json!({"apiVersion": "v1", "kind": "List", "items": objects("StatefulSet", "orders", "w1")});
    client.run_with_input(&["create", "-f", "-"], &items.to_string())?;
    let committed = |minimum: usize| {
        wait::until("rows to be committed", TIMEOUT, || {
            let rows = run_line(&client, "logs orders-client")?;
            ensure!(rows.lines().count() >= minimum, "there are {}", rows.lines().count());
            Ok(rows)
        })
    };
    committed(5)?;
    // The snapshot predates the backups' key.
    wait::until("a snapshot in S3", TIMEOUT, || run_line(&client, "snapshot save"))?;
    run_line(&client, "volume backup --all -A")?;
    let rows = committed(committed(0)?.lines().count() + 5)?;
    let summary = run_line(&client, "volume backup orders")?;
    ensure!(summary.contains("pods frozen"), "{summary}");
    eprint!("  {summary}");
    Ok(rows)
}

fn recover(cluster: &mut Cluster, settings: &[(&'static str, &str)], image: &Image, committed: &str) -> Result<()> {
    let root = cluster.plan.directory().display().to_string();
    cluster.masters[0].kill()?;
    cluster.crash_worker(0)?;
    command::run_line(&format!("cp -a {root}/m1/pki {root}/saved-pki"))?;
    std::fs::remove_dir_all(cluster.masters[0].directory())?;
    std::fs::remove_dir_all(cluster.workers[0].directory().join("storage"))?;

    let client = settings.iter().fold(cluster.client_of(2), |client, (name, value)| client.with_env(name, value));
    let address = cluster.plan.master(2).address;
    let restore =
        format!("snapshot restore --pki {root}/saved-pki --data-dir {root}/m2 --name m2 --advertise-address {address}");
    let listing = refused(&client, &format!("{restore} {STORE}"), ".snap")?;
    let newest = listing.split_whitespace().rfind(|word| word.ends_with(".snap")).unwrap_or_default();
    run_line(&client, &format!("{restore} {newest}"))?;
    let client = start(cluster, 2, settings, image)?;
    refused(&client, "volume restore --lost -A", "xebec delete node w1")?;
    run_line(&client, "delete node w1")?;
    eprint!("  {}", run_line(&client, "volume restore --lost -A")?);

    let query = ["exec", "orders-0", "--", "psql", "-h", "/tmp", "-Atc", "select n from orders"];
    let stored = wait::until("the database to answer", TIMEOUT, || client.run(&query))?;
    let stored: BTreeSet<&str> = stored.lines().collect();
    let lost: Vec<&str> = committed.lines().filter(|row| !stored.contains(row)).collect();
    ensure!(lost.is_empty(), "the committed rows {lost:?} are lost");
    eprintln!("  all {} rows from before the backup are back, of {}", committed.lines().count(), stored.len());
    run_line(&client, "volume backup orders").map(drop)
}

/// Starts the master and the worker with this number.
fn start(cluster: &mut Cluster, number: u8, settings: &[(&'static str, &str)], image: &Image) -> Result<Client> {
    let mut master = Master::new(&cluster.plan, number);
    for (name, value) in settings {
        master.set_variable(name, value);
    }
    master.start(cluster.binary(), None, None)?;
    let api = master.api();
    cluster.masters.push(master);
    let client = cluster.client_of(number);
    let token = wait::until("the master", TIMEOUT, || run_line(&client, "token create --role agent"))?;
    let mut worker = Worker::new(&cluster.plan, number);
    image.save(&worker.images())?;
    worker.start(cluster.binary(), &[api], Some(token.trim()), &[])?;
    cluster.workers.push(worker);
    wait::until("the node", TIMEOUT, || {
        ensure!(shop::is_ready(&client.get(&["node", &format!("w{number}")])?), "it is not ready");
        Ok(client.clone())
    })
}
