//! A volume survives backups, restores, moves and the deletion of its namespace, also if they are interrupted.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::ClusterPlan;
use xebec_integration_tests::skip::Missing;
use xebec_integration_tests::{command, images, plans, wait};

const TIMEOUT: Duration = Duration::from_secs(90);
/// At any moment, `a` is as long as `z` or one byte longer.
const WRITER: &str = "cd /data; [ $(wc -c <a) = $(wc -c <z) ] || cp z a; trap 'echo >>stops; sleep 1; exit' TERM
    while :; do echo >>a; echo >>z; sleep 0.05; done";
const FILES: &str = r#"mkdir m; cd m; echo plaintext >file; ln file '#hard'; ln -s /etc out; ln -s ../../.. up; mkfifo pipe
    head -c 3M /dev/urandom >"$(printf 'odd\n\377')"; truncate -s 40M sparse; echo end >>sparse
    chown -h 12:34 file out ..; chmod 4750 file; chmod 2775 ..
    setfattr -n user.note -v kept file; setfattr -n user.rsync.%stat -v '100644 0,0 1:2' file; setfacl -m u:56:r sparse"#;
const DESCRIBE: &str = r"stat -c '%a %u:%g' .; cd m; export LC_ALL=C; stat -c '%N %F %a %u:%g %h %s %Y' *; cat file odd* sparse | sha256sum
    getfattr -d file; getfacl -n sparse; [ $(stat -c %b sparse) -lt 9000 ] && echo holes";

struct Test<'a> {
    cluster: &'a mut Cluster,
    /// On the second master, which does not lead at first.
    admin: Client,
    /// With the role `edit` in the namespace.
    tenant: Client,
    description: String,
}

type Step = (&'static str, fn(&mut Test<'_>) -> Result<()>);
const STEPS: [Step; 8] = [
    ("restore", restore),
    ("hooks, schedule and retention", schedule),
    ("kill during the freeze", kill_while_frozen),
    ("move and drain", relocate),
    ("undo of a claim", undo_claim),
    ("second team, and undo of a namespace", undo_namespace),
    ("snapshot restore", restore_snapshot),
    ("short disk", short_disk),
];

pub(super) fn require_tools() -> Result<()> {
    match ["restic", "rsync", "setfattr", "setfacl"].into_iter().find(|tool| !command::is_installed(tool)) {
        Some(tool) => Err(Missing::new(tool).into()),
        None => Ok(()),
    }
}

pub(super) fn run_line(client: &Client, line: &str) -> Result<String> {
    client.run(&line.split(' ').collect::<Vec<_>>())
}

pub(super) fn refused(client: &Client, line: &str, reason: &str) -> Result<String> {
    let answer = client.try_run(&line.split(' ').collect::<Vec<_>>())?;
    ensure!(answer.code != 0 && answer.errors.contains(reason), "`{line}` should fail with {reason:?}: {answer:?}");
    Ok(answer.errors)
}

fn wait_for(client: &Client, line: &str, text: &str) -> Result<()> {
    wait::until(&format!("`{line}` to print {text:?}"), TIMEOUT, || {
        let answer = client.try_run(&line.split(' ').collect::<Vec<_>>())?;
        ensure!(answer.output.contains(text) || answer.errors.contains(text), "{answer:?}");
        Ok(())
    })
}

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    require_tools()?;
    let mut cluster = cluster.prepare_another(ClusterPlan { masters: 2, workers: 2, ..plans::node() })?;
    let result = set_up(&mut cluster).and_then(|mut test| {
        STEPS.iter().try_for_each(|(name, step)| {
            let started = Instant::now();
            step(&mut test).context(*name).inspect(|()| eprintln!("  {name}: {} s", started.elapsed().as_secs()))
        })
    });
    cluster.finish(result, &|message| eprintln!("  {message}"))
}

fn set_up(cluster: &mut Cluster) -> Result<Test<'_>> {
    let root = cluster.plan.directory().display().to_string();
    let disks = r#"cd "$0"; for disk in backups w1/storage w2/storage; do
        mkdir -p $disk; truncate -s 200M $disk.img; mkfs.ext4 -qm0 $disk.img; mount -o loop $disk.img $disk; done"#;
    command::run("sh", &["-ec", disks, &root])?;
    for index in 0..2 {
        cluster.add_master()?;
        cluster.masters[index].stop(TIMEOUT)?;
        cluster.masters[index].set_flag("--volume-backup-dir", Some(&format!("{root}/backups")));
        cluster.restart_master(index)?;
        cluster.wait_until_all_masters_serve()?;
    }
    let eviction = [("XEBEC_EVICTION_HARD", "nodefs.available<1Mi".to_owned())];
    cluster.add_worker_with(&eviction)?;
    let admin = cluster.client_of(2);
    let tenant = add_team(cluster, "first")?;
    let container = json!({"name": "writer", "image": images::BUSYBOX, "command": ["sh", "-c", WRITER],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        "livenessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 1, "failureThreshold": 1, "timeoutSeconds": 30}});
    let claim = json!({"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}});
    let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {
        "selector": {"matchLabels": {"app": "db"}}, "volumeClaimTemplates": [claim],
        "template": {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [container]}}}});
    tenant.run_with_input(&["create", "-f", "-"], &set.to_string())?;
    wait_for(&tenant, "exec db-0 -- ls /data", "z\n")?;
    cluster.add_worker_with(&eviction)?;
    cluster.wait_until_nodes_are_ready(TIMEOUT)?;
    let mut test = Test { cluster, admin, tenant, description: String::new() };
    test.shell("data-db-0", FILES)?;
    test.description = test.shell("data-db-0", DESCRIBE)?;
    Ok(test)
}

fn add_team(cluster: &Cluster, user: &str) -> Result<Client> {
    let admin = cluster.client_of(2);
    run_line(&admin, "create namespace shop")?;
    let kubeconfig = cluster.plan.directory().join(user);
    std::fs::write(&kubeconfig, run_line(&admin, &format!("user add {user} --role edit -n shop"))?)?;
    Ok(Client::new(cluster.binary(), &kubeconfig).with_env("HOME", "/dev/null"))
}

impl Test<'_> {
    fn directory(&self, claim: &str) -> Result<PathBuf> {
        let name = run_line(&self.admin, &format!("get pvc {claim} -n shop -o jsonpath={{.spec.volumeName}}"))?;
        Ok(run_line(&self.admin, &format!("get pv {name} -o jsonpath={{.spec.local.path}}"))?.into())
    }

    fn shell(&self, claim: &str, script: &str) -> Result<String> {
        command::run("sh", &["-ec", &format!("cd \"$0\"; {script}"), &self.directory(claim)?.to_string_lossy()])
    }

    fn check_files(&self, claim: &str) -> Result<()> {
        let found = self.shell(claim, DESCRIBE)?;
        ensure!(found == self.description, "the files of {claim} were\n{}\nand are\n{found}", self.description);
        Ok(())
    }

    fn check_running(&self) -> Result<()> {
        let grows = "before=$(wc -c <z); sleep 0.3; [ $(wc -c <z) -gt $before ]";
        wait::until("the pod to write", TIMEOUT, || self.shell("data-db-0", grows))?;
        self.check_files("data-db-0")
    }

    fn while_full<T>(&self, disk: &str, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let filler = self.cluster.plan.directory().join(disk).join("filler");
        command::output(
            "sh",
            &[
                "-c",
                r#"for size in 1M 1K 1K; do dd if=/dev/zero bs=$size >>"$0"; sync -f "$0"; done"#,
                &filler.to_string_lossy(),
            ],
        )?;
        let result = work();
        std::fs::remove_file(filler)?;
        result
    }
}

fn restore(test: &mut Test<'_>) -> Result<()> {
    run_line(&test.tenant, "volume backup data-db-0")?;
    wait_for(
        &test.tenant,
        "get pod db-0 -o jsonpath=restarts={.status.containerStatuses[0].restartCount}",
        "restarts=0",
    )?;
    run_line(&test.tenant, "volume restore copy --from data-db-0")?;
    test.check_files("copy")?;
    let lead = test.shell("copy", "echo $(($(wc -c <a) - $(wc -c <z)))")?;
    ensure!(["0", "1"].contains(&lead.trim()), "the backup is not of one moment: {lead}");

    let read = r#"export RESTIC_PASSWORD=$(printf %s "shop/data-db-0/$(echo $1 | base64 -d)" | sha256sum | cut -c-64)
        cd "$0"/backups/volumes/*/shop/data-db-0; ls snapshots | wc -l; grep -rl plaintext .; restic -r . --no-cache dump latest /data/m/file"#;
    let key = run_line(&test.admin, "get secret xebec-volume-backups -n kube-system -o jsonpath={.data.key}")?;
    let plain = command::run("sh", &["-c", read, &test.cluster.plan.directory().to_string_lossy(), &key])?;
    ensure!(plain.trim() == "1\nplaintext", "plain restic read {plain:?}");

    let lose_largest_pack = r#"rm "$(ls -S "$0"/backups/volumes/*/shop/copy/data/*/* | head -1)""#;
    run_line(&test.tenant, "volume backup copy")?;
    command::run("sh", &["-c", lose_largest_pack, &test.cluster.plan.directory().to_string_lossy()])?;
    run_line(&test.tenant, "volume backup copy")?;
    run_line(&test.tenant, "volume restore copy --overwrite")?;
    test.check_files("copy")?;
    run_line(&test.admin, "volume forget copy --all -n shop")?;

    test.shell("data-db-0", "rm m/file; touch m/later")?;
    refused(&test.tenant, "volume restore data-db-0", "--overwrite")?;
    run_line(&test.tenant, "volume restore data-db-0 --overwrite")?;
    test.shell("data-db-0", "ls ../.trash/*/m/later")?;
    test.check_running()
}

fn schedule(test: &mut Test<'_>) -> Result<()> {
    test.while_full("backups", || refused(&test.tenant, "volume backup data-db-0", "No space left"))?;
    wait_for(
        &test.admin,
        "get --raw /metrics",
        r#"xebec_volume_backup_failing{namespace="shop",persistentvolumeclaim="data-db-0"} 1"#,
    )?;
    wait_for(&test.tenant, "get events", "BackupFailed")?;
    wait_for(&test.tenant, "why pvc/data-db-0", "the last backup failed")?;

    run_line(&test.tenant, "annotate pod db-0 xebec.dev/backup-before=false xebec.dev/backup-after=echo>>/data/after")?;
    refused(&test.tenant, "volume backup data-db-0", "backup-before of pod db-0 failed")?;
    test.shell("data-db-0", "rm after")?;
    run_line(&test.tenant, "annotate pod db-0 --overwrite xebec.dev/backup-before=echo>/data/dump")?;
    run_line(&test.tenant, "annotate pvc data-db-0 xebec.dev/backup-keep=1")?;
    run_line(&test.tenant, "annotate pvc copy xebec.dev/backup-schedule=@yearly")?;
    let summary = run_line(&test.tenant, "volume backup data-db-0")?;
    let kept = run_line(&test.tenant, "volume list data-db-0 --backups -o name")?;
    ensure!(summary.starts_with(&format!("backup {} ", kept.trim())) && !summary.contains("frozen"), "{summary}{kept}");
    wait_for(&test.tenant, "volume list copy --backups", "schedule")?;
    run_line(&test.tenant, "volume restore copy --from data-db-0 --overwrite")?;
    test.shell("copy", "[ -e dump -a ! -e after ]")?;
    run_line(&test.tenant, "annotate pod db-0 xebec.dev/backup-before- xebec.dev/backup-after-").map(drop)
}

fn kill_while_frozen(test: &mut Test<'_>) -> Result<()> {
    let _backup = test.tenant.follow(&["volume", "backup", "data-db-0"])?;
    let until_frozen = r#"until cat /sys/fs/cgroup/freezer/$0/*/pod*/freezer.state /sys/fs/cgroup/$0/*/pod*/cgroup.freeze 2>&1 |
        grep -qx -e FROZEN -e 1; do sleep 0.02; done"#;
    command::run("timeout", &["120", "sh", "-c", until_frozen, &test.cluster.workers[0].host.namespace])?;
    test.cluster.workers[0].kill()?;
    test.check_running()?;
    test.cluster.restart_worker(0)?;
    wait_for(&test.tenant, "volume backup data-db-0", "saved")
}

fn relocate(test: &mut Test<'_>) -> Result<()> {
    const MOVE: &str = "volume move data-db-0 --to w2 -n shop";
    refused(&test.tenant, MOVE, "\"first\" cannot")?;
    test.while_full("w2/storage", || refused(&test.admin, MOVE, "node w2"))?;
    refused(&test.tenant, "volume restore data-db-0 --overwrite --to w2", "would move the volume")?;
    run_line(&test.admin, "cordon w2")?;
    refused(&test.admin, MOVE, "pod db-0 could not run on node w2")?;
    run_line(&test.admin, "uncordon w2")?;

    let source = test.directory("data-db-0")?;
    let leader = test.cluster.leader()?;
    test.shell("data-db-0", ": >stops")?;
    let _interrupted = test.admin.follow(&MOVE.split(' ').collect::<Vec<_>>())?;
    test.shell("data-db-0", "timeout 120 sh -c 'until [ -s stops ]; do sleep 0.02; done'")?;
    test.cluster.masters[leader].kill()?;
    test.cluster.restart_master(leader)?;
    test.cluster.wait_until_all_masters_serve()?;
    test.check_running()?;

    // A change that keeps the file's size and time.
    test.shell("data-db-0", "touch -r m/file time; echo PLAINTEXT 1<>m/file; touch -r time m/file")?;
    test.description = test.shell("data-db-0", DESCRIBE)?;
    eprint!("  {}", run_line(&test.admin, MOVE)?);
    ensure!(!source.exists(), "the source remains");
    test.check_running()?;
    run_line(&test.admin, "drain w2 --move-volumes --ignore-daemonsets")?;
    ensure!(test.directory("data-db-0")? == source, "the drain did not move the volume");
    let stops = test.shell("data-db-0", "wc -l <stops")?;
    ensure!(stops.trim() == "3", "of three pods' last writes, {stops} are there");
    test.check_running()
}

fn last_deletion(client: &Client, object: &str) -> Result<u64> {
    wait::until("the deletion to be in the history", TIMEOUT, || {
        let history: Value = serde_json::from_str(&run_line(client, &format!("history {object} -o json"))?)?;
        let entries = history["entries"].as_array().into_iter().flatten();
        let deletions = entries.filter(|entry| entry["summary"].as_str().is_some_and(|text| text.starts_with("delet")));
        deletions.filter_map(|entry| entry["revision"].as_u64()).max().ok_or_else(|| anyhow!("{history}"))
    })
}

fn undo_claim(test: &mut Test<'_>) -> Result<()> {
    run_line(&test.tenant, "scale statefulset db --replicas 0")?;
    run_line(&test.tenant, "delete pvc data-db-0")?;
    wait_for(&test.tenant, "volume list data-db-0", "Deleted, kept until")?;
    run_line(&test.tenant, &format!("undo --yes {}", last_deletion(&test.tenant, "pvc/data-db-0")?))?;
    run_line(&test.tenant, "scale statefulset db --replicas 1")?;
    test.check_running()
}

fn undo_namespace(test: &mut Test<'_>) -> Result<()> {
    for line in ["volume list --backups -A", "volume restore a -n default", "volume forget copy --all"] {
        refused(&test.tenant, line, "\"first\" cannot")?;
    }
    run_line(&test.admin, "delete namespace shop")?;
    let entry = last_deletion(&test.admin, "namespace/shop")?;
    for claim in ["copy", "data-db-0"] {
        wait_for(&test.admin, &format!("volume list -n shop {claim}"), "Deleted")?;
    }
    let successor = add_team(test.cluster, "second")?;
    refused(&successor, "volume restore data-db-0", "has no backup")?;
    refused(&successor, "volume purge data-db-0", "nothing is kept")?;
    ensure!(run_line(&successor, "volume list --backups")?.is_empty(), "the earlier team's backups are listed");
    run_line(&test.admin, "delete namespace shop")?;
    run_line(&test.admin, &format!("undo --yes {entry}"))?;
    test.check_running()?;
    wait_for(&test.tenant, "volume list data-db-0 --backups", "manual")
}

fn restore_snapshot(test: &mut Test<'_>) -> Result<()> {
    let root = test.cluster.plan.directory().display().to_string();
    let kept = test.directory("copy")?;
    run_line(&test.admin, "uncordon w2")?;
    run_line(&test.admin, "delete pvc copy -n shop")?;
    run_line(&test.admin, "volume restore copy --from data-db-0 --to w1 -n shop")?;
    run_line(&test.admin, "volume backup copy -n shop")?;
    refused(&test.admin, "volume restore copy --overwrite -n shop", "several volumes")?;
    run_line(&test.admin, &format!("snapshot save {root}/snap"))?;
    run_line(&test.admin, "volume move copy --to w2 -n shop")?;
    for master in &mut test.cluster.masters {
        master.kill()?;
    }
    run_line(&test.admin, &format!("snapshot restore {root}/snap --data-dir {root}/m2"))?;
    test.cluster.restart_master(1)?;
    let volume = kept.file_name().unwrap_or_default().display();
    wait_for(&test.admin, &format!("get pv {volume} -o yaml"), "xebec.dev/kept-since")?;
    wait_for(&test.admin, "volume move copy --to w2 -n shop", "w2 has a copy")?;
    refused(&test.admin, "volume restore --lost -A", "--to w2 --adopt")?;
    run_line(&test.admin, "volume move copy --to w2 --adopt -n shop")?;
    test.shell("copy", "[ -e m/file ]")?;
    run_line(&test.admin, &format!("annotate pv {volume} --overwrite xebec.dev/keep-deleted-for=1s"))?;
    wait_for(&test.admin, &format!("get pv {volume}"), "not found")?;
    ensure!(!kept.exists(), "the expired volume's data remains");
    Ok(())
}

fn short_disk(test: &mut Test<'_>) -> Result<()> {
    wait_for(&test.admin, "volume list -A", "it uses more than its size of 1Mi")?;
    let kept = test.directory("copy")?;
    run_line(&test.admin, "delete pvc copy -n shop")?;
    wait::until("the kept volume to give way", TIMEOUT, || {
        // Again and again, because leftovers give way first.
        command::output("sh", &["-c", r#"cat /dev/zero >>"$0""#, &kept.with_file_name("filler").to_string_lossy()])?;
        ensure!(!kept.exists(), "it is still there");
        Ok(())
    })?;
    test.check_files("data-db-0")?;
    wait_for(&test.admin, "get events -A", "KeptVolumeDeleted")
}
