//! All pods with certain labels, through rollouts and restarts: those that come are joined, those that go are dropped.
//!
//! [`Roster`] decides which streams are open. One task for each reads it and prints its lines; a watch of the pods tells what to do next.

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

use super::lines::Lines;
use super::output::LogOutput;
use super::roster::{Roster, Source};
use super::{prefix, request};
use crate::args::{Filter, LogsArguments};
use crate::client::{self, Kinds, Listed, Session};
use crate::print;
use crate::verbs::pods;

/// Before something is tried again.
const PAUSE: Duration = Duration::from_secs(1);
/// To read a stream that gives nothing.
const TRIES: u32 = 5;
/// A pod that has gone may still be heard for so long.
const LAST_WORDS: Duration = Duration::from_secs(5);
/// As terminals number them: cyan, yellow, green, magenta, blue, red.
const COLOURS: [u8; 6] = [36, 33, 32, 35, 34, 31];

/// Follows all pods, or those with certain labels, until interrupted; if `output` has an end, until no pod will say more.
pub(super) async fn run(
    session: &Session,
    kinds: &Kinds,
    selector: Option<String>,
    arguments: &LogsArguments,
    output: LogOutput,
) -> Result<()> {
    let filter = Filter { selector, ..Filter::default() };
    let kind = kinds.find("pods")?;
    let listed = Listed { kind, name: None, filter: &filter, representation: Representation::Object };
    let first = session.list(&listed).await?;
    let mut following = LogFollower::new(session, arguments, output, &first.items)?;
    let mut revision = first.revision;
    loop {
        if let Ok(events) = session.watch(&listed, revision).await
            && following.stay(events, kinds).await?
        {
            return Ok(());
        }
        sleep(PAUSE).await;
        let now = session.list(&listed).await?;
        revision = now.revision;
        following.look(&now.items);
    }
}

struct LogFollower<'a> {
    session: &'a Session,
    arguments: &'a LogsArguments,
    output: LogOutput,
    /// Whether there were several pods at first.
    many: bool,
    roster: Roster,
    streams: JoinSet<Result<()>>,
    /// Each pod's streams hold an end of this; they learn from its closing that the pod has gone.
    present: BTreeMap<String, watch::Sender<()>>,
    /// Jobs that may replace a pod that has failed.
    jobs: BTreeSet<String>,
    has_told_of_limit: bool,
}

impl<'a> LogFollower<'a> {
    fn new(
        session: &'a Session,
        arguments: &'a LogsArguments,
        output: LogOutput,
        pods: &[Value],
    ) -> Result<LogFollower<'a>> {
        if pods.is_empty() && output.has_end() {
            print::note(&format!("No pods in namespace {} yet; those that come are followed.", session.namespace()));
        }
        if let Some(name) = arguments.container.as_ref().or(arguments.named.as_ref()) {
            let has_it = |pod: &Value| all_containers(pod).contains(name);
            ensure!(pods.is_empty() || pods.iter().any(has_it), "container {name} is not valid for any of these pods");
        }
        let mut following = LogFollower {
            session,
            arguments,
            output,
            many: arguments.selector.is_some() || pods.len() > 1,
            roster: Roster::new(arguments.max_log_requests),
            streams: JoinSet::new(),
            present: BTreeMap::new(),
            jobs: BTreeSet::new(),
            has_told_of_limit: false,
        };
        pods.iter().for_each(|pod| following.see(pod, true));
        following.open();
        if following.streams.is_empty() && !pods.is_empty() && following.output.has_end() {
            let count = pods.len();
            print::note(&format!(
                "None of {count} pods has run yet; `xebec why` tells why. They are followed once they run."
            ));
        }
        Ok(following)
    }

    /// Returns whether no pod will say more; if not, the watch has ended.
    async fn stay(&mut self, mut events: tonic::Streaming<WatchEvent>, kinds: &Kinds) -> Result<bool> {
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
                () = sleep(PAUSE), if self.output.has_end() && self.roster.is_over() => {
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
            Type::Added | Type::Modified => self.see(&pod, false),
            Type::Deleted => self.forget(print::name(&pod)),
            Type::Bookmark | Type::Error | Type::Unspecified => {}
        }
    }

    /// After a time without a watch.
    fn look(&mut self, pods: &[Value]) {
        for gone in self.roster.missing(pods) {
            self.forget(&gone);
        }
        pods.iter().for_each(|pod| self.see(pod, false));
        self.open();
    }

    fn see(&mut self, pod: &Value, is_old: bool) {
        let named = self.arguments.container.clone().or(self.arguments.named.clone());
        let chosen = || named.or_else(|| pods::default_container(pod).map(|(name, _)| name.to_owned()));
        let wanted = if self.arguments.all_containers { all_containers(pod) } else { chosen().into_iter().collect() };
        let owners = pod["metadata"]["ownerReferences"].as_array().into_iter().flatten();
        let jobs = owners.filter(|owner| owner["kind"] == "Job").filter_map(|owner| owner["name"].as_str());
        self.jobs.extend(jobs.map(str::to_owned));
        self.roster.see(pod, &wanted, is_old);
    }

    fn forget(&mut self, pod: &str) {
        self.roster.forget(pod);
        if self.present.remove(pod).is_some() {
            self.tell(&format!("- pod/{pod}"));
        }
    }

    fn open(&mut self) {
        while let Some(source) = self.roster.open() {
            self.tell(&format!("+ pod/{}/{}", source.pod, source.container));
            let presence = self.present.entry(source.pod.clone()).or_insert_with(|| watch::channel(()).0);
            let gone = presence.subscribe();
            let request = self.request(&source);
            let lines = Lines::new(self.prefix(&request, source.number));
            self.streams.spawn(read_until_gone(self.session.clone(), request, lines, gone, self.output.clone()));
        }
        let waiting = self.roster.waiting();
        if waiting > 0 && !std::mem::replace(&mut self.has_told_of_limit, true) {
            let most = self.arguments.max_log_requests;
            let more = if self.output.has_end() { "; --max-log-requests allows more" } else { "" };
            self.output.note(&format!("{waiting} log streams wait until another of {most} ends{more}"));
        }
    }

    /// Who comes and goes, for a person who looks on.
    fn tell(&self, text: &str) {
        if stderr().is_terminal() {
            self.output.note(&print::escape(text));
        }
    }

    /// What came later is read from its beginning.
    fn request(&self, source: &Source) -> LogsRequest {
        let request = request(self.session, &source.pod, source.container.clone(), self.arguments, self.many);
        if source.is_old {
            request
        } else {
            LogsRequest { tail_lines: None, since_seconds: None, since_ms: None, ..request }
        }
    }

    /// On a terminal each pod has its colour; elsewhere there is a prefix only for who asks for it.
    fn prefix(&self, request: &LogsRequest, number: usize) -> String {
        let is_terminal = stdout().is_terminal();
        let is_plain = !is_terminal || std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        match prefix(request) {
            _ if !is_terminal && !self.arguments.prefix => String::new(),
            prefix if is_plain => prefix,
            prefix => coloured(&prefix, number),
        }
    }

    /// A Job that has not ended makes another pod in place of one that has failed.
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

/// Without the space at its end.
fn coloured(prefix: &str, number: usize) -> String {
    format!("\x1b[{}m{}\x1b[0m ", COLOURS[number % COLOURS.len()], prefix.trim_end())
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
    lines: Lines,
    mut gone: watch::Receiver<()>,
    output: LogOutput,
) -> Result<()> {
    let last_words = async {
        while gone.changed().await.is_ok() {}
        sleep(LAST_WORDS).await;
    };
    tokio::select! {
        read = read_or_tell(&session, request, lines, &output) => read,
        () = last_words => Ok(()),
    }
}

/// Of several logs, one that cannot be read is not the end.
async fn read_or_tell(session: &Session, request: LogsRequest, lines: Lines, output: &LogOutput) -> Result<()> {
    let source = prefix(&request);
    let Err(broken) = read(session, request, lines, output).await else { return Ok(()) };
    if print::is_closed_pipe(&broken) {
        return Err(broken);
    }
    let said = broken.downcast_ref::<tonic::Status>().map(|status| status.message().to_owned());
    let said = said.unwrap_or_else(|| format!("{broken:#}"));
    output.note(&print::escape(&format!("{source}cannot be followed: {said}")));
    Ok(())
}

/// To its end. Where the connection breaks, reading goes on a second before the last word.
pub(super) async fn read(
    session: &Session,
    mut request: LogsRequest,
    mut lines: Lines,
    output: &LogOutput,
) -> Result<()> {
    let (mut heard, mut tries) = (None, 0);
    let ended = loop {
        let before = heard;
        let Err(broken) = pour(session, &request, &mut lines, &mut heard, output).await else { break Ok(()) };
        if print::is_closed_pipe(&broken) {
            return Err(broken);
        }
        tries = if heard == before { tries + 1 } else { 1 };
        if client::is(&broken, Code::NotFound) {
            break Ok(());
        }
        if tries == TRIES {
            break Err(broken);
        }
        sleep(PAUSE).await;
        if let Some(heard) = heard {
            request = since(request, heard);
        }
    };
    output.print(lines.finish()).await?;
    ended
}

/// For what came after that moment, and a second before.
pub(super) fn since(request: LogsRequest, heard: Instant) -> LogsRequest {
    LogsRequest { tail_lines: None, since_seconds: Some(heard.elapsed().as_secs() + 1), since_ms: None, ..request }
}

async fn pour(
    session: &Session,
    request: &LogsRequest,
    lines: &mut Lines,
    heard: &mut Option<Instant>,
    output: &LogOutput,
) -> Result<()> {
    let mut chunks = session.objects().logs(request.clone()).await?.into_inner();
    while let Some(chunk) = chunks.next().await {
        output.print(lines.push(&chunk?.data)).await?;
        *heard = Some(Instant::now());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_pod_has_a_colour_that_ends_with_its_name() {
        assert_eq!(coloured("[pod/a/app] ", 1), "\x1b[33m[pod/a/app]\x1b[0m ");
        assert_eq!(coloured("[pod/b/app] ", 2), "\x1b[32m[pod/b/app]\x1b[0m ");
        assert_eq!(coloured("[pod/c/app] ", 7), "\x1b[33m[pod/c/app]\x1b[0m ", "there are six");
    }

    #[test]
    fn reading_goes_on_a_second_before_the_last_word() {
        let request = LogsRequest { tail_lines: Some(3), since_ms: Some(7), follow: true, ..LogsRequest::default() };
        let again = since(request.clone(), Instant::now());
        assert_eq!(again, LogsRequest { tail_lines: None, since_seconds: Some(1), since_ms: None, ..request });
    }
}
