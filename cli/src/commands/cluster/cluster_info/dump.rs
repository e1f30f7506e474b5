//! Implements `xebec cluster-info dump`: writes troubleshooting information to standard output or to files.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use tokio_stream::StreamExt;
use xebec_proto::v1::{LogsRequest, Representation};

use crate::args::{DumpArguments, Filter, Format, Output, PrintOptions, Span};
use crate::client::{Kinds, ListQuery, Session};
use crate::commands::{list_of, pods};
use crate::{error_hints, print};

/// Resources dumped per namespace in addition to pods, if the cluster serves them.
const KINDS: [&str; 8] = [
    "events",
    "replicationcontrollers",
    "services",
    "daemonsets",
    "deployments",
    "replicasets",
    "statefulsets",
    "jobs",
];
const SYSTEM_NAMESPACE: &str = "kube-system";
/// Interval between checks for a running pod.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The source and destination of a dump.
struct Dump<'a> {
    session: &'a Session,
    kinds: &'a Kinds,
    /// `None` writes to standard output.
    dir: Option<&'a Path>,
    printing: PrintOptions,
}

pub(super) async fn run(session: &Session, kinds: &Kinds, arguments: &DumpArguments) -> Result<()> {
    let dir = Some(arguments.output_directory.as_path()).filter(|dir| dir.as_os_str() != "-");
    let format = arguments.printing.format.clone().unwrap_or(Format::Plain(Output::Json));
    let printing = PrintOptions { format: Some(format), ..arguments.printing.clone() };
    let dump = Dump { session, kinds, dir, printing };
    dump.objects("nodes", None).await?;
    let namespaces = namespaces(session, kinds, arguments).await?;
    if let Some(Span(timeout)) = arguments.pod_running_timeout {
        wait(session, kinds, &namespaces, timeout).await?;
    }
    for namespace in namespaces {
        for plural in KINDS.into_iter().filter(|plural| kinds.find(plural).is_ok()) {
            dump.objects(plural, Some(&namespace)).await?;
        }
        for pod in dump.objects("pods", Some(&namespace)).await? {
            dump.logs(&namespace, &pod).await?;
        }
    }
    if let Some(dir) = dir {
        print::line(&format!("Cluster info dumped to {}", dir.display()))?;
    }
    Ok(())
}

async fn namespaces(session: &Session, kinds: &Kinds, arguments: &DumpArguments) -> Result<Vec<String>> {
    if arguments.all_namespaces {
        let found = list(session, kinds, "namespaces").await?;
        return Ok(found.iter().map(|namespace| print::name(namespace).to_owned()).collect());
    }
    let mut wanted = arguments.namespaces.clone();
    if wanted.is_empty() {
        wanted = vec![SYSTEM_NAMESPACE.to_owned(), session.namespace().to_owned()];
    }
    wanted.dedup();
    Ok(wanted)
}

/// Waits until a pod is running, no pod is pending, or the timeout expires.
async fn wait(session: &Session, kinds: &Kinds, namespaces: &[String], timeout: Duration) -> Result<()> {
    let deadline = Instant::now().checked_add(timeout);
    loop {
        let mut pods = Vec::new();
        for namespace in namespaces {
            pods.extend(list(&session.in_namespace(namespace), kinds, "pods").await?);
        }
        if !is_only_pending(&pods) || deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Whether pods are pending and none is running yet.
fn is_only_pending(pods: &[Value]) -> bool {
    let is_any = |phase: &str| pods.iter().any(|pod| pod["status"]["phase"] == phase);
    is_any("Pending") && !is_any("Running")
}

async fn list(session: &Session, kinds: &Kinds, plural: &str) -> Result<Vec<Value>> {
    let (kind, filter) = (kinds.find(plural)?, Filter::default());
    let listed = ListQuery { kind, name: None, filter: &filter, representation: Representation::Object };
    let found = session.list(&listed).await.with_context(|| format!("list {plural}"))?;
    Ok(found.items)
}

impl Dump<'_> {
    /// Dumps a resource to a file such as `default/pods.json`, and returns the objects.
    async fn objects(&self, plural: &str, namespace: Option<&str>) -> Result<Vec<Value>> {
        let session = self.session.in_namespace(namespace.unwrap_or_default());
        let found = list(&session, self.kinds, plural).await?;
        let text = print::formatted(&list_of(found.clone()), &self.printing)?;
        let extension = if self.printing.format == Some(Format::Plain(Output::Yaml)) { "yaml" } else { "json" };
        let mut output = self.open(namespace, &format!("{plural}.{extension}"))?;
        output.write_all(text.unwrap_or_default().as_bytes())?;
        Ok(found)
    }

    /// Dumps the logs of all containers of a pod to a file such as `default/web-1/logs.txt`.
    async fn logs(&self, namespace: &str, pod: &Value) -> Result<()> {
        let name = print::name(pod);
        let mut output = self.open(Some(namespace), &format!("{name}/logs.txt"))?;
        for container in pods::every_container(pod).filter_map(|container| container["name"].as_str()) {
            writeln!(output, "==== START logs for container {container} of pod {namespace}/{name} ====")?;
            let request = LogsRequest {
                namespace: namespace.to_owned(),
                pod: name.to_owned(),
                container: container.to_owned(),
                ..LogsRequest::default()
            };
            match self.copy_logs(request, &mut output).await {
                // A container that never ran has no log; record the error in the dump.
                Err(error) if error.is::<tonic::Status>() => writeln!(output, "{}", error_hints::explain(&error))?,
                read => read?,
            }
            writeln!(output, "==== END logs for container {container} of pod {namespace}/{name} ====")?;
        }
        Ok(())
    }

    async fn copy_logs(&self, request: LogsRequest, output: &mut impl Write) -> Result<()> {
        let mut chunks = self.session.objects().logs(request).await?.into_inner();
        while let Some(chunk) = chunks.next().await {
            output.write_all(&chunk?.data)?;
        }
        Ok(())
    }

    fn open(&self, namespace: Option<&str>, name: &str) -> Result<Box<dyn Write>> {
        let Some(dir) = self.dir else { return Ok(Box::new(std::io::stdout())) };
        let path = dir.join(namespace.unwrap_or_default()).join(name);
        let file = path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| File::create(&path));
        Ok(Box::new(file.with_context(|| format!("write {}", path.display()))?))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn waits_only_while_pods_are_pending_and_none_is_running() {
        let check = |phases: &[&str], expected: bool| {
            let pods: Vec<Value> = phases.iter().map(|phase| json!({"status": {"phase": phase}})).collect();
            assert_eq!(is_only_pending(&pods), expected, "{phases:?}");
        };
        check(&["Pending", "Succeeded"], true);
        check(&["Pending", "Running"], false);
        check(&["Failed"], false);
        check(&[], false);
    }
}
