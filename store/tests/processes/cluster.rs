//! Test harness: a cluster of three member processes and their directories.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tempfile::TempDir;
use xebec_test_support::wait;

use super::certificates;
use super::process::Process;

/// Indexes of the members. Unlike IDs, they do not change when a member is rebuilt.
pub(crate) const ALL: [usize; 3] = [0, 1, 2];
/// Timeout for conditions that must eventually hold.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Per-test overrides.
#[derive(Default)]
pub(crate) struct ClusterOptions {
    /// Directories of the members. Defaults to subdirectories of the test's temporary directory.
    pub(crate) dirs: Option<[PathBuf; 3]>,
    /// Network namespace and address of each member. Defaults to loopback.
    pub(crate) namespaces: Option<[(String, SocketAddr); 3]>,
    /// Environment variables for each member.
    pub(crate) variables: [Vec<(String, String)>; 3],
    /// Free disk space in bytes below which a member refuses to grow.
    pub(crate) reserve: u64,
}

pub(crate) struct Cluster {
    /// Deleted when the test ends.
    _temp_dir: TempDir,
    slots: [Mutex<MemberSlot>; 3],
    last_id: AtomicU64,
}

struct MemberSlot {
    id: u64,
    dir: PathBuf,
    address: SocketAddr,
    prefix: Vec<String>,
    variables: Vec<(String, String)>,
    has_history: bool,
    process: Option<Arc<Process>>,
}

/// Waits for a condition.
pub(crate) fn until(description: &str, condition: impl FnMut() -> bool) {
    assert!(
        wait::becomes_true(WAIT_TIMEOUT, condition),
        "timed out after {WAIT_TIMEOUT:?} waiting until: {description}"
    );
}

impl Cluster {
    /// Starts three members and forms a cluster.
    pub(crate) fn start(options: ClusterOptions) -> Cluster {
        let cluster = Cluster::prepare(options);
        ALL.iter().for_each(|at| cluster.run(*at).expect("a fresh member starts"));
        cluster.member(0).expect("the first member is running").expect("initialize");
        cluster.leader();
        [1, 2].iter().for_each(|at| cluster.join(*at));
        cluster
    }

    fn prepare(options: ClusterOptions) -> Cluster {
        let temp_dir = tempfile::tempdir().expect("create a temporary directory");
        certificates::write(temp_dir.path());
        let [a, b, c] = options.variables;
        let mut variables = [Some(a), Some(b), Some(c)];
        let slot = |at: usize| {
            let dir =
                options.dirs.as_ref().map_or_else(|| temp_dir.path().join(format!("m{at}")), |dirs| dirs[at].clone());
            std::fs::create_dir_all(&dir).expect("create the member's directory");
            let (prefix, address) = match &options.namespaces {
                Some(namespaces) => {
                    (["ip", "netns", "exec", &namespaces[at].0].map(str::to_owned).to_vec(), namespaces[at].1)
                }
                None => (Vec::new(), free_address()),
            };
            let mut variables = variables[at].take().expect("each member's variables are taken once");
            variables.push(("MEMBER_RESERVE".to_owned(), options.reserve.to_string()));
            let variables = with_default_variables(temp_dir.path(), variables);
            Mutex::new(MemberSlot {
                id: at as u64 + 1,
                dir,
                address,
                prefix,
                variables,
                has_history: false,
                process: None,
            })
        };
        let slots = ALL.map(slot);
        Cluster { _temp_dir: temp_dir, slots, last_id: AtomicU64::new(3) }
    }

    fn slot(&self, at: usize) -> MutexGuard<'_, MemberSlot> {
        self.slots[at].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the member's process, if it is running.
    pub(crate) fn member(&self, at: usize) -> Option<Arc<Process>> {
        self.slot(at).process.clone()
    }

    /// Sends a command to a member, which must be running, and returns the response.
    pub(crate) fn expect(&self, at: usize, command: &str) -> String {
        self.member(at).expect("the member is running").expect(command)
    }

    /// Returns the member's store directory.
    pub(crate) fn dir(&self, at: usize) -> PathBuf {
        self.slot(at).dir.join("store")
    }

    /// Starts a member from the contents of its directory. The error is the reason it refused to start.
    pub(crate) fn run(&self, at: usize) -> Result<(), String> {
        let (prefix, variables) = {
            let slot = self.slot(at);
            (slot.prefix.clone(), slot.all_variables())
        };
        let process = Process::start(&prefix, &variables)?;
        let mut slot = self.slot(at);
        slot.process = Some(Arc::new(process));
        slot.has_history = true;
        Ok(())
    }

    /// Kills the member with SIGKILL. Callers with a command in flight observe that it has died.
    pub(crate) fn kill(&self, at: usize) {
        let process = self.slot(at).process.take();
        process.expect("the member is running").kill();
    }

    /// Returns whether the member's process exits by itself within the given time, and if so forgets the process.
    pub(crate) fn has_exited(&self, at: usize, timeout: Duration) -> bool {
        let process = self.member(at).expect("the member was started");
        let ended = process.wait_for_exit(timeout).is_some();
        if ended {
            self.slot(at).process = None;
        }
        ended
    }

    /// Adds a running member to the cluster through the leader.
    fn join(&self, at: usize) {
        let command = {
            let slot = self.slot(at);
            format!("add {} {}", slot.id, slot.address)
        };
        self.send_to_leader(&command);
    }

    /// Removes a stopped member from the cluster, wipes its directory, and rejoins it under a new ID.
    pub(crate) fn rebuild(&self, at: usize) {
        let id = self.slot(at).id;
        self.send_to_leader(&format!("remove {id}"));
        std::fs::remove_dir_all(self.dir(at)).expect("remove the member's directory");
        {
            let mut slot = self.slot(at);
            slot.id = self.last_id.fetch_add(1, Ordering::Relaxed) + 1;
            slot.has_history = false;
        }
        self.run(at).expect("a fresh member starts");
        self.join(at);
    }

    /// Swaps the directories of two stopped members.
    pub(crate) fn swap_dirs(&self, first: usize, second: usize) {
        let (mut first, mut second) = (self.slot(first), self.slot(second));
        std::mem::swap(&mut first.dir, &mut second.dir);
    }

    /// Retries a command until it succeeds, because the leader may change or may be waiting for the member.
    fn send_to_leader(&self, command: &str) {
        until(command, || {
            let leader = self.member(self.leader());
            leader.and_then(|leader| leader.send_command(command)).is_some_and(|answer| answer.starts_with("ok"))
        });
    }

    /// Waits until a member reports that it is the leader, and returns its index.
    pub(crate) fn leader(&self) -> usize {
        let is_leader = |at: &usize| self.try_command(*at, "leads").is_some_and(|answer| answer == "ok true");
        let mut leader = None;
        until("a leader is elected", || {
            leader = ALL.into_iter().find(|at| is_leader(at));
            leader.is_some()
        });
        leader.expect("a leader was found")
    }

    /// Sends a command and returns the response, if the member is running.
    pub(crate) fn try_command(&self, at: usize, command: &str) -> Option<String> {
        self.member(at)?.send_command(command)
    }

    /// Returns the highest term known to any member.
    pub(crate) fn term(&self) -> u64 {
        let term = |at: usize| self.try_command(at, "term")?.strip_prefix("ok ")?.parse::<u64>().ok();
        ALL.into_iter().filter_map(term).max().expect("at least one member is running")
    }

    /// Waits until all members have the same log position, revision and state hash.
    pub(crate) fn settle(&self) {
        wait::until("the members to reach the same state", WAIT_TIMEOUT, || {
            let positions = ALL.map(|at| self.try_command(at, "place"));
            let agree = positions.iter().all(|place| place.is_some() && *place == positions[0]);
            if agree { Ok(()) } else { Err(wait::reason(format!("{positions:?}"))) }
        })
        .unwrap_or_else(|error| panic!("{error:#}"));
    }
}

impl MemberSlot {
    fn all_variables(&self) -> Vec<(String, String)> {
        let member_variables = [
            ("MEMBER_DIR", self.dir.display().to_string()),
            ("MEMBER_ID", self.id.to_string()),
            ("MEMBER_ADDRESS", self.address.to_string()),
            ("MEMBER_HISTORY", u8::from(self.has_history).to_string()),
        ];
        let member_variables = member_variables.map(|(name, value)| (name.to_owned(), value));
        self.variables.iter().cloned().chain(member_variables).collect()
    }
}

/// Returns small limits that trigger segment rollover, snapshots and compaction. The test's own variables come last and
/// take precedence.
fn with_default_variables(temp_dir: &Path, overrides: Vec<(String, String)>) -> Vec<(String, String)> {
    let certificates = temp_dir.display().to_string();
    let defaults = [
        ("MEMBER_CERTIFICATES", &*certificates),
        ("MEMBER_SEGMENT", "65536"),
        ("MEMBER_SNAPSHOT_ENTRIES", "300"),
        ("MEMBER_HISTORY_REVISIONS", "5000"),
        ("MEMBER_HISTORY_SECONDS", "300"),
    ];
    let defaults = defaults.map(|(name, value)| (name.to_owned(), value.to_owned()));
    defaults.into_iter().chain(overrides).collect()
}

fn free_address() -> SocketAddr {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("bind a free port");
    listener.local_addr().expect("the listener is bound")
}
