//! Implements `xebec logs`: prints container logs unchanged, or line by line when there are several.
//!
//! Following a workload or a selector, rather than one pod, includes all pods created later ([`follow`]).

mod follow;
mod lines;
mod output;
mod tracker;

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use lines::LineBuffer;
use output::LogOutput;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use xebec_proto::v1::LogsRequest;

use crate::args::{Connection, LogsArguments};
use crate::client::{self, Kinds, Session};
use crate::commands::{no_resources_message, pods};
use crate::manifest::Manifest;
use crate::print::Screen;
use crate::{error_hints, print};

/// Default `--tail` per pod when several pods are selected.
const MULTI_POD_TAIL: i64 = 10;

/// The pods whose logs are requested.
enum LogSource {
    Pod(Value),
    /// All pods that match this label selector.
    Selector(String),
}

pub(crate) async fn run(connection: &Connection, arguments: LogsArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let pods = match resolve_source(&session, &kinds, &arguments).await? {
        LogSource::Pod(pod) => vec![pod],
        LogSource::Selector(selector) if arguments.follow && !arguments.previous => {
            return follow::run(&session, &kinds, Some(selector), &arguments, LogOutput::Stdout).await;
        }
        LogSource::Selector(selector) => select_pods(&session, &kinds, selector, &arguments).await?,
    };
    let requests: Vec<_> = pods.iter().flat_map(|pod| requests(&session, pod, &arguments)).collect();
    if let [only] = requests.as_slice()
        && !arguments.prefix
    {
        return print_all(&session, only.clone(), None).await;
    }
    if arguments.follow {
        return print_concurrently(&session, requests, &arguments).await;
    }
    for request in requests {
        let prefix = arguments.prefix.then(|| prefix(&request));
        maybe_ignore(print_all(&session, request, prefix).await, arguments.ignore_errors)?;
    }
    Ok(())
}

/// For `xebec dev`: follows the new output of all containers in the namespaces of these manifests, above the status
/// lines, indefinitely.
pub(crate) async fn follow_all(connection: &Connection, manifests: &[Manifest], screen: &Screen) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let arguments = LogsArguments::follow_all_from_now();
    let sessions: Vec<Session> =
        namespaces(manifests, session.namespace()).into_iter().map(|name| session.in_namespace(name)).collect();
    let output = || LogOutput::AboveStatus(screen.clone());
    let following = sessions.iter().map(|session| follow::run(session, &kinds, None, &arguments, output()));
    try_join_all(following).await.map(drop)
}

/// Returns the namespaces of the manifests; `default` if there are none.
fn namespaces<'a>(manifests: &'a [Manifest], default: &'a str) -> BTreeSet<&'a str> {
    let mut names: BTreeSet<&str> = manifests.iter().map(|manifest| manifest.namespace().unwrap_or(default)).collect();
    if names.is_empty() {
        names.insert(default);
    }
    names
}

/// With `ignore_errors`, prints a read error instead of failing.
fn maybe_ignore(read: Result<()>, ignore_errors: bool) -> Result<()> {
    match read {
        Err(error) if ignore_errors && !print::is_closed_pipe(&error) => {
            print::note(&error_hints::explain(&error));
            Ok(())
        }
        read => read,
    }
}

async fn resolve_source(session: &Session, kinds: &Kinds, arguments: &LogsArguments) -> Result<LogSource> {
    if let Some(selector) = &arguments.selector {
        return Ok(LogSource::Selector(selector.clone()));
    }
    let word = arguments.pod.as_deref().context("specify a pod, or select pods with -l")?;
    let (kind, object) = pods::get_named_or_owner(session, kinds, word).await?;
    if pods::is_pod(kind) {
        Ok(LogSource::Pod(object))
    } else {
        pods::selector_of(kind, &object).map(LogSource::Selector)
    }
}

/// Returns the matching pods; for a workload only one, unless `--all-pods` is set.
async fn select_pods(
    session: &Session,
    kinds: &Kinds,
    selector: String,
    arguments: &LogsArguments,
) -> Result<Vec<Value>> {
    let mut pods = match &arguments.pod {
        Some(word) => pods::wait_for_pods(session, kinds, selector, (word, arguments.pod_running_timeout.0)).await?,
        None => pods::labelled(session, kinds, selector).await?,
    };
    match &arguments.pod {
        None if pods.is_empty() => {
            print::note(&no_resources_message(session, "resources").await);
        }
        Some(_) if pods.len() > 1 && !arguments.all_pods => {
            print::note(&print::escape(&format!("Found {} pods, using pod/{}", pods.len(), print::name(&pods[0]))));
            pods.truncate(1);
        }
        _ => {}
    }
    Ok(pods)
}

/// Returns one request per selected container.
fn requests(session: &Session, pod: &Value, arguments: &LogsArguments) -> Vec<LogsRequest> {
    let named = arguments.container.clone().or(arguments.named.clone());
    let containers = match arguments.all_containers {
        true => pods::containers(pod).into_iter().map(str::to_owned).collect(),
        false => vec![pods::container(pod, named, false)],
    };
    let many = arguments.selector.is_some();
    containers.into_iter().map(|container| request(session, print::name(pod), container, arguments, many)).collect()
}

/// Builds a request from the flags. `many` is whether several pods are selected.
fn request(session: &Session, pod: &str, container: String, arguments: &LogsArguments, many: bool) -> LogsRequest {
    let tail = arguments.tail.or(many.then_some(MULTI_POD_TAIL));
    LogsRequest {
        namespace: session.namespace().to_owned(),
        pod: pod.to_owned(),
        container,
        follow: arguments.follow,
        previous: arguments.previous,
        timestamps: arguments.timestamps,
        tail_lines: tail.and_then(|lines| u64::try_from(lines).ok()),
        since_seconds: arguments.since.map(|span| span.0.as_secs().max(1)).or(arguments.since_time.map(seconds_since)),
        since_ms: arguments.since_time.map(jiff::Timestamp::as_millisecond),
        limit_bytes: arguments.limit_bytes,
    }
}

/// Converts a time to `sinceSeconds`, for 0.1.0 masters. Rounds up: an extra line is better than a missing one.
fn seconds_since(time: jiff::Timestamp) -> u64 {
    let passed = jiff::Timestamp::now().duration_since(time);
    u64::try_from(passed.as_secs() + 1).unwrap_or(1).max(1)
}

fn prefix(request: &LogsRequest) -> String {
    format!("[pod/{}/{}] ", request.pod, request.container)
}

/// Follows several containers of one pod concurrently.
async fn print_concurrently(session: &Session, requests: Vec<LogsRequest>, arguments: &LogsArguments) -> Result<()> {
    let (count, limit) = (requests.len(), arguments.max_log_requests);
    ensure!(
        count <= limit,
        "you are attempting to follow {count} log streams, but maximum allowed concurrency is {limit}, \
         use --max-log-requests to increase the limit"
    );
    let mut streams = JoinSet::new();
    for request in requests {
        let (session, prefix) = (session.clone(), arguments.prefix.then(|| prefix(&request)));
        streams.spawn(async move { print_all(&session, request, Some(prefix.unwrap_or_default())).await });
    }
    while let Some(ended) = streams.join_next().await {
        maybe_ignore(ended.context("follow a log")?, arguments.ignore_errors)?;
    }
    Ok(())
}

/// Prints one log. With a prefix, even an empty one, only whole lines are printed, so that streams do not interleave
/// within a line. A followed log resumes on another master if the connection is lost, unless `--limit-bytes` is set.
async fn print_all(session: &Session, request: LogsRequest, prefix: Option<String>) -> Result<()> {
    let mut chunks = session.objects().logs(request.clone()).await?.into_inner();
    let can_resume = request.follow && request.limit_bytes.is_none();
    let (mut lines, mut last_received) = (prefix.map(LineBuffer::new), Instant::now());
    while let Some(chunk) = chunks.next().await {
        let data = match chunk {
            Err(error) if can_resume && client::is_connection_error(&error) => {
                print::note("Lost the connection to the master; the last lines may be repeated.");
                let lines = lines.unwrap_or_else(|| LineBuffer::new(String::new()));
                return follow::read(session, follow::since(request, last_received), lines, &LogOutput::Stdout).await;
            }
            chunk => chunk?.data,
        };
        last_received = Instant::now();
        match &mut lines {
            Some(lines) => print::raw(&lines.push(&data))?,
            None => print::raw(&data)?,
        }
    }
    print::raw(&lines.map(LineBuffer::finish).unwrap_or_default())
}

/// Prints a container's log after the first `printed_bytes`, and returns its total length.
pub(super) async fn print_rest(session: &Session, request: LogsRequest, printed_bytes: usize) -> Result<usize> {
    let mut chunks = session.objects().logs(request).await?.into_inner();
    let mut read = 0;
    while let Some(chunk) = chunks.next().await {
        let data = chunk?.data;
        let skipped = printed_bytes.saturating_sub(read).min(data.len());
        print::raw(&data[skipped..])?;
        read += data.len();
    }
    Ok(read)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn log_namespaces_are_those_of_the_manifests() {
        let manifest = |namespace: Option<&str>| Manifest {
            object: json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "namespace": namespace}}),
            origin: "a.yaml".to_owned(),
        };
        let manifests = [manifest(Some("shop")), manifest(None), manifest(Some("shop"))];
        assert_eq!(namespaces(&manifests, "default"), BTreeSet::from(["default", "shop"]));
        assert_eq!(namespaces(&manifests[..1], "default"), BTreeSet::from(["shop"]));
        assert_eq!(namespaces(&[], "default"), BTreeSet::from(["default"]));
    }
}
