//! A leader that is slow for the requests of its users, and on time for its peers.

use std::sync::mpsc;
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::task::block_in_place;
use tokio::time::Instant;

use super::fleet::{Fleet, soon};
use crate::{StoreError, Timing, Tuning};

/// Long enough that no other tests on the machine cost the leader its place.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread")]
async fn followers_wait_for_a_leader_that_is_slow_to_answer_reads() {
    let timing = Timing::new(None, Some(ELECTION_TIMEOUT)).unwrap();
    let mut fleet = Fleet::new(Tuning { timing, ..Tuning::default() });
    let requests = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    block_in_place(|| requests.block_on(fleet.start_first()));
    for id in [2, 3] {
        fleet.join(id).await.unwrap();
    }
    let revision = fleet.write(2, "/k", "x").await.unwrap().revision;
    let follower = fleet.store(2).clone();

    let ((go_on, held), (begun, has_begun)) = (mpsc::channel::<()>(), tokio::sync::oneshot::channel());
    requests.spawn(async move { (begun.send(()), held.recv()) });
    has_begun.await.unwrap();
    let impatient = async {
        let read = follower.read_barrier(Instant::now() + ELECTION_TIMEOUT * 4).await;
        drop(go_on);
        read
    };
    let (patient, impatient) = tokio::join!(follower.read_barrier(soon()), impatient);
    for id in 1..=3 {
        fleet.kill(id).await;
    }
    requests.shutdown_background();
    assert!(patient.is_ok_and(|read| read >= revision), "it takes longer than any election, and nothing is wrong");
    assert!(matches!(impatient, Err(StoreError::Timeout)), "the majority is there: {impatient:?}");
}
