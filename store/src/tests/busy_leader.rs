//! Tests a leader that is slow to serve client requests but responds to its peers in time.

use std::sync::mpsc;
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::task::block_in_place;
use tokio::time::Instant;

use super::test_cluster::{TestCluster, test_deadline};
use crate::{StoreError, Timing, Tuning};

/// Long enough that load from other tests on the machine does not cause an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread")]
async fn followers_wait_for_a_leader_that_is_slow_to_answer_reads() {
    let timing = Timing::new(None, Some(ELECTION_TIMEOUT)).unwrap();
    let mut fleet = TestCluster::new(Tuning { timing, ..Tuning::default() });
    let requests = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    block_in_place(|| requests.block_on(fleet.start_first()));
    for id in [2, 3] {
        fleet.join(id).await.unwrap();
    }
    let revision = fleet.write(2, "/k", "x").await.unwrap().revision;
    let follower = fleet.store(2).clone();

    let ((release, released), (started, has_started)) = (mpsc::channel::<()>(), tokio::sync::oneshot::channel());
    requests.spawn(async move { (started.send(()), released.recv()) });
    has_started.await.unwrap();
    let short_read = async {
        let read = follower.read_barrier(Instant::now() + ELECTION_TIMEOUT * 4).await;
        drop(release);
        read
    };
    let (long_read, short_read) = tokio::join!(follower.read_barrier(test_deadline()), short_read);
    for id in 1..=3 {
        fleet.kill(id).await;
    }
    requests.shutdown_background();
    assert!(long_read.is_ok_and(|read| read >= revision), "a read that outlasts the election timeout still succeeds");
    assert!(
        matches!(short_read, Err(StoreError::Timeout)),
        "a timeout is expected, because the quorum is intact: {short_read:?}"
    );
}
