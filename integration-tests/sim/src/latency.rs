//! Checks that masters keep their leader when the latency between them is high.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::hooks::simulated;
use crate::member::SharedState;
use crate::record::{Recorder, Response};
use crate::rng::SeededRng;
use crate::simulation::{form, tuning};
use crate::watchers::WatcherPool;

const MEMBERS: u64 = 3;
/// Time for the members to measure their round-trip times.
const WARM_UP: Duration = Duration::from_secs(3);
const DURATION: Duration = Duration::from_secs(20);

/// Three members with the same latency between any two.
#[derive(Clone, Copy, Debug)]
pub struct LatencyScenario {
    /// Determines the whole simulation.
    pub seed: u64,
    /// One-way latency of each message.
    pub latency: Duration,
}

impl LatencyScenario {
    /// Returns the number of new terms and of completed requests during twenty fault-free seconds.
    pub fn measure(self) -> (u64, usize) {
        simulated(self.seed, move || self.simulate()).unwrap_or_else(|panic| panic!("seed {}: {panic}", self.seed))
    }

    fn simulate(self) -> (u64, usize) {
        let mut rng = SeededRng::new(self.seed);
        let recorder = Recorder::default();
        let (pool, quiet) = (WatcherPool::with_watchers(0), Arc::default());
        let common = SharedState { recorder: recorder.clone(), pool, tuning: tuning(), mutant: None, quiet };
        let mut cluster = Cluster::new(rng.next(), MEMBERS, common);
        cluster.set_latency(self.latency);
        assert!(form(&mut cluster, MEMBERS), "seed {}: no cluster was formed", self.seed);
        cluster.step_until(WARM_UP, |_| false);
        let completed =
            || recorder.lock().calls.iter().filter(|call| matches!(call.response, Response::Done { .. })).count();
        let (term, before) = (cluster.term(), completed());
        cluster.step_until(DURATION, |_| false);
        (cluster.term() - term, completed() - before)
    }
}
