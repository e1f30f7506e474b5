//! Reads the last log lines of containers whose failure has no other explanation.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use futures::future::{BoxFuture, FutureExt, Shared};
use serde_json::Value;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use xebec_proto::task;
use xebec_proto::v1::LogsRequest;

use super::pod_context::{PodContext, list, text};
use crate::client::Session;

/// Timeout for reading one log, so that an unresponsive node does not block the rest of the output.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);
/// Enough for an error with its stack trace.
const TAIL_LINES: u64 = 100;
const MAX_BYTES: usize = 64 * 1024;
/// Maximum length of the quoted line.
const MAX_LINE_CHARS: usize = 300;
/// Words that mark an error line. The error is often followed by details that only help the developer.
const ERROR_WORDS: [&str; 4] = ["error", "exception", "panic", "fatal"];

/// A container name and its most relevant log line.
pub(super) type LogLine = (String, String);

/// The result of a log read that is running or complete.
type PendingLine = Shared<BoxFuture<'static, Option<String>>>;

/// A cache of the log lines of failed containers. The log of each termination is read only once.
pub(crate) struct CrashLogs {
    /// How long a lookup waits for a log. A log that arrives later is available to the next lookup.
    wait_time: Duration,
    /// The last termination and its log line, by pod UID and container name.
    cache: BTreeMap<[String; 2], ([String; 2], PendingLine)>,
}

impl CrashLogs {
    /// Returns a cache that waits for logs, for a single lookup.
    pub(crate) fn blocking() -> CrashLogs {
        CrashLogs { wait_time: LOG_TIMEOUT, cache: BTreeMap::new() }
    }

    /// Returns a cache that never waits, for callers that poll.
    pub(crate) fn non_blocking() -> CrashLogs {
        CrashLogs { wait_time: Duration::ZERO, cache: BTreeMap::new() }
    }

    /// Returns a log line for each failed container of the pod whose log can be read.
    pub(super) async fn for_pod(&mut self, session: &Session, pod: &Value) -> Vec<LogLine> {
        let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
        let mut logs = Vec::new();
        for status in lists.into_iter().flat_map(|from| list(pod, from)) {
            let Some(terminated) = failure(status) else { continue };
            let name = text(status, "/name").to_owned();
            let container = [text(pod, "/metadata/uid").to_owned(), name.clone()];
            let termination = ["/containerID", "/finishedAt"].map(|pointer| text(terminated, pointer).to_owned());
            let read = read(session.clone(), request(session, pod, status));
            logs.extend(self.line(container, termination, read).await.map(|line| (name, line)));
        }
        logs
    }

    async fn line(
        &mut self,
        container: [String; 2],
        termination: [String; 2],
        read: impl Future<Output = Option<String>> + Send + 'static,
    ) -> Option<String> {
        let cached =
            self.cache.get(&container).filter(|(cached, _)| *cached == termination).map(|(_, line)| line.clone());
        let line = cached.unwrap_or_else(|| {
            let task = task::spawn(read);
            let line = async move { task.await.ok().flatten() }.boxed().shared();
            self.cache.insert(container, (termination, line.clone()));
            line
        });
        timeout(self.wait_time, line).await.ok().flatten()
    }
}

/// Returns the container's last termination if it was a failure.
fn failure(status: &Value) -> Option<&Value> {
    let mut terminations = [&status["state"]["terminated"], &status["lastState"]["terminated"]].into_iter();
    terminations.find(|terminated| terminated.is_object()).filter(|terminated| terminated["exitCode"] != 0)
}

fn request(session: &Session, pod: &Value, status: &Value) -> LogsRequest {
    LogsRequest {
        namespace: session.namespace().to_owned(),
        pod: text(pod, "/metadata/name").to_owned(),
        container: text(status, "/name").to_owned(),
        previous: is_previous_run(pod, status),
        tail_lines: Some(TAIL_LINES),
        ..LogsRequest::default()
    }
}

/// Whether the failed run is the previous one because another run has started or is about to. While the container waits
/// in backoff, the failed run is still the current one.
fn is_previous_run(pod: &Value, status: &Value) -> bool {
    let container_policy = &PodContext::from_pod(pod).container(text(status, "/name"))["restartPolicy"];
    let policy = container_policy.as_str().unwrap_or_else(|| text(pod, "/spec/restartPolicy"));
    let is_final = text(pod, "/status/phase") == "Failed" || policy == "Never";
    status["state"]["running"].is_object() || (status["state"]["terminated"].is_object() && !is_final)
}

async fn read(session: Session, request: LogsRequest) -> Option<String> {
    let log = timeout(LOG_TIMEOUT, tail(&session, request)).await.ok()?.ok()?;
    most_relevant_line(&String::from_utf8_lossy(&log))
}

async fn tail(session: &Session, request: LogsRequest) -> Result<Vec<u8>> {
    let mut chunks = session.objects().logs(request).await?.into_inner();
    let mut tail = Vec::new();
    while let Some(chunk) = chunks.next().await {
        tail.extend_from_slice(&chunk?.data);
        tail.drain(..tail.len().saturating_sub(MAX_BYTES));
    }
    Ok(tail)
}

/// Returns the last line that mentions an error, or else the last line. Indented lines are continuations and do not
/// count as error lines.
fn most_relevant_line(tail: &str) -> Option<String> {
    let lines = || tail.lines().rev().filter(|line| !line.trim().is_empty());
    let is_unindented = |line: &&str| !line.starts_with(char::is_whitespace);
    let mentions_error = |line: &&str| ERROR_WORDS.iter().any(|word| line.to_lowercase().contains(word));
    let line = lines().filter(is_unindented).find(mentions_error).or_else(|| lines().next())?.trim();
    let short: String = line.chars().take(MAX_LINE_CHARS).collect();
    Some(if short.len() < line.len() { format!("{short}…") } else { short })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn most_relevant_line_is_quoted() {
        for (tail, expected) in [
            ("starting\nError: DATABASE_URL is not set\n", Some("Error: DATABASE_URL is not set")),
            ("once\n\n", Some("once")),
            ("Error: no such host\n    at connect (/app/error.js:3)\n\nNode.js v22.1.0\n", Some("Error: no such host")),
            ("Traceback:\n  File \"a.py\"\nKeyError: 'DB'\r\n", Some("KeyError: 'DB'")),
            ("panic: no port\n\ngoroutine 1 [running]:\nmain.main()\n", Some("panic: no port")),
            (" \n", None),
            ("", None),
        ] {
            assert_eq!(most_relevant_line(tail).as_deref(), expected, "{tail:?}");
        }
        assert_eq!(most_relevant_line(&"ä".repeat(1000)).map(|line| line.chars().count()), Some(MAX_LINE_CHARS + 1));
    }

    #[test]
    fn only_failed_containers_are_read() {
        let terminated = |code: i32| json!({"terminated": {"exitCode": code}});
        let has_failed = |status: &Value| failure(status).is_some();
        assert!(has_failed(&json!({"state": {"waiting": {}}, "lastState": terminated(1)})));
        assert!(!has_failed(&json!({"state": terminated(0), "lastState": terminated(1)})));
        assert!(!has_failed(&json!({"state": {"running": {}}, "lastState": {}})));
    }

    #[test]
    fn previous_log_is_used_once_another_run_follows() {
        let check = |state: &str, phase: &str, policy: &str, expect: bool| {
            let pod = json!({"spec": {"restartPolicy": policy}, "status": {"phase": phase}});
            assert_eq!(is_previous_run(&pod, &json!({"state": {state: {}}})), expect, "{state} {phase} {policy}");
        };
        check("running", "Running", "Always", true);
        check("terminated", "Running", "Always", true);
        check("waiting", "Running", "Always", false);
        check("terminated", "Running", "Never", false);
        check("terminated", "Failed", "OnFailure", false);
    }

    async fn look_up(logs: &mut CrashLogs, termination: &str, line: &'static str) -> Option<String> {
        let [container, termination] = [["uid", "app"], [termination, ""]].map(|pair| pair.map(str::to_owned));
        logs.line(container, termination, async move { Some(line.to_owned()) }).await
    }

    #[tokio::test]
    async fn each_termination_is_read_once() {
        let mut logs = CrashLogs::blocking();
        assert_eq!(look_up(&mut logs, "1", "one").await.as_deref(), Some("one"));
        assert_eq!(look_up(&mut logs, "1", "read again").await.as_deref(), Some("one"));
        assert_eq!(look_up(&mut logs, "2", "two").await.as_deref(), Some("two"));
    }

    #[tokio::test]
    async fn non_blocking_lookup_does_not_wait_for_an_unresponsive_node() {
        let (mut logs, started) = (CrashLogs::non_blocking(), std::time::Instant::now());
        let [container, termination] = [["uid", "app"], ["1", ""]].map(|pair| pair.map(str::to_owned));
        assert_eq!(logs.line(container, termination, std::future::pending()).await, None);
        assert!(started.elapsed() < LOG_TIMEOUT);
    }
}
