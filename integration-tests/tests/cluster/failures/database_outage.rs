//! PostgreSQL on local volumes loses no committed row, and never runs twice, when its node is away.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::skip::Missing;
use xebec_integration_tests::{conda, images, shop, wait};

use super::worker_lost::worker_without_visitor;

const PACKAGE: &str = "postgresql=17.6";
const IMAGE: &str = "localhost/postgres:1";
const NAMESPACE: &str = "outage";
const TIMEOUT: Duration = Duration::from_secs(240);
/// It tolerates an outage for one second, so only its node keeps its successor off the data.
const EVICTED: &str = "evicted";
const DATABASES: [(&str, &str); 3] = [("Deployment", "deployment"), ("StatefulSet", "set"), ("Deployment", EVICTED)];

const SERVER: &str = "[ -d /data/pg ] || { initdb -N /data/pg; echo 'host all all all trust' >>/data/pg/pg_hba.conf; }
    while hostname >>/data/alive; do sleep 0.5; done &
    exec postgres -D /data/pg -k /tmp -h '*'";
/// Prints each committed row. The idle connection, like a pool's, makes the server use its whole grace period.
const CLIENT: &str = r#"export PGHOST=$0 PGCONNECT_TIMEOUT=2; exec 2>/dev/null
    until psql -qc 'create table if not exists orders (n int)'; do sleep 1; done
    while sleep 1; do while echo 'select 1;'; do sleep 1; done | psql >/dev/null; done &
    for n in $(seq 99999); do timeout 5 psql -qc "insert into orders values ($n)" && echo $n; sleep 0.3; done"#;

#[derive(Clone, Copy, Debug)]
enum Outage {
    Cut,
    StoppedAgent,
    PowerCut,
}

pub(crate) fn short(cluster: &mut Cluster) -> Result<()> {
    run(cluster, &[(Outage::Cut, 20)])
}

pub(crate) fn long(cluster: &mut Cluster) -> Result<()> {
    use Outage::{Cut, PowerCut, StoppedAgent};
    run(cluster, &[(Cut, 10), (Cut, 30), (Cut, 60), (Cut, 360), (StoppedAgent, 60), (PowerCut, 40)])
}

pub(crate) fn postgres_image() -> Result<images::Image> {
    images::postgres(IMAGE, &installed(PACKAGE, "postgres")?)
}

/// Returns the prefix of a package from conda-forge.
pub(crate) fn installed(package: &str, program: &str) -> Result<PathBuf> {
    let prefix = workspace().join("target/tools").join(package.replace('=', "-"));
    // Scenarios on two clusters need PostgreSQL.
    static INSTALLING: Mutex<()> = Mutex::new(());
    let _alone = INSTALLING.lock();
    if !prefix.join("bin").join(program).exists() && !conda::install(package, &prefix) {
        return Err(Missing::new(format!("micromamba to install {package}")).into());
    }
    Ok(prefix)
}

fn run(cluster: &mut Cluster, outages: &[(Outage, u64)]) -> Result<()> {
    let image = postgres_image()?;
    for worker in &cluster.workers {
        image.save(&worker.images())?;
    }
    let client = cluster.client();
    client.run(&["create", "namespace", NAMESPACE])?;
    let result = survive(cluster, &client, outages);
    result.and(client.run(&["delete", "namespace", NAMESPACE]))?;
    shop::wait_until_ready(&client, TIMEOUT)
}

fn survive(cluster: &mut Cluster, client: &Client, outages: &[(Outage, u64)]) -> Result<()> {
    let victim = worker_without_visitor(cluster)?;
    let other = cluster.workers[1 - victim].host.name.clone();
    client.run(&["cordon", &other])?;
    let items: Vec<Value> = DATABASES.iter().flat_map(|(kind, name)| objects(kind, name, &other)).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
    let started = client.run_with_input(&["create", "-n", NAMESPACE, "-f", "-"], &list).and_then(|_| check(client));
    client.run(&["uncordon", &other])?;
    let mut pods = started?;
    for (outage, seconds) in outages {
        interrupt(cluster, victim, *outage, Duration::from_secs(*seconds), client)?;
        cluster.wait_until_nodes_are_ready(TIMEOUT)?;
        let after = check(client).with_context(|| format!("after {outage:?} for {seconds} s"))?;
        let is_kept: Vec<bool> = pods.iter().zip(&after).map(|(before, after)| before == after).collect();
        ensure!(is_kept == [true, true, false], "after {outage:?} for {seconds} s, {pods:?} became {after:?}");
        pods = after;
    }
    Ok(())
}

fn interrupt(cluster: &mut Cluster, worker: usize, outage: Outage, length: Duration, client: &Client) -> Result<()> {
    match outage {
        Outage::Cut => cluster.workers[worker].cable.unplug()?,
        Outage::StoppedAgent => cluster.workers[worker].stop(TIMEOUT)?,
        Outage::PowerCut => cluster.crash_worker(worker)?,
    }
    std::thread::sleep(length);
    let evicted = wait::until("the impatient database to be evicted", TIMEOUT, || {
        ensure!(servers(client, EVICTED)?.len() == 2, "it has no successor");
        Ok(())
    });
    match outage {
        Outage::Cut => cluster.workers[worker].cable.plug()?,
        Outage::StoppedAgent | Outage::PowerCut => cluster.boot_worker(worker)?,
    }
    evicted
}

fn servers(client: &Client, name: &str) -> Result<Vec<Value>> {
    client.list(&["pods", "-n", NAMESPACE, "-l", &format!("app={name}")])
}

/// Checks that each database commits again and has every row. Returns the UIDs of their pods.
fn check(client: &Client) -> Result<Vec<String>> {
    let mut uids = Vec::new();
    for (_, name) in DATABASES {
        let committed = || client.run(&["logs", "-n", NAMESPACE, &format!("{name}-client")]);
        let (pod, before) = wait::until(&format!("{name} to have one ready pod"), TIMEOUT, || {
            let pods = servers(client, name)?;
            ensure!(pods.len() == 1 && shop::is_ready(&pods[0]), "{}", json!(pods));
            Ok((pods[0]["metadata"].clone(), committed()?.lines().count()))
        })?;
        let committed = wait::until(&format!("{name} to commit more rows"), TIMEOUT, || {
            let rows = committed()?;
            ensure!(rows.lines().count() >= before + 5, "it has committed {}", rows.lines().count());
            Ok(rows)
        })?;
        let pod_name = pod["name"].as_str().context("the pod has no name")?;
        let shell = |script| client.run(&["exec", "-n", NAMESPACE, pod_name, "--", "sh", "-c", script]);
        let stored = shell("psql -h /tmp -Atc 'select n from orders'")?;
        let stored: BTreeSet<&str> = stored.lines().collect();
        let lost: Vec<&str> = committed.lines().filter(|row| !stored.contains(row)).collect();
        ensure!(lost.is_empty(), "{name} has lost the committed rows {lost:?}");
        let overlapping = shell("uniq /data/alive | sort | uniq -d")?;
        ensure!(overlapping.trim().is_empty(), "these servers ran on one directory at once: {overlapping}");
        eprintln!("  {name}: all {} committed rows are there", committed.lines().count());
        uids.push(pod["uid"].to_string());
    }
    Ok(uids)
}

pub(crate) fn objects(kind: &str, name: &str, client_node: &str) -> [Value; 4] {
    let object = |version, kind, name: &str, spec| json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec});
    let labels = json!({"app": name});
    let toleration = json!({"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 1});
    let server = json!({
        "terminationGracePeriodSeconds": 10, "tolerations": Vec::from_iter((name == EVICTED).then_some(toleration)),
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
        "containers": [{"name": "db", "image": IMAGE, "command": ["sh", "-c", SERVER],
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
            "readinessProbe": {"tcpSocket": {"port": 5432}, "periodSeconds": 1}}],
    });
    let mut workload =
        json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": server}});
    if kind == "Deployment" {
        workload["strategy"] = json!({"type": "Recreate"});
    }
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let client = json!({"nodeName": client_node, "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "client", "image": IMAGE, "command": ["sh", "-c", CLIENT, name]}]});
    [
        object("v1", "PersistentVolumeClaim", name, claim),
        object("v1", "Service", name, json!({"selector": labels, "ports": [{"port": 5432}]})),
        object("apps/v1", kind, name, workload),
        object("v1", "Pod", &format!("{name}-client"), client),
    ]
}
