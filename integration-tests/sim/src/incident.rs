//! Faults that do harm only in a certain order of events, which a random schedule would hardly find. Member 1 leads at
//! first. The seed determines the latencies and the amount of data.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use xebec_store::kv::{Op, Txn};
use xebec_store::testing::MemoryDisk;
use xebec_store::{Disk, Side};

use crate::cluster::Cluster;
use crate::hooks::simulated;
use crate::member::{COMMAND_TIMEOUT, Command, SharedState};
use crate::record::Recorder;
use crate::rng::SeededRng;
use crate::simulation::{form, tuning};
use crate::watchers::WatcherPool;

/// A scripted fault in a cluster of three.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Incident {
    /// The newest log segment is removed.
    LostSegment,
    /// The newest log segment reads as zeros.
    ZeroedSegment,
    /// The latest writes to the log are gone.
    LostWrites,
    /// A whole disk is put back to an old copy, while the member with the later writes can be reached.
    OldDisk,
    /// The same while that member is down, so that the others go on without its writes.
    ForkWhileDown,
    /// The same while that member is cut off.
    ForkWhileCutOff,
    /// A bit flips in the snapshot that a returning member needs.
    DamagedSnapshot,
    /// That snapshot is removed.
    LostSnapshot,
    /// A member gets a large entry over a slow link.
    SlowEntries,
    /// A member gets a snapshot over a slow link.
    SlowSnapshot,
    /// Round trips take half a second.
    FarApart,
    /// The latest writes to the log are gone, and so is the record of its end.
    LostWritesAndMark,
    /// A member returns from a fork after the others have purged their logs and restarted.
    ForkBeyondLog,
}

impl Incident {
    /// The error says what went wrong.
    pub fn run(self, seed: u64) -> Result<(), String> {
        simulated(seed, move || {
            let mut scene = Scene::new(seed);
            match self {
                Incident::LostSegment
                | Incident::ZeroedSegment
                | Incident::LostWrites
                | Incident::LostWritesAndMark => scene.lose_log(self),
                Incident::OldDisk => scene.return_with_old_disk(),
                Incident::ForkWhileDown | Incident::ForkWhileCutOff | Incident::ForkBeyondLog => scene.fork(self),
                Incident::DamagedSnapshot | Incident::LostSnapshot => scene.lose_snapshot(self),
                Incident::SlowEntries | Incident::SlowSnapshot => scene.catch_up_slowly(self),
                Incident::FarApart => scene.move_apart(),
            }
        })
    }
}

struct Scene {
    cluster: Cluster,
    rng: SeededRng,
}

impl Scene {
    fn new(seed: u64) -> Scene {
        let mut rng = SeededRng::new(seed);
        let shared = SharedState {
            recorder: Recorder::default(),
            pool: WatcherPool::with_watchers(0),
            tuning: tuning(),
            mutant: None,
            quiet: Arc::new(AtomicBool::new(true)),
        };
        let mut cluster = Cluster::new(rng.next(), 3, shared);
        assert!(form(&mut cluster, 3), "no cluster was formed");
        Scene { cluster, rng }
    }

    fn lose_log(&mut self, incident: Incident) {
        let old = self.write_without_third();
        self.stop(1);
        let disk = self.cluster.seat(2).disk.contents();
        let newest = newest_file(&disk, "seg");
        let length = disk.open(&newest).and_then(|file| file.length()).expect("the segment exists");
        let mut contents = vec![0; length as usize];
        if let Some(file) = old.open(&newest).ok().filter(|_| incident != Incident::ZeroedSegment) {
            file.read_at(0, &mut contents).expect("segments keep their size");
        }
        let damaged = match incident {
            Incident::LostSegment => disk.remove(&newest),
            _ => disk.open(&newest).and_then(|file| file.write_at(0, &contents)),
        };
        damaged.expect("the segment exists");
        if incident == Incident::LostWritesAndMark {
            let mark = disk.paths().into_iter().find(|path| path.ends_with("log-end")).expect("the mark exists");
            disk.remove(&mark).expect("the mark exists");
        }
        self.start(&[2, 3], 3);
        assert!(!self.put(3, "after", 1), "a member without its log made a majority");
        self.start(&[1], 3);
        assert!(self.serves(3, "acknowledged"), "an acknowledged write is lost");
    }

    fn return_with_old_disk(&mut self) {
        let old = self.write_without_third();
        self.stop(1);
        self.cluster.seat(2).disk.replace(old);
        self.start(&[1, 2, 3], 5);
        assert!((1..=3).all(|id| self.serves(id, "acknowledged")), "an acknowledged write is lost");
    }

    fn fork(&mut self, incident: Incident) {
        let old = self.write_without_third();
        self.cluster.seat(2).disk.replace(old);
        if incident == Incident::ForkWhileCutOff {
            self.cluster.partition_both_ways(&[1], &[2, 3], Duration::MAX);
        } else {
            self.stop(1);
        }
        self.start(&[2, 3], 3);
        self.put_several(2, "after", 1);
        if incident == Incident::ForkBeyondLog {
            assert!((0..40).all(|_| self.put(2, "after", 1)));
            self.purge_log(2);
            self.stop(2);
            self.stop(3);
            self.start(&[2, 3], 3);
        }
        self.cluster.heal();
        self.wait(10);
        for _ in 0..2 {
            assert!(self.put(2, "last", 1) && self.serves(3, "last"), "the majority has stopped");
            assert!(!self.request(1, None) && !self.put(1, "more", 1), "a member with another state serves");
            assert!(self.has(1, "acknowledged") && !self.has(1, "last"), "its data has changed");
            let sides = [1, 2, 3].map(|id| Some(self.cluster.seat(id).store()?.divergence()?.side));
            assert_eq!(sides, [Side::Minority, Side::Majority, Side::Majority].map(Some));
            self.purge_log(2);
            for id in 1..=3 {
                self.stop(id);
            }
            self.start(&[1, 2, 3], 5);
        }
    }

    /// Leaves members 2 and 3 down. Returns member 2's disk from before a write that member 3 lacks.
    fn write_without_third(&mut self) -> MemoryDisk {
        assert!(self.put(1, "a segment", 17 << 10));
        self.put_several(1, "early", 100);
        self.wait(2);
        let old = self.cluster.seat(2).disk.contents().after_power_cut(|| true);
        self.stop(3);
        self.put_several(1, "acknowledged", 1);
        self.wait(2);
        self.stop(2);
        self.cluster.seat(2).checkpoint.power_cut(2);
        old
    }

    fn lose_snapshot(&mut self, incident: Incident) {
        self.stop(3);
        self.purge_log(1);
        let disk = self.cluster.seat(1).disk.contents();
        let newest = newest_file(&disk, "snap");
        if incident == Incident::LostSnapshot {
            disk.remove(&newest).expect("the snapshot exists");
        } else {
            disk.damage(&newest, self.rng.within(0..70_000) as usize, |byte| *byte ^= 16);
        }
        self.start(&[3], 10);
        assert!(self.serves(3, "ballast"), "the member has not caught up");
    }

    fn catch_up_slowly(&mut self, incident: Incident) {
        self.stop(3);
        assert!(self.put(1, "large", 800_000));
        if incident == Incident::SlowSnapshot {
            self.purge_log(1);
        }
        self.cluster.seat(3).bytes_per_second.set(Some(32_000));
        self.start(&[3], 45);
        self.stop(2);
        assert!(self.put(1, "after", 1) && self.serves(3, "large"), "the member has not caught up");
    }

    fn move_apart(&mut self) {
        self.cluster.set_latency(Duration::from_millis(250));
        self.wait(15);
        let term = self.cluster.term();
        // Frequent entries must not make the members forget how long a round trip is.
        for _ in 0..700 {
            self.cluster.send_to_leader(Command::Request(Some(put("busy", 1)), Arc::default()));
            assert!(!self.cluster.step_until(Duration::from_millis(100), |now| now.leader().is_none()), "no leader");
        }
        assert!((1..=3).all(|id| self.put(id, "far", 1)), "a write has failed");
        assert_eq!(self.cluster.term(), term, "there was an election");
        for id in 1..=3 {
            self.stop(id);
        }
        self.start(&[2, 3], 20);
        assert!(self.put(2, "again", 1), "no leader after a restart");
    }

    fn purge_log(&mut self, through: u64) {
        for _ in 0..3 {
            assert!(self.put(through, "ballast", 70_000));
            self.wait(2);
        }
    }

    fn stop(&mut self, id: u64) {
        self.cluster.kill(id, false, Duration::MAX);
    }

    fn start(&mut self, ids: &[u64], wait_seconds: u64) {
        for id in ids {
            self.cluster.start(*id);
        }
        self.wait(wait_seconds);
    }

    fn wait(&mut self, seconds: u64) {
        self.cluster.step_until(Duration::from_secs(seconds), |_| false);
    }

    fn put_several(&mut self, id: u64, key: &'static str, bytes: usize) {
        for _ in 0..self.rng.within(1..20) {
            assert!(self.put(id, key, bytes), "cannot write {key}");
        }
    }

    fn put(&mut self, id: u64, key: &'static str, bytes: usize) -> bool {
        self.request(id, Some(put(key, bytes)))
    }

    fn serves(&mut self, id: u64, key: &str) -> bool {
        self.request(id, None) && self.has(id, key)
    }

    fn has(&self, id: u64, key: &str) -> bool {
        self.cluster.seat(id).store().is_some_and(|store| store.state().get(key.as_bytes()).is_some())
    }

    fn request(&mut self, id: u64, txn: Option<Txn>) -> bool {
        let succeeded = Arc::new(OnceLock::new());
        self.cluster.seat(id).command(Command::Request(txn, succeeded.clone()));
        self.cluster.step_until(COMMAND_TIMEOUT, |_| succeeded.get().is_some());
        succeeded.get() == Some(&true)
    }
}

fn put(key: &'static str, bytes: usize) -> Txn {
    let put = Op::Put { key: key.into(), value: vec![7; bytes].into(), lease: 0 };
    Txn { compares: Vec::new(), success: vec![put], failure: Vec::new() }
}

fn newest_file(disk: &MemoryDisk, extension: &str) -> PathBuf {
    let files = disk.paths().into_iter().filter(|path| path.extension().is_some_and(|found| found == extension));
    files.max().expect("the member has such a file")
}
