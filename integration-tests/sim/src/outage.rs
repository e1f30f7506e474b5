//! Measures how long writes are unavailable after the leader is cut off.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::faults::{Fault, ScheduledFault};
use crate::hooks::simulated;
use crate::member::SharedState;
use crate::record::{Recorder, Response};
use crate::rng::SeededRng;
use crate::simulation::{form, tuning};
use crate::watchers::WatcherPool;

const MEMBERS: u64 = 3;
/// Time for all members and clients to become active before the cut.
const WARM_UP: Duration = Duration::from_millis(1_500);
/// The longest outage that is waited for.
const MAX_OUTAGE: Duration = Duration::from_secs(25);

/// A leader failure, with or without the store's quorum watchdog.
#[derive(Clone, Copy, Debug)]
pub struct Outage {
    /// Determines the whole simulation.
    pub seed: u64,
    /// The fault injected at the leader.
    pub fault: Fault,
    /// Whether the store silences a leader that gets no responses from a majority.
    pub watchdog: bool,
}

impl Outage {
    /// Returns the time from the cut until another member acknowledges a write that started after it; 25 s if none
    /// does.
    pub fn measure(self) -> Duration {
        simulated(self.seed, move || self.simulate()).unwrap_or_else(|panic| panic!("seed {}: {panic}", self.seed))
    }

    fn simulate(self) -> Duration {
        let mut rng = SeededRng::new(self.seed);
        let mut tuning = tuning();
        if !self.watchdog {
            tuning.quorum_loss = Duration::from_secs(3600);
        }
        let recorder = Recorder::default();
        let (pool, quiet) = (WatcherPool::with_watchers(0), Arc::default());
        let common = SharedState { recorder: recorder.clone(), pool, tuning, mutant: None, quiet };
        let mut cluster = Cluster::new(rng.next(), MEMBERS, common);
        assert!(form(&mut cluster, MEMBERS), "seed {}: no cluster was formed", self.seed);
        cluster.step_until(WARM_UP + rng.millis(0..500), |_| false);
        cluster.step_until(MAX_OUTAGE, |cluster| cluster.leader().is_some());
        let old_leader = cluster.leader().expect("a leader exists").id;
        let (cut, calls_before) = (cluster.now(), recorder.lock().calls.len());
        cluster.inject(&ScheduledFault { at: cut, duration: MAX_OUTAGE, fault: self.fault });
        let written = |_: &Cluster| {
            let record = recorder.lock();
            record.calls[calls_before..]
                .iter()
                .any(|call| call.member != old_leader && matches!(call.response, Response::Done { .. }))
        };
        cluster.step_until(MAX_OUTAGE, written);
        cluster.now() - cut
    }
}
