//! Follows the logs of all pods that match a selector, across rollouts and restarts: new pods are added and deleted
//! ones dropped.
//!
//! [`StreamTracker`] decides which streams are open. One task per stream reads and prints its lines, and a pod watch
//! drives the changes.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal, stderr, stdout};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_stream::StreamExt;
use tonic::Code;
use xebec_proto::v1::watch_event::Type;
use xebec_proto::v1::{LogsRequest, Representation, WatchEvent};

use super::lines::LineBuffer;
use super::output::LogOutput;
use super::tracker::{ContainerInstance, StreamTracker};
use super::{prefix, request};
use crate::args::{Filter, LogsArguments};
use crate::client::{self, Kinds, ListQuery, Session};
use crate::commands::pods;
use crate::print;

/// Delay before a retry.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Attempts to read a stream that makes no progress.
const MAX_ATTEMPTS: u32 = 5;
/// How long to keep reading a pod's log after the pod is deleted.
const DELETED_POD_GRACE: Duration = Duration::from_secs(5);
/// ANSI color codes: cyan, yellow, green, magenta, blue, red.
const COLORS: [u8; 6] = [36, 33, 32, 35, 34, 31];

/// Follows all pods, or those that match `selector`, until interrupted. If `output` is finite, also returns once all
/// pods have finished.
pub(super) async fn run(
    session: &Session,
    kinds: &Kinds,
    selector: Option<String>,
    arguments: &LogsArguments,
    output: LogOutput,
) -> Result<()> {
    let filter = Filter { selector, ..Filter::default() };
    let kind = kinds.find("pods")?;
    let listed = ListQuery { kind, name: None, filter: &filter, representation: Representation::Object };
    let first = session.list(&listed).await?;
    let mut follower = LogFollower::new(session, arguments, output, &first.items)?;
    let mut revision = first.revision;
    loop {
        if let Ok(events) = session.watch(&listed, revision).await
            && follower.process_events(events, kinds).await?
        {
            return Ok(());
        }
        sleep(RETRY_DELAY).await;
        let now = session.list(&listed).await?;
        revision = now.revision;
        follower.resync(&now.items);
    }
}

struct LogFollower<'a> {
    session: &'a Session,
    arguments: &'a LogsArguments,
    output: LogOutput,
    /// Whether several pods matched initially.
    many: bool,
    roster: StreamTracker,
    streams: JoinSet<Result<()>>,
    /// One channel per pod; dropping the sender signals the pod's streams that it was deleted.
    present: BTreeMap<String, watch::Sender<()>>,
    /// Jobs that may replace a failed pod.
    jobs: BTreeSet<String>,
    has_reported_limit: bool,
}

impl<'a> LogFollower<'a> {
    fn new(
        session: &'a Session,
        arguments: &'a LogsArguments,
        output: LogOutput,
        pods: &[Value],
    ) -> Result<LogFollower<'a>> {
        if pods.is_empty() && output.is_finite() {
            print::note(&format!("No pods in namespace {} yet; new pods will be followed.", session.namespace()));
        }
        if let Some(name) = arguments.container.as_ref().or(arguments.named.as_ref()) {
            let has_it = |pod: &Value| all_containers(pod).contains(name);
            ensure!(pods.is_empty() || pods.iter().any(has_it), "container {name} is not valid for any of these pods");
        }
        let mut follower = LogFollower {
            session,
            arguments,
            output,
            many: arguments.selector.is_some() || pods.len() > 1,
            roster: StreamTracker::new(arguments.max_log_requests),
            streams: JoinSet::new(),
            present: BTreeMap::new(),
            jobs: BTreeSet::new(),
            has_reported_limit: false,
        };
        pods.iter().for_each(|pod| follower.observe(pod, true));
        follower.open();
        if follower.streams.is_empty() && !pods.is_empty() && follower.output.is_finite() {
            let count = pods.len();
            print::note(&format!(
                "None of the {count} pods has started yet; run `xebec why` to find out why. They will be \
                 followed once they start."
            ));
        }
        Ok(follower)
    }

    /// Handles watch events and finished streams. Returns `true` if all pods have finished, or `false` if the watch has
    /// ended.
    async fn process_events(&mut self, mut events: tonic::Streaming<WatchEvent>, kinds: &Kinds) -> Result<bool> {
        loop {
            tokio::select! {
                event = events.next() => match event {
                    Some(Ok(event)) if event.r#type() != Type::Error => self.handle(&event),
                    _ => return Ok(false),
                },
                Some(ended) = self.streams.join_next() => {
                    self.roster.close();
                    ended.context("follow a log")??;
                }
                () = sleep(RETRY_DELAY), if self.output.is_finite() && self.roster.is_finished() => {
                    if self.is_final(kinds).await? {
                        return Ok(true);
                    }
                }
            }
            self.open();
        }
    }

    fn handle(&mut self, event: &WatchEvent) {
        let json = event.object.as_ref().map(|object| &object.json[..]).unwrap_or_default();
        let Ok(pod) = serde_json::from_slice::<Value>(json) else { return };
        match event.r#type() {
            Type::Added | Type::Modified => self.observe(&pod, false),
            Type::Deleted => self.forget(print::name(&pod)),
            Type::Bookmark | Type::Error | Type::Unspecified => {}
        }
    }

    /// Resynchronizes from a full list after a gap in the watch.
    fn resync(&mut self, pods: &[Value]) {
        for deleted in self.roster.missing(pods) {
            self.forget(&deleted);
        }
        pods.iter().for_each(|pod| self.observe(pod, false));
        self.open();
    }

    fn observe(&mut self, pod: &Value, is_preexisting: bool) {
        let named = self.arguments.container.clone().or(self.arguments.named.clone());
        let chosen = || named.or_else(|| pods::default_container(pod).map(|(name, _)| name.to_owned()));
        let wanted = if self.arguments.all_containers { all_containers(pod) } else { chosen().into_iter().collect() };
        let owners = pod["metadata"]["ownerReferences"].as_array().into_iter().flatten();
        let jobs = owners.filter(|owner| owner["kind"] == "Job").filter_map(|owner| owner["name"].as_str());
        self.jobs.extend(jobs.map(str::to_owned));
        self.roster.observe(pod, &wanted, is_preexisting);
    }

    fn forget(&mut self, pod: &str) {
        self.roster.forget(pod);
        if self.present.remove(pod).is_some() {
            self.announce(&format!("- pod/{pod}"));
        }
    }

    fn open(&mut self) {
        while let Some(source) = self.roster.open() {
            self.announce(&format!("+ pod/{}/{}", source.pod, source.container));
            let presence = self.present.entry(source.pod.clone()).or_insert_with(|| watch::channel(()).0);
            let presence_receiver = presence.subscribe();
            let request = self.request(&source);
            let lines = LineBuffer::new(self.prefix(&request, source.number));
            self.streams.spawn(read_until_gone(
                self.session.clone(),
                request,
                lines,
                presence_receiver,
                self.output.clone(),
            ));
        }
        let waiting = self.roster.waiting();
        if waiting > 0 && !std::mem::replace(&mut self.has_reported_limit, true) {
            let limit = self.arguments.max_log_requests;
            let hint = if self.output.is_finite() { "; use --max-log-requests to increase the limit" } else { "" };
            self.output.note(&format!(
                "{waiting} log streams are waiting because the limit of {limit} concurrent streams is \
                 reached{hint}"
            ));
        }
    }

    /// Reports added and removed pods, only on a terminal.
    fn announce(&self, text: &str) {
        if stderr().is_terminal() {
            self.output.note(&print::escape(text));
        }
    }

    /// A container that started after following began is read from the beginning.
    fn request(&self, source: &ContainerInstance) -> LogsRequest {
        let request = request(self.session, &source.pod, source.container.clone(), self.arguments, self.many);
        if source.is_preexisting {
            request
        } else {
            LogsRequest { tail_lines: None, since_seconds: None, since_ms: None, ..request }
        }
    }

    /// On a terminal, each pod gets a colored prefix. Otherwise there is a prefix only with `--prefix`.
    fn prefix(&self, request: &LogsRequest, number: usize) -> String {
        let is_terminal = stdout().is_terminal();
        let is_plain = !is_terminal || std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        match prefix(request) {
            _ if !is_terminal && !self.arguments.prefix => String::new(),
            prefix if is_plain => prefix,
            prefix => colored(&prefix, number),
        }
    }

    /// Whether all Jobs have finished; an unfinished Job would replace a failed pod.
    async fn is_final(&self, kinds: &Kinds) -> Result<bool> {
        for name in &self.jobs {
            let job = self.session.find(self.session.target(kinds.find("jobs")?, None, name)).await?;
            if job.is_some_and(|job| !has_ended(&job)) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Colors the prefix, except for its trailing space.
fn colored(prefix: &str, number: usize) -> String {
    format!("\x1b[{}m{}\x1b[0m ", COLORS[number % COLORS.len()], prefix.trim_end())
}

fn has_ended(job: &Value) -> bool {
    let conditions = job["status"]["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
    let is_end = |condition: &Value| condition["type"] == "Complete" || condition["type"] == "Failed";
    conditions.iter().any(|condition| is_end(condition) && condition["status"] == "True")
}

fn all_containers(pod: &Value) -> Vec<String> {
    pods::every_container(pod).filter_map(|container| container["name"].as_str()).map(str::to_owned).collect()
}

async fn read_until_gone(
    session: Session,
    request: LogsRequest,
    lines: LineBuffer,
    mut presence_receiver: watch::Receiver<()>,
    output: LogOutput,
) -> Result<()> {
    let grace_after_deletion = async {
        while presence_receiver.changed().await.is_ok() {}
        sleep(DELETED_POD_GRACE).await;
    };
    tokio::select! {
        read = read_or_report(&session, request, lines, &output) => read,
        () = grace_after_deletion => Ok(()),
    }
}

/// Reads a log, and reports a failure without stopping the other streams.
async fn read_or_report(session: &Session, request: LogsRequest, lines: LineBuffer, output: &LogOutput) -> Result<()> {
    let source = prefix(&request);
    let Err(error) = read(session, request, lines, output).await else { return Ok(()) };
    if print::is_closed_pipe(&error) {
        return Err(error);
    }
    let message = error.downcast_ref::<tonic::Status>().map(|status| status.message().to_owned());
    let message = message.unwrap_or_else(|| format!("{error:#}"));
    output.note(&print::escape(&format!("{source}cannot follow the log: {message}")));
    Ok(())
}

/// Reads a log to its end. After a broken connection, resumes from one second before the last data received.
pub(super) async fn read(
    session: &Session,
    mut request: LogsRequest,
    mut lines: LineBuffer,
    output: &LogOutput,
) -> Result<()> {
    let (mut last_received, mut tries) = (None, 0);
    let ended = loop {
        let before = last_received;
        let Err(error) = stream_lines(session, &request, &mut lines, &mut last_received, output).await else {
            break Ok(());
        };
        if print::is_closed_pipe(&error) {
            return Err(error);
        }
        tries = if last_received == before { tries + 1 } else { 1 };
        if client::has_code(&error, Code::NotFound) {
            break Ok(());
        }
        if tries == MAX_ATTEMPTS {
            break Err(error);
        }
        sleep(RETRY_DELAY).await;
        if let Some(last_received) = last_received {
            request = since(request, last_received);
        }
    };
    output.print(lines.finish()).await?;
    ended
}

/// Returns a request for the output since one second before `last_received`.
pub(super) fn since(request: LogsRequest, last_received: Instant) -> LogsRequest {
    LogsRequest {
        tail_lines: None,
        since_seconds: Some(last_received.elapsed().as_secs() + 1),
        since_ms: None,
        ..request
    }
}

async fn stream_lines(
    session: &Session,
    request: &LogsRequest,
    lines: &mut LineBuffer,
    last_received: &mut Option<Instant>,
    output: &LogOutput,
) -> Result<()> {
    let mut chunks = session.objects().logs(request.clone()).await?.into_inner();
    while let Some(chunk) = chunks.next().await {
        output.print(lines.push(&chunk?.data)).await?;
        *last_received = Some(Instant::now());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_color_cycles_and_excludes_the_trailing_space() {
        assert_eq!(colored("[pod/a/app] ", 1), "\x1b[33m[pod/a/app]\x1b[0m ");
        assert_eq!(colored("[pod/b/app] ", 2), "\x1b[32m[pod/b/app]\x1b[0m ");
        assert_eq!(colored("[pod/c/app] ", 7), "\x1b[33m[pod/c/app]\x1b[0m ", "the six colors repeat");
    }

    #[test]
    fn resume_starts_one_second_before_the_last_data() {
        let request = LogsRequest { tail_lines: Some(3), since_ms: Some(7), follow: true, ..LogsRequest::default() };
        let resumed = since(request.clone(), Instant::now());
        assert_eq!(resumed, LogsRequest { tail_lines: None, since_seconds: Some(1), since_ms: None, ..request });
    }
}
