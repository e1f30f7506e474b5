//! `xebec user revoke` ends every kind of open stream on every master, including one that is cut off from the others.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tempfile::NamedTempFile;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::clients::{self, KUBECTL};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, wait};

const TIMEOUT: Duration = Duration::from_secs(60);
const NAMESPACE: &str = "revoked";
const SHELL: &str = "exec -i clock -- /bin/sh /etc/scripts/tick";
const LOGS: &str = "logs --follow clock";
const WATCH: &str = "get pods --watch";
/// A response that never ends: the CGI script.
const PROXY: &str = "get --raw /api/v1/namespaces/revoked/pods/clock:8080/proxy/cgi-bin/tick";
const FORWARD: &str = "port-forward clock :8080";
const TICK: &str = "#!/bin/sh\necho 'Content-Type: text/plain'; echo; while sleep 0.2; do echo tick; done";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let admin = cluster.client();
    admin.run(&["create", "namespace", NAMESPACE])?;
    admin.run(&["create", "configmap", "scripts", "-n", NAMESPACE, &format!("--from-literal=tick={TICK}")])?;
    admin.run_with_input(&["create", "-n", NAMESPACE, "-f", "-"], &pod().to_string())?;
    admin.run(&["wait", "pod/clock", "-n", NAMESPACE, "--for=condition=Ready", "--timeout=60s"])?;
    let dir = tempfile::tempdir()?;
    revoke_on_all_masters(cluster, &Person::add(cluster, "jane", dir.path())?)?;
    revoke_on_isolated_master(cluster, &Person::add(cluster, "omar", dir.path())?)?;
    cluster.client().run(&["delete", "namespace", NAMESPACE]).map(drop)
}

fn pod() -> serde_json::Value {
    let script = "trap 'exit 0' TERM; httpd -p 8080 -h /srv; while sleep 0.2; do echo tick; done";
    let mounts = ["/etc/scripts", "/srv/cgi-bin"].map(|path| json!({"name": "scripts", "mountPath": path}));
    let container =
        json!({"name": "main", "image": images::BUSYBOX, "command": ["sh", "-c", script], "volumeMounts": mounts});
    let volume = json!({"name": "scripts", "configMap": {"name": "scripts", "defaultMode": 0o755}});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "clock"},
        "spec": {"containers": [container], "volumes": [volume]}})
}

fn revoke_on_all_masters(cluster: &Cluster, jane: &Person) -> Result<()> {
    let kubectl = clients::ensure(KUBECTL)?;
    let mut streams = Vec::new();
    for master in &cluster.masters {
        let server = master.api();
        for line in [SHELL, LOGS, WATCH, PROXY, FORWARD] {
            streams.push(jane.open(Command::new(&kubectl), &server, line)?);
        }
        let mut spdy = Command::new(&kubectl);
        spdy.env("KUBECTL_REMOTE_COMMAND_WEBSOCKETS", "false");
        streams.push(jane.open(spdy, &server, SHELL)?);
        for line in [SHELL, WATCH] {
            streams.push(jane.open(Command::new(cluster.binary()), &server, line)?);
        }
    }
    revoke(&cluster.client(), jane, streams)?;
    for master in &cluster.masters {
        let errors = Client::new(&kubectl, &jane.kubeconfig).try_run(&["-s", &master.api(), "get", "pods"])?.errors;
        ensure!(errors.contains("Unauthorized") || errors.contains("logged in"), "no 401: {errors}");
    }
    Ok(())
}

/// Freezing the other masters cuts this one off, as a partition would, and keeps it reachable for its clients.
fn revoke_on_isolated_master(cluster: &mut Cluster, omar: &Person) -> Result<()> {
    let kubectl = clients::ensure(KUBECTL)?;
    let server = cluster.masters[0].api();
    let streams = [SHELL, WATCH].map(|line| omar.open(Command::new(&kubectl), &server, line));
    let streams = streams.into_iter().collect::<Result<Vec<_>>>()?;
    for master in &cluster.masters[1..] {
        master.process()?.freeze()?;
    }
    let ended = wait_for_ends(streams, Instant::now(), "the master was cut off");
    let path = "/api/v1/namespaces/revoked/pods?resourceVersion=0";
    let refusal = Client::new(cluster.binary(), &omar.kubeconfig).try_run(&["-s", &server, "get", "--raw", path]);
    for master in &cluster.masters[1..] {
        master.process()?.thaw()?;
    }
    cluster.wait_until_all_masters_serve()?;
    cluster.wait_until_nodes_are_ready(TIMEOUT)?;
    let errors = ended.and(refusal)?.errors;
    ensure!(errors.contains("cannot reach a leader"), "a cut-off master served a stale read: {errors}");
    Client::new(&kubectl, &omar.kubeconfig).run(&["get", "pods"])?;
    revoke(&cluster.client(), omar, Vec::new())
}

fn revoke(admin: &Client, person: &Person, mut streams: Vec<Stream>) -> Result<()> {
    // On a busy machine, a master may have lost its leader for long enough to end them.
    for stream in &mut streams {
        if stream.process.try_wait()?.is_some() {
            eprintln!("   reopening {:?}", stream.command);
            stream.wait_until_open()?;
        }
    }
    let start = Instant::now();
    admin.run(&["user", "revoke", person.name])?;
    wait_for_ends(streams, start, "`user revoke` started")
}

fn wait_for_ends(streams: Vec<Stream>, start: Instant, event: &str) -> Result<()> {
    let count = streams.len();
    for mut stream in streams {
        wait::until(&format!("{:?} ends", stream.command), TIMEOUT, || {
            stream.process.try_wait()?.context("still open")
        })?;
    }
    if count > 0 {
        eprintln!("   {count} streams ended {:.2?} after {event}", start.elapsed());
    }
    Ok(())
}

struct Person {
    name: &'static str,
    kubeconfig: PathBuf,
}

/// A client process, which is killed when dropped.
struct Stream {
    command: Command,
    output: NamedTempFile,
    process: Child,
}

impl Person {
    fn add(cluster: &Cluster, name: &'static str, dir: &Path) -> Result<Person> {
        let kubeconfig = dir.join(name);
        std::fs::write(&kubeconfig, cluster.client().run(&["user", "add", name, "--role=edit", "-n", NAMESPACE])?)?;
        Ok(Person { name, kubeconfig })
    }

    /// Returns once the stream has produced output.
    fn open(&self, mut client: Command, server: &str, line: &str) -> Result<Stream> {
        let output = NamedTempFile::new()?;
        client.arg("--kubeconfig").arg(&self.kubeconfig).args(["--server", server]).args(line.split(' '));
        client.stdin(Stdio::piped()).stdout(File::create(&output)?).stderr(Stdio::null());
        let mut stream = Stream { process: client.spawn()?, command: client, output };
        stream.wait_until_open()?;
        Ok(stream)
    }
}

impl Stream {
    fn wait_until_open(&mut self) -> Result<()> {
        wait::until(&format!("{:?} prints", self.command), TIMEOUT, || {
            if self.process.try_wait()?.is_some() {
                self.process = self.command.stdout(File::create(&self.output)?).spawn()?;
            }
            ensure!(std::fs::metadata(&self.output)?.len() > 0, "no output");
            Ok(())
        })
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        drop(self.process.kill().and_then(|()| self.process.wait()));
    }
}
