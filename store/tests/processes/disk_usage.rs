//! Disk usage stays bounded when the same keys are overwritten repeatedly under the default limits.

use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use xebec_store::Tuning;

use super::cluster::{ALL, Cluster, ClusterOptions};
use super::member::VALUE_BYTES;
use super::scheduling;

const KEYS: usize = 10_000;
/// Number of overwrites per command.
const OVERWRITES_PER_ROUND: usize = 50_000;
/// History retention in seconds. This is the only non-default limit, because the default of five minutes is too long
/// for a test.
const HISTORY_SECONDS: &str = "10";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time limit for the overwrites, unless `XEBEC_OVERWRITES` sets their number.
const MAX_WRITE_DURATION: Duration = Duration::from_secs(60);
/// Time allowed after the last write for history to expire, snapshots and the checkpoint to be rewritten, and spare
/// segments to be removed.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(60);
/// How long disk usage must stay within the bound, because a checkpoint is briefly absent while it is rewritten.
const STABLE_PERIOD: Duration = Duration::from_secs(5);
const MIB: u64 = 1 << 20;

#[test]
fn overwriting_does_not_fill_the_disk() {
    let _turn = scheduling::shared();
    let cluster = Cluster::start(ClusterOptions {
        variables: [production_limits(), production_limits(), production_limits()],
        ..ClusterOptions::default()
    });
    let (wanted, start) = (scheduling::iterations("XEBEC_OVERWRITES", 100_000), Instant::now());
    let should_continue = || std::env::var("XEBEC_OVERWRITES").is_ok() || start.elapsed() < MAX_WRITE_DURATION;
    let (overwrites, largest) = measure_peak_usage(&cluster, || {
        let rounds = (0..wanted / OVERWRITES_PER_ROUND).take_while(|_| should_continue());
        OVERWRITES_PER_ROUND
            * rounds
                .map(|_| cluster.expect(cluster.leader(), &format!("overwrite {OVERWRITES_PER_ROUND} {KEYS}")))
                .count()
    });
    let seconds = start.elapsed().as_secs();
    cluster.settle();
    let live = cluster.expect(cluster.leader(), "live").parse::<u64>().unwrap();
    assert!(live >= (KEYS * VALUE_BYTES) as u64, "all keys exist");
    println!("{overwrites} overwrites in {seconds} s: {} KiB live; on disk at most {largest}", live >> 10);
    // The formulas from "Disk usage" in docs/internals/store.md.
    assert!(largest.total() <= 16 * live + 256 * MIB, "disk usage exceeded the bound during writes: {largest}");
    println!("at rest: {}", usage_at_rest(&cluster, 6 * live + 24 * MIB));
}

/// Waits until all members stay within `bound` for `STABLE_PERIOD`, and returns the largest disk usage seen in that
/// period.
fn usage_at_rest(cluster: &Cluster, bound: u64) -> DiskUsage {
    let (start, mut since, mut largest) = (Instant::now(), Instant::now(), DiskUsage::default());
    while since.elapsed() < STABLE_PERIOD {
        let sizes = DiskUsage::largest(cluster);
        if sizes.total() > bound {
            assert!(start.elapsed() < SHRINK_TIMEOUT, "more than {bound} bytes at rest: {sizes}");
            (since, largest) = (Instant::now(), DiskUsage::default());
        } else {
            largest = largest.larger(sizes);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    largest
}

/// Returns environment variables that select the production limits; other tests use smaller ones.
fn production_limits() -> Vec<(String, String)> {
    let Tuning { segment_bytes, snapshot_entries, history_revisions, .. } = Tuning::default();
    let numbers = [
        ("MEMBER_SEGMENT", segment_bytes),
        ("MEMBER_SNAPSHOT_ENTRIES", snapshot_entries),
        ("MEMBER_HISTORY_REVISIONS", history_revisions),
    ];
    let numbers = numbers.map(|(name, number)| (name.to_owned(), number.to_string()));
    numbers.into_iter().chain([("MEMBER_HISTORY_SECONDS".to_owned(), HISTORY_SECONDS.to_owned())]).collect()
}

/// Runs `workload` and returns its result with the largest disk usage seen while it ran.
fn measure_peak_usage<T: Send>(cluster: &Cluster, workload: impl FnOnce() -> T + Send) -> (T, DiskUsage) {
    std::thread::scope(|scope| {
        let workload = scope.spawn(workload);
        let mut largest = DiskUsage::default();
        while !workload.is_finished() {
            largest = largest.larger(DiskUsage::largest(cluster));
            std::thread::sleep(POLL_INTERVAL);
        }
        (workload.join().expect("the workload does not panic"), largest)
    })
}

/// Disk usage of a member's directory by component, in bytes.
#[derive(Default)]
struct DiskUsage {
    log: u64,
    spares: u64,
    snapshots: u64,
    checkpoint: u64,
}

impl DiskUsage {
    /// Returns the disk usage of the member that uses the most.
    fn largest(cluster: &Cluster) -> DiskUsage {
        ALL.map(|at| DiskUsage::measure(&cluster.dir(at))).into_iter().fold(DiskUsage::default(), DiskUsage::larger)
    }

    fn larger(self, other: DiskUsage) -> DiskUsage {
        if other.total() > self.total() { other } else { self }
    }

    fn measure(dir: &Path) -> DiskUsage {
        let spares = matching_files_size(&dir.join("wal"), |name| name.starts_with("spare"));
        let log = matching_files_size(&dir.join("wal"), |name| !name.starts_with("spare"));
        DiskUsage { log, spares, snapshots: size(&dir.join("snap")), checkpoint: size(&dir.join("state.sled")) }
    }

    fn total(&self) -> u64 {
        self.log + self.spares + self.snapshots + self.checkpoint
    }
}

impl fmt::Display for DiskUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [log, spares, snapshots, checkpoint] =
            [self.log, self.spares, self.snapshots, self.checkpoint].map(|bytes| bytes >> 10);
        let total = self.total() >> 10;
        write!(f, "{total} KiB (log {log}, its spares {spares}, snapshots {snapshots}, checkpoint {checkpoint})")
    }
}

/// Returns the total size in bytes of the files in `dir` whose names match the filter.
fn matching_files_size(dir: &Path, filter: impl Fn(&str) -> bool) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().filter_map(Result::ok);
    entries.filter(|entry| filter(&entry.file_name().to_string_lossy())).map(|entry| size(&entry.path())).sum()
}

fn size(path: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(path) else { return std::fs::metadata(path).map_or(0, |file| file.len()) };
    entries.filter_map(Result::ok).map(|entry| size(&entry.path())).sum()
}
