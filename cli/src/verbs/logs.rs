//! `xebec logs`: what containers have written, byte for byte; of several, line by line.
//!
//! Who follows what has pods, and not one of them, follows all that it will ever have ([`follow`]).

mod follow;
mod lines;
mod output;
mod roster;

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use xebec_proto::v1::LogsRequest;

use super::{nothing_there, pods};
use crate::args::{Connection, LogsArguments};
use crate::client::{self, Kinds, Session};
use crate::manifest::Manifest;
use crate::print::Screen;
use crate::{advice, print};
use lines::Lines;
use output::LogOutput;

/// Of each of several pods, unless somebody says otherwise.
const TAIL_OF_MANY: i64 = 10;

/// Whose output is wanted.
enum LogSource {
    /// Of this pod.
    Pod(Value),
    /// Of all pods with these labels.
    Labelled(String),
}

/// Runs it.
pub(crate) async fn run(connection: &Connection, arguments: LogsArguments) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let pods = match whose(&session, &kinds, &arguments).await? {
        LogSource::Pod(pod) => vec![pod],
        LogSource::Labelled(selector) if arguments.follow && !arguments.previous => {
            return follow::run(&session, &kinds, Some(selector), &arguments, LogOutput::Alone).await;
        }
        LogSource::Labelled(selector) => chosen(&session, &kinds, selector, &arguments).await?,
    };
    let requests: Vec<_> = pods.iter().flat_map(|pod| requests(&session, pod, &arguments)).collect();
    if let [only] = requests.as_slice()
        && !arguments.prefix
    {
        return print_all(&session, only.clone(), None).await;
    }
    if arguments.follow {
        return print_together(&session, requests, &arguments).await;
    }
    for request in requests {
        let prefix = arguments.prefix.then(|| prefix(&request));
        pass_over(print_all(&session, request, prefix).await, arguments.ignore_errors)?;
    }
    Ok(())
}

/// For `xebec dev`: what all containers write from now on in the namespaces of these objects, above what the screen shows, without end.
pub(crate) async fn follow_all(connection: &Connection, manifests: &[Manifest], screen: &Screen) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let arguments = LogsArguments::from_now_on();
    let sessions: Vec<Session> =
        namespaces(manifests, session.namespace()).into_iter().map(|name| session.within(name)).collect();
    let output = || LogOutput::Above(screen.clone());
    let following = sessions.iter().map(|session| follow::run(session, &kinds, None, &arguments, output()));
    try_join_all(following).await.map(drop)
}

/// Where the objects go; without any, `usual`.
fn namespaces<'a>(manifests: &'a [Manifest], usual: &'a str) -> BTreeSet<&'a str> {
    let mut names: BTreeSet<&str> = manifests.iter().map(|one| one.namespace().unwrap_or(usual)).collect();
    if names.is_empty() {
        names.insert(usual);
    }
    names
}

/// Of several logs, one that cannot be read need not be the end.
fn pass_over(read: Result<()>, ignores: bool) -> Result<()> {
    match read {
        Err(error) if ignores && !print::is_closed_pipe(&error) => {
            print::note(&advice::explain(&error));
            Ok(())
        }
        read => read,
    }
}

async fn whose(session: &Session, kinds: &Kinds, arguments: &LogsArguments) -> Result<LogSource> {
    if let Some(selector) = &arguments.selector {
        return Ok(LogSource::Labelled(selector.clone()));
    }
    let word = arguments.pod.as_deref().context("name a pod, or choose some with -l")?;
    let (kind, object) = pods::named_in_any_way(session, kinds, word).await?;
    if pods::is_pod(kind) {
        Ok(LogSource::Pod(object))
    } else {
        pods::chosen_by(kind, &object).map(LogSource::Labelled)
    }
}

/// Those that there are; of a workload's, one, unless all are wanted.
async fn chosen(session: &Session, kinds: &Kinds, selector: String, arguments: &LogsArguments) -> Result<Vec<Value>> {
    let mut pods = match &arguments.pod {
        Some(word) => pods::awaited(session, kinds, selector, (word, arguments.pod_running_timeout.0)).await?,
        None => pods::labelled(session, kinds, selector).await?,
    };
    match &arguments.pod {
        None if pods.is_empty() => {
            print::note(&nothing_there(session, "resources").await);
        }
        Some(_) if pods.len() > 1 && !arguments.all_pods => {
            print::note(&print::escape(&format!("Found {} pods, using pod/{}", pods.len(), print::name(&pods[0]))));
            pods.truncate(1);
        }
        _ => {}
    }
    Ok(pods)
}

/// One for each container wanted.
fn requests(session: &Session, pod: &Value, arguments: &LogsArguments) -> Vec<LogsRequest> {
    let named = arguments.container.clone().or(arguments.named.clone());
    let containers = match arguments.all_containers {
        true => pods::containers(pod).into_iter().map(str::to_owned).collect(),
        false => vec![pods::container(pod, named, false)],
    };
    let many = arguments.selector.is_some();
    containers.into_iter().map(|container| request(session, print::name(pod), container, arguments, many)).collect()
}

/// As people have asked for it, of one pod or of `many`.
fn request(session: &Session, pod: &str, container: String, arguments: &LogsArguments, many: bool) -> LogsRequest {
    let tail = arguments.tail.or(many.then_some(TAIL_OF_MANY));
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

/// For masters of 0.1.0. Rounded up: a line too many rather than one too few.
fn seconds_since(moment: jiff::Timestamp) -> u64 {
    let passed = jiff::Timestamp::now().duration_since(moment);
    u64::try_from(passed.as_secs() + 1).unwrap_or(1).max(1)
}

fn prefix(request: &LogsRequest) -> String {
    format!("[pod/{}/{}] ", request.pod, request.container)
}

/// All containers of one pod.
async fn print_together(session: &Session, requests: Vec<LogsRequest>, arguments: &LogsArguments) -> Result<()> {
    let (count, most) = (requests.len(), arguments.max_log_requests);
    ensure!(
        count <= most,
        "you are attempting to follow {count} log streams, but maximum allowed concurrency is {most}, \
         use --max-log-requests to increase the limit"
    );
    let mut streams = JoinSet::new();
    for request in requests {
        let (session, prefix) = (session.clone(), arguments.prefix.then(|| prefix(&request)));
        streams.spawn(async move { print_all(&session, request, Some(prefix.unwrap_or_default())).await });
    }
    while let Some(ended) = streams.join_next().await {
        pass_over(ended.context("follow a log")?, arguments.ignore_errors)?;
    }
    Ok(())
}

/// With a prefix, be it empty, only whole lines are printed, so that streams do not cut each other's. Who follows a log goes on with
/// another master when this one is lost, unless only so many bytes are wanted.
async fn print_all(session: &Session, request: LogsRequest, prefix: Option<String>) -> Result<()> {
    let mut chunks = session.objects().logs(request.clone()).await?.into_inner();
    let goes_on = request.follow && request.limit_bytes.is_none();
    let (mut lines, mut heard) = (prefix.map(Lines::new), Instant::now());
    while let Some(chunk) = chunks.next().await {
        let data = match chunk {
            Err(lost) if goes_on && client::is_lost(&lost) => {
                print::note("The master went away; what was written last may come twice.");
                let lines = lines.unwrap_or_else(|| Lines::new(String::new()));
                return follow::read(session, follow::since(request, heard), lines, &LogOutput::Alone).await;
            }
            chunk => chunk?.data,
        };
        heard = Instant::now();
        match &mut lines {
            Some(lines) => print::raw(&lines.push(&data))?,
            None => print::raw(&data)?,
        }
    }
    print::raw(&lines.map(Lines::finish).unwrap_or_default())
}

/// All that one container has written but the first `shown` bytes; returns how much there is by now.
pub(super) async fn print_rest(session: &Session, request: LogsRequest, shown: usize) -> Result<usize> {
    let mut chunks = session.objects().logs(request).await?.into_inner();
    let mut read = 0;
    while let Some(chunk) = chunks.next().await {
        let data = chunk?.data;
        let known = shown.saturating_sub(read).min(data.len());
        print::raw(&data[known..])?;
        read += data.len();
    }
    Ok(read)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn logs_come_from_where_the_objects_go() {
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
