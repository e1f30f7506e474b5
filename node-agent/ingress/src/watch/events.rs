//! Reports problems with Ingresses and Gateways as Events.
//!
//! The proxies on all nodes see the same problems. An Event's name is derived from its content, so they all write to
//! the same Event.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tonic::Code;
use xebec_proto::token::hex;
use xebec_proto::v1::Target;

use super::client::ApiError;
use super::sessions::SessionPool;
use crate::table::{Name, Owner, Problem};

const COMPONENT: &str = "xebec-ingress";
/// Interval between checks for problems to report.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A problem is reported only after it has lasted this long: an Ingress may be created before its Service.
const MIN_PROBLEM_AGE: Duration = Duration::from_secs(15);
/// Events expire after an hour, so a persistent problem is reported again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// Reports persistent problems until the sender is dropped.
pub(super) async fn run(sessions: Arc<SessionPool>, problems: watch::Receiver<Vec<Problem>>) {
    let mut tracker = ProblemTracker::default();
    while problems.has_changed().is_ok() {
        sleep(CHECK_INTERVAL).await;
        let present = problems.borrow().clone();
        for problem in tracker.due(&present, Instant::now()) {
            if let Err(error) = write(&sessions, &problem).await {
                tracing::debug!(owner = %problem.owner, reason = problem.reason, %error, "failed to record event");
                tracker.forget(&problem);
            }
        }
    }
}

/// For each problem, when it was first seen and last reported.
#[derive(Default)]
struct ProblemTracker(BTreeMap<Problem, (Instant, Option<Instant>)>);

impl ProblemTracker {
    /// Returns the problems to report now, and marks them as reported.
    fn due(&mut self, present: &[Problem], now: Instant) -> Vec<Problem> {
        let before = std::mem::take(&mut self.0);
        let mut due = Vec::new();
        for problem in present {
            let (since, mut reported) = before.get(problem).copied().unwrap_or((now, None));
            if now >= reported.map_or(since + MIN_PROBLEM_AGE, |reported| reported + REPEAT_INTERVAL) {
                due.push(problem.clone());
                reported = Some(now);
            }
            self.0.insert(problem.clone(), (since, reported));
        }
        due
    }

    fn forget(&mut self, problem: &Problem) {
        self.0.remove(problem);
    }
}

async fn write(sessions: &SessionPool, problem: &Problem) -> Result<(), ApiError> {
    let session = sessions.get(0).await?;
    let now = Timestamp::from_second(Timestamp::now().as_second()).map_err(ApiError::other)?.to_string();
    let event = event(problem, &now);
    let target = Target {
        version: "v1".to_owned(),
        resource: "events".to_owned(),
        namespace: problem.owner.name.namespace.clone(),
        ..Target::default()
    };
    match session.create(target.clone(), &event).await {
        Err(error) if error.has_code(Code::AlreadyExists) => {
            let name = event["metadata"]["name"].as_str().unwrap_or_default().to_owned();
            session.merge(Target { name, ..target }, &json!({"lastTimestamp": now})).await
        }
        created => created,
    }
}

fn event(problem: &Problem, now: &str) -> Value {
    let Problem { owner: Owner { kind, name: Name { namespace, name } }, uid, reason, message } = problem;
    let (version, kind) = kind.names();
    let suffix = hex(&Sha256::digest([uid.as_str(), *reason, message.as_str()].join("\0"))[..8]);
    json!({
        "apiVersion": "v1", "kind": "Event",
        "metadata": {"name": format!("{name}.{suffix}"), "namespace": namespace},
        "involvedObject": {"kind": kind, "apiVersion": version, "namespace": namespace, "name": name, "uid": uid},
        "type": "Warning", "reason": reason, "message": message,
        "source": {"component": COMPONENT}, "reportingComponent": COMPONENT, "reportingInstance": "",
        "count": 1, "firstTimestamp": now, "lastTimestamp": now,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(name: &str) -> Problem {
        let owner = Owner::ingress(&Name::new("shop", name));
        Problem { owner, uid: name.to_owned(), reason: "NoBackend", message: "there is no Service shop/a".to_owned() }
    }

    #[test]
    fn persistent_problem_is_reported_and_repeated() {
        let (mut tracker, start) = (ProblemTracker::default(), Instant::now());
        let [web, checkout] = ["web", "till"].map(problem);
        let mut check = |after: Duration, present: &[&Problem], due: &[&Problem]| {
            let present: Vec<Problem> = present.iter().copied().cloned().collect();
            assert_eq!(tracker.due(&present, start + after).iter().collect::<Vec<_>>(), due, "after {after:?}");
        };
        check(Duration::ZERO, &[&web, &checkout], &[]);
        check(MIN_PROBLEM_AGE, &[&web], &[&web]);
        check(MIN_PROBLEM_AGE * 2, &[&web, &checkout], &[]);
        check(MIN_PROBLEM_AGE * 3, &[&web, &checkout], &[&checkout]);
        check(MIN_PROBLEM_AGE + REPEAT_INTERVAL, &[&web, &checkout], &[&web]);
    }

    #[test]
    fn every_proxy_gives_an_event_the_same_name() {
        let first = event(&problem("web"), "2026-01-01T00:00:00Z");
        let second = event(&problem("web"), "2026-01-01T00:10:00Z");
        assert_eq!(first["metadata"], second["metadata"]);
        assert!(event(&problem("till"), "")["metadata"]["name"] != first["metadata"]["name"]);
    }
}
