//! Background clients that write to and read from every member for the duration of a scenario.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::cluster::{ALL, Cluster};
use super::ledger::{Ledger, WRITERS};

/// Delay between reads, and before retrying a member that is down or failed a write.
const REQUEST_DELAY: Duration = Duration::from_millis(5);

/// Stops the clients when dropped, even if the scenario panics.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Runs a scenario while clients write and read.
pub(crate) fn under_load(cluster: &Cluster, ledger: &Ledger, scenario: impl FnOnce()) {
    let stop = AtomicBool::new(false);
    let writing = |writer: usize| {
        while !stop.load(Ordering::SeqCst) {
            write(cluster, ledger, writer);
        }
    };
    let reading = || {
        while !stop.load(Ordering::SeqCst) {
            ALL.iter().for_each(|at| read(cluster, ledger, *at));
        }
    };
    std::thread::scope(|scope| {
        (0..WRITERS).for_each(|writer| {
            drop(scope.spawn({
                let writing = &writing;
                move || writing(writer)
            }))
        });
        scope.spawn(reading);
        let _stop = StopOnDrop(&stop);
        scenario();
    });
}

/// Performs one write through the writer's member. A write that is not acknowledged may or may not have been applied.
fn write(cluster: &Cluster, ledger: &Ledger, writer: usize) {
    let Some(member) = cluster.member(writer) else { return std::thread::sleep(REQUEST_DELAY) };
    let (n, before) = (ledger.attempt(writer), ledger.highest_revision());
    let answer = member.send_command(&format!("write {writer} {n}"));
    match answer.as_deref().and_then(|answer| answer.strip_prefix("ok ")) {
        Some(revision) => {
            let revision = revision.parse().expect("the member replies with a revision");
            assert!(revision > before, "a write got revision {revision} after a client had seen {before}");
            ledger.acknowledged(writer, n, revision);
        }
        None => std::thread::sleep(REQUEST_DELAY),
    }
}

/// Performs one linearizable read, which must reflect every revision previously returned to any client.
fn read(cluster: &Cluster, ledger: &Ledger, at: usize) {
    std::thread::sleep(REQUEST_DELAY);
    let Some(member) = cluster.member(at) else { return };
    let before = ledger.highest_revision();
    let answer = member.send_command("barrier");
    if let Some(revision) = answer.as_deref().and_then(|answer| answer.strip_prefix("ok ")) {
        let revision = revision.parse().expect("the member replies with a revision");
        assert!(revision >= before, "member {at} read revision {revision} after a client had seen {before}");
        ledger.observe_revision(revision);
    }
}
