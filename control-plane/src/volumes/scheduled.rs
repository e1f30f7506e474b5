//! Starts the backups that are due, one at a time on each node, and reports those that are late.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;
use xebec_apiserver::environment::rfc3339;
use xebec_kinds::kinds::{NAMESPACE, PERSISTENT_VOLUME_CLAIM};
use xebec_model::Object;
use xebec_model::provisioning::local_volume::BACKED_UP;
use xebec_model::storage::ClaimRef;

use super::conditions::Condition;
use super::context::Volumes;
use super::local_volume::LocalVolume;
use super::policy::{LATE_AFTER, Policy, due_since};
use super::progress::Progress;

const INTERVAL: Duration = Duration::from_secs(10);
const MAX_SCHEDULED: usize = 4;
/// Each attempt may freeze pods, so the delay grows.
const FIRST_RETRY: Duration = Duration::from_secs(60);
const MAX_RETRY: Duration = Duration::from_secs(60 * 60);
const INVALID: &str = "BackupNotPossible";

/// By the UID of the claim, and the time of its last backup.
type Queue = BTreeMap<(String, Option<Timestamp>), Due>;

struct Due {
    volume: LocalVolume,
    since: Timestamp,
    not_before: Instant,
    delay: Duration,
}

#[derive(Default)]
struct Running {
    tasks: JoinSet<()>,
    by_node: BTreeMap<String, AbortHandle>,
}

impl Running {
    fn start_if_free(&mut self, volumes: &Arc<Volumes>, due: &mut Due) {
        let LocalVolume { node, claim, .. } = &due.volume;
        let is_free = self.by_node.len() < MAX_SCHEDULED && !self.by_node.contains_key(node);
        if is_free && due.not_before <= Instant::now() && volumes.locks.claim(&claim.namespace, &claim.name).is_ok() {
            due.not_before = Instant::now() + due.delay;
            due.delay = (due.delay * 4).min(MAX_RETRY);
            self.by_node.insert(node.clone(), self.tasks.spawn(volumes.clone().back_up_on_schedule(claim.clone())));
        }
    }
}

impl Volumes {
    pub(super) async fn run_schedules(self: &Arc<Self>) {
        let mut queue = Queue::new();
        let mut running = Running::default();
        loop {
            running.by_node.retain(|_, task| !task.is_finished());
            queue = self.refresh(queue).await;
            let mut in_turn: Vec<&mut Due> = queue.values_mut().collect();
            in_turn.sort_by_key(|due| due.not_before);
            for due in in_turn {
                running.start_if_free(self, due);
            }
            tokio::select! {
                Some(_) = running.tasks.join_next() => {}
                () = tokio::time::sleep(INTERVAL) => {}
            }
        }
    }

    async fn refresh(&self, mut known: Queue) -> Queue {
        let mut queue = Queue::new();
        for claim in self.cache().list(&PERSISTENT_VOLUME_CLAIM, None) {
            let state = Condition::of(&claim.object, BACKED_UP).unwrap_or_default();
            let Some((volume, since)) = self.due_backup(&claim.object, &state).await else { continue };
            let key = (volume.claim.uid.clone(), state.last_probe_time);
            let due = match known.remove(&key) {
                Some(due) => Due { volume, ..due },
                None => Due { volume, since, not_before: Instant::now(), delay: FIRST_RETRY },
            };
            if !state.is_false() && self.registry.now().duration_since(due.since) > LATE_AFTER {
                let message = format!("the backup is late: it was due at {}", rfc3339(due.since));
                self.report_problem(&due.volume.claim, BACKED_UP, "BackupLate", &message).await;
            }
            queue.insert(key, due);
        }
        queue
    }

    async fn back_up_on_schedule(self: Arc<Self>, claim: ClaimRef) {
        if let Ok(_lock) = self.locks.claim(&claim.namespace, &claim.name)
            && let Ok(volume) = LocalVolume::of_claim(self.cache(), &claim.namespace, &claim.name)
        {
            // A failure is on the claim by now.
            self.back_up(&volume, true, &Progress::default()).await.ok();
        }
    }

    /// Also reports a schedule that cannot be followed, and withdraws problems that no backup would end.
    async fn due_backup(&self, claim: &Object, state: &Condition) -> Option<(LocalVolume, Timestamp)> {
        let meta = claim.meta();
        claim.claim().filter(|info| info.is_bound)?;
        let reference = ClaimRef { namespace: meta.namespace.clone()?, name: meta.name.clone(), uid: meta.uid.clone() };
        let volume = LocalVolume::of_claim(self.cache(), &reference.namespace, &reference.name);
        // Ephemeral volumes, and those of other storage, inherit no schedule.
        let inherits = volume.is_ok() && meta.controller().is_none_or(|owner| owner.kind != "Pod");
        let namespace = self.cache().get(&NAMESPACE, None, &reference.namespace).filter(|_| inherits);
        let policy = Policy { claim: meta, namespace: namespace.as_ref().map(|found| found.object.meta()) };
        let scheduled = policy.schedule(self.config.schedule.as_ref().filter(|_| inherits)).and_then(|schedule| {
            schedule.map(|schedule| Ok((schedule, volume.map_err(|error| error.message().to_owned())?))).transpose()
        });
        let now = self.registry.now();
        let scheduled = match scheduled {
            Ok(scheduled) => scheduled,
            Err(problem) => {
                self.report_problem(&reference, BACKED_UP, INVALID, &format!("no backups are taken: {problem}")).await;
                return None;
            }
        };
        let is_old = state.last_transition_time.is_none_or(|since| now.duration_since(since) > LATE_AFTER);
        if state.is_false() && (state.reason == INVALID || (scheduled.is_none() && is_old)) {
            self.report_success(&reference, BACKED_UP, state.last_probe_time).await;
        }
        let (schedule, volume) = scheduled.filter(|(_, volume)| volume.was_used())?;
        Some((volume, due_since(&schedule, state.last_probe_time, now, &TimeZone::system())?))
    }
}
