//! Implements `xebec up`: applies manifests and waits until everything is ready or the cause of a failure is known.
//! Also used by `xebec dev -f`.

mod progress;
mod readiness;
mod tree;

use std::time::Duration;

use anyhow::Result;
use progress::Progress;
use readiness::Readiness;
use serde_json::Value;
use tokio::time::{Instant, sleep};
use tonic::Code;
use tree::ObjectStatus;
use why::CrashLogs;
use xebec_model::workloads::rollback;
use xebec_proto::v1::Kind;

use super::rollout;
use crate::args::{Connection, DryRun, FieldManagerFlags, UpArguments};
use crate::client::{self, Kinds, Session, UnknownKind};
use crate::commands::advanced::apply::{ApplyOptions, apply};
use crate::commands::debugging::why;
use crate::commands::tally::Tally;
use crate::commands::{ReportedFailures, confirm, files, pods};
use crate::manifest::{self, Manifest};
use crate::print::{self, Screen};

/// Number of apply rounds without progress for objects whose dependencies may appear shortly.
const MAX_APPLY_RETRIES: usize = 10;
/// Minimum time between apply rounds and between polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a poll is at least this many times as long as the poll took.
const IDLE_FACTOR: u32 = 3;
/// Number of consecutive polls that may go unanswered, for example during a rolling restart of the masters.
const MAX_UNANSWERED_POLLS: usize = 10;

/// Manifests to apply and wait for.
pub(crate) struct UpRequest<'a> {
    pub(crate) manifests: &'a [Manifest],
    pub(crate) owner: FieldManagerFlags,
    /// Overall timeout. `None` waits indefinitely.
    pub(crate) ready_timeout: Option<Duration>,
}

/// Runs `xebec up`. Fails unless everything is ready within the timeout.
pub(crate) async fn run(connection: &Connection, arguments: UpArguments) -> Result<()> {
    let manifests = manifest::read_all(arguments.files.require_any()?)?;
    let ready_timeout = Some(arguments.timeout.0).filter(|timeout| !timeout.is_zero());
    let request = UpRequest { manifests: &manifests, owner: arguments.owner, ready_timeout };
    match bring_up(connection, &request, &Screen::default()).await? {
        true => Ok(()),
        false => Err(ReportedFailures(None).into()),
    }
}

/// Applies the manifests, waits, and prints which objects are not ready and why. Returns whether all are ready. An
/// error in one object does not block the others.
pub(crate) async fn bring_up(connection: &Connection, request: &UpRequest<'_>, screen: &Screen) -> Result<bool> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    files::check_namespaces(connection.namespace.as_deref().unwrap_or_default(), &kinds, request.manifests)?;
    let applied = apply_all(&session, request).await?;
    applied.wait_until_ready(&session, request.ready_timeout, screen).await
}

/// The outcome of applying the manifests.
struct ApplyResult<'a> {
    /// Discovery as of the last round, including kinds added by applied CRDs.
    kinds: Kinds,
    manifests: Vec<&'a Manifest>,
    rejected: usize,
}

async fn apply_all<'a>(session: &Session, request: &UpRequest<'a>) -> Result<ApplyResult<'a>> {
    let options = ApplyOptions {
        owner: &request.owner,
        dry_run: DryRun::None,
        client_side: false,
        overwrites: true,
        recreate: None,
    };
    let (mut tally, mut retries) = (Tally::default(), MAX_APPLY_RETRIES);
    let (mut remaining, mut manifests): (Vec<&'a Manifest>, Vec<&'a Manifest>) =
        (request.manifests.iter().collect(), Vec::new());
    loop {
        let kinds = Kinds::fetch(session).await?;
        let (mut waiting, before) = (Vec::new(), manifests.len());
        for manifest in remaining {
            match apply_one(session, &kinds, manifest, &options).await {
                Err(error) if retries > 0 && is_missing_dependency(&error, request.manifests) => waiting.push(manifest),
                outcome => {
                    manifests.extend(outcome.is_ok().then_some(manifest));
                    tally.count(outcome)?;
                }
            }
        }
        if waiting.is_empty() {
            let rejected = request.manifests.len() - manifests.len();
            return Ok(ApplyResult { kinds, manifests, rejected });
        }
        // Retry without a pause if this round applied something: it may be the missing dependency.
        if manifests.len() == before {
            retries -= 1;
            sleep(POLL_INTERVAL).await;
        }
        remaining = waiting;
    }
}

async fn apply_one(
    session: &Session,
    kinds: &Kinds,
    manifest: &Manifest,
    options: &ApplyOptions<'_>,
) -> Result<&'static str> {
    let (name, target) = files::address(session, kinds, manifest)?;
    let (verb, _) = apply(session, (&name, target), manifest, options).await?;
    confirm(&name, verb, options.dry_run)?;
    Ok(verb)
}

/// Whether a retry may fix the error because another manifest provides the missing CRD or namespace. A new cluster also
/// has no namespaces for a short time.
fn is_missing_dependency(error: &anyhow::Error, manifests: &[Manifest]) -> bool {
    let is_crd = |manifest: &Manifest| manifest.kind() == "CustomResourceDefinition";
    client::has_code(error, Code::NotFound) || (error.is::<UnknownKind>() && manifests.iter().any(is_crd))
}

impl ApplyResult<'_> {
    async fn wait_until_ready(
        &self,
        session: &Session,
        ready_timeout: Option<Duration>,
        screen: &Screen,
    ) -> Result<bool> {
        let (started, mut progress, mut unanswered) = (Instant::now(), Progress::default(), 0);
        let is_expired = |ready_timeout: Duration| started.elapsed() >= ready_timeout;
        let mut logs = CrashLogs::non_blocking();
        loop {
            let poll_started = Instant::now();
            let branches = match self.poll(session, started.elapsed(), &mut logs).await {
                Err(error)
                    if unanswered < MAX_UNANSWERED_POLLS
                        && !ready_timeout.is_some_and(is_expired)
                        && client::is_transient(&error) =>
                {
                    unanswered += 1;
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                branches => branches?,
            };
            unanswered = 0;
            screen.set_status(&tree::lines(&branches));
            let remaining = ready_timeout.map(|ready_timeout| ready_timeout.saturating_sub(started.elapsed()));
            let timed_out = remaining == Some(Duration::ZERO);
            if let Some(is_ready) = progress.observe(&branches, started.elapsed(), timed_out) {
                screen.freeze_status();
                tree::summary(&branches, self.rejected).iter().for_each(|line| screen.message(&print::escape(line)));
                return Ok(is_ready && self.rejected == 0);
            }
            let pause = POLL_INTERVAL.max(poll_started.elapsed() * IDLE_FACTOR);
            sleep(remaining.map_or(pause, |remaining| remaining.min(pause))).await;
        }
    }

    /// Returns the status of each applied object. `since` is the time since the apply.
    async fn poll(&self, session: &Session, since: Duration, logs: &mut CrashLogs) -> Result<Vec<ObjectStatus>> {
        let mut branches = Vec::new();
        for manifest in &self.manifests {
            let kind = files::kind(&self.kinds, manifest)?;
            let scoped = session.in_namespace(manifest.namespace().unwrap_or(session.namespace()));
            let is_custom = xebec_kinds::kinds::find_api_version(manifest.api_version(), manifest.kind()).is_none();
            if !is_custom && !tree::has_pods(kind) {
                continue;
            }
            let object = scoped.find(scoped.target(kind, None, manifest.name())).await?;
            let branch = match object {
                None => Some(deleted(kind, manifest)),
                Some(object) if is_custom => {
                    readiness::of_custom(&object, since).map(|finding| without_pods(kind, &object, finding))
                }
                Some(object) if since < rollout::RETRY_NOTICE && rollback::cause(&object).is_some() => {
                    Some(without_pods(kind, &object, why::Finding::pending("was rolled back before", "Wait a moment")))
                }
                Some(object) if tree::should_have_pods(&object) => {
                    Some(self.branch(&scoped, kind, &object, logs).await?)
                }
                Some(_) => None,
            };
            let namespace =
                if scoped.namespace() == session.namespace() || !kind.namespaced { "" } else { scoped.namespace() };
            branches.extend(branch.map(|branch| branch.in_namespace(namespace)));
        }
        Ok(branches)
    }

    async fn branch(
        &self,
        session: &Session,
        kind: &Kind,
        object: &Value,
        logs: &mut CrashLogs,
    ) -> Result<ObjectStatus> {
        let finding = why::explain(session, &self.kinds, kind, object, logs).await?;
        if pods::is_pod(kind) {
            return Ok(without_pods(kind, object, finding));
        }
        let mut pods = pods::labelled(session, &self.kinds, pods::selector_of(kind, object)?).await?;
        pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        // Pods of the previous revision may be ready too.
        let rollout = rollout::status::rollout_status(&kind.plural, object).ok().filter(|(_, is_done)| !is_done);
        let finding = tree::adjust_for_progress(object, finding, rollout.map(|(message, _)| message));
        let finding = readiness::on_probation(object, &finding, &pods, jiff::Timestamp::now()).unwrap_or(finding);
        let readiness = readiness::classify(object, &finding, &pods);
        let pods = pods.iter().map(|pod| (print::name(pod).to_owned(), why::quick_status(pod))).collect();
        Ok(ObjectStatus { name: print::qualified_name(kind, print::name(object)), finding, readiness, pods })
    }
}

/// Returns the status of an object that owns no pods.
fn without_pods(kind: &Kind, object: &Value, finding: why::Finding) -> ObjectStatus {
    let readiness = readiness::classify(object, &finding, std::slice::from_ref(object));
    ObjectStatus { name: print::qualified_name(kind, print::name(object)), finding, readiness, pods: Vec::new() }
}

/// Returns the status of an object that was deleted after the apply. A finished Job may have been deleted
/// automatically.
fn deleted(kind: &Kind, manifest: &Manifest) -> ObjectStatus {
    let (finding, readiness) = match kind.kind.as_str() {
        "Job" => (why::Finding::healthy("has finished and was deleted"), Readiness::Ready),
        _ => (why::Finding::unhealthy("was deleted by another client", "Apply it again"), Readiness::Failed),
    };
    ObjectStatus { name: print::qualified_name(kind, manifest.name()), finding, readiness, pods: Vec::new() }
}
