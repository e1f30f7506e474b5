//! Records acknowledged writes, and verifies them at the end of each test.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::cluster::{ALL, Cluster, until};

/// Number of writers: one per member.
pub(crate) const WRITERS: usize = 3;

/// The writes and revisions that the cluster has acknowledged.
pub(crate) struct Ledger {
    writers: [Mutex<WriterRecord>; WRITERS],
    /// The highest revision returned to any client.
    highest_revision: AtomicU64,
    acks: AtomicU64,
    /// Whether acknowledgements are currently recorded.
    recording: AtomicBool,
    gaps: Mutex<AckGaps>,
}

/// The writes of one writer.
#[derive(Default)]
struct WriterRecord {
    /// Number of writes attempted, which is also the last sequence number.
    attempted: u64,
    acknowledged: Vec<u64>,
}

/// Tracks the gaps between acknowledgements.
struct AckGaps {
    last: Instant,
    longest: Duration,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Default for Ledger {
    fn default() -> Ledger {
        Ledger {
            writers: Default::default(),
            highest_revision: AtomicU64::new(0),
            acks: AtomicU64::new(0),
            recording: AtomicBool::new(true),
            gaps: Mutex::new(AckGaps { last: Instant::now(), longest: Duration::ZERO }),
        }
    }
}

impl Ledger {
    /// Returns the sequence number of the writer's next write.
    pub(crate) fn attempt(&self, writer: usize) -> u64 {
        let mut record = lock(&self.writers[writer]);
        record.attempted += 1;
        record.attempted
    }

    /// Records an acknowledged write.
    pub(crate) fn acknowledged(&self, writer: usize, n: u64, revision: u64) {
        if !self.recording.load(Ordering::SeqCst) {
            return;
        }
        lock(&self.writers[writer]).acknowledged.push(n);
        self.observe_revision(revision);
        self.acks.fetch_add(1, Ordering::SeqCst);
        let mut gaps = lock(&self.gaps);
        gaps.longest = gaps.longest.max(gaps.last.elapsed());
        gaps.last = Instant::now();
    }

    /// Records a revision returned to a client. No later request may return a lower one.
    pub(crate) fn observe_revision(&self, revision: u64) {
        self.highest_revision.fetch_max(revision, Ordering::SeqCst);
    }

    /// Returns the highest revision returned to any client so far.
    pub(crate) fn highest_revision(&self) -> u64 {
        self.highest_revision.load(Ordering::SeqCst)
    }

    /// Turns the recording of acknowledgements on or off. Around a power cut, it is unknown whether a response was sent
    /// before the cut.
    pub(crate) fn set_recording(&self, recording: bool) {
        self.recording.store(recording, Ordering::SeqCst);
    }

    /// Returns the number of acknowledged writes.
    pub(crate) fn acks(&self) -> u64 {
        self.acks.load(Ordering::SeqCst)
    }

    /// Waits for `more` further acknowledgements, with a timeout for each.
    pub(crate) fn await_acks(&self, more: u64) {
        let goal = self.acks() + more;
        while self.acks() < goal {
            let before = self.acks();
            until("another write is acknowledged", || self.acks() > before);
        }
    }

    /// Starts measuring the longest gap between acknowledgements.
    pub(crate) fn start_measuring_pauses(&self) {
        *lock(&self.gaps) = AckGaps { last: Instant::now(), longest: Duration::ZERO };
    }

    /// Returns the longest gap between acknowledgements since `start_measuring_pauses`.
    pub(crate) fn longest_pause(&self) -> Duration {
        let gaps = lock(&self.gaps);
        gaps.longest.max(gaps.last.elapsed())
    }

    /// Asserts on every member that all acknowledged writes exist, no unattempted write exists, no writer's last-write
    /// key went backwards, and all states are equal.
    pub(crate) fn verify(&self, cluster: &Cluster) {
        cluster.leader();
        ALL.iter().for_each(|at| until("the member serves reads", || serves_reads(cluster, *at)));
        cluster.settle();
        for at in ALL {
            let revision: u64 = cluster.expect(at, "barrier").parse().expect("the member replies with a revision");
            assert!(
                revision >= self.highest_revision(),
                "member {at} is at revision {revision}, but a client has seen {}",
                self.highest_revision()
            );
            (0..WRITERS).for_each(|writer| self.verify_writer(cluster, at, writer));
        }
        println!("{} acknowledged writes are on all members", self.acks());
    }

    fn verify_writer(&self, cluster: &Cluster, at: usize, writer: usize) {
        let record = lock(&self.writers[writer]);
        let found = pairs(&cluster.expect(at, &format!("range /w/{writer}/")));
        for n in &record.acknowledged {
            let value = found.get(&format!("/w/{writer}/{n}"));
            assert_eq!(value, Some(n), "write {n} of writer {writer} was acknowledged, and is lost on member {at}");
        }
        assert!(
            found.values().all(|n| *n <= record.attempted),
            "member {at} contains a write that was never attempted"
        );
        let last = pairs(&cluster.expect(at, &format!("range /last/{writer}"))).into_values().next();
        let acknowledged = record.acknowledged.last().copied();
        assert!(last >= acknowledged, "member {at}: the last write is {last:?}, but {acknowledged:?} was acknowledged");
        assert_eq!(last, found.values().max().copied(), "member {at}: a transaction was applied partially");
    }
}

fn serves_reads(cluster: &Cluster, at: usize) -> bool {
    cluster.try_command(at, "barrier").is_some_and(|answer| answer.starts_with("ok"))
}

fn pairs(text: &str) -> BTreeMap<String, u64> {
    let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.parse().expect("values are numbers"))).collect()
}
