//! Checks watches against the complete change history while the state is modified, compacted and replaced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use xebec_kv::{Body, Command, Event, KeyRange, Op, RequestId, Revision, State, Txn};

use super::{Watch, WatchError, WatchOptions};
use crate::NoObserver;
use crate::state::{AppliedChanges, AppliedState, Batch, StateImage};

/// A member's state without a log. Applied changes are published in batches.
struct Fixture {
    applied_state: Arc<AppliedState>,
    state: State,
    pending: AppliedChanges,
    /// The events of every revision.
    history: BTreeMap<Revision, Vec<Event>>,
}

impl Fixture {
    fn new(ring_bytes: u64) -> Fixture {
        let clock = crate::state::LeaderClock::new(Arc::new(crate::environment::SystemClock));
        let applied_state = Arc::new(AppliedState::new(StateImage::default(), Arc::new(NoObserver), clock, ring_bytes));
        Fixture { applied_state, state: State::default(), pending: AppliedChanges::default(), history: BTreeMap::new() }
    }

    fn apply(&mut self, body: Body) {
        let applied = self.state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body });
        if let Some(first) = applied.events.first() {
            self.history.insert(first.revision, applied.events.clone());
        }
        self.pending.batches.extend(Batch::from_events(applied.events));
    }

    fn put(&mut self, keys: &[&str]) {
        let op =
            |key: &&str| Op::Put { key: Bytes::copy_from_slice(key.as_bytes()), value: vec![0; 40].into(), lease: 0 };
        self.apply(Body::Txn(Txn { success: keys.iter().map(op).collect(), ..Txn::default() }));
    }

    fn image(&self) -> StateImage {
        StateImage { state: Arc::new(self.state.clone()), ..StateImage::default() }
    }

    fn publish(&mut self) {
        self.applied_state.publish(self.image(), std::mem::take(&mut self.pending));
    }

    /// Replaces the state, as installing a snapshot from the leader does.
    fn replace(&mut self) {
        self.pending = AppliedChanges::default();
        self.applied_state.replace(self.image());
    }

    fn watch(&self, range: KeyRange, from: Revision) -> Result<Watch, WatchError> {
        let options = WatchOptions { previous: true, progress: Some(Duration::from_millis(20)) };
        Watch::new(self.applied_state.clone(), range, from, options)
    }

    fn published(&self) -> Revision {
        self.applied_state.image().state.revision()
    }
}

/// A watch and the next revision that it is expected to deliver.
struct Reader {
    watch: Watch,
    range: KeyRange,
    next: Revision,
}

impl Reader {
    fn new(fixture: &Fixture, range: KeyRange, from: Revision) -> Option<Reader> {
        match fixture.watch(range.clone(), from) {
            Ok(watch) => Some(Reader { watch, range, next: from.max(2) }),
            Err(error) => {
                assert_compacted(fixture, error, from.max(2));
                None
            }
        }
    }

    /// Reads up to `max_batches` batches. Returns `false` if the watch failed because of compaction.
    fn read(&mut self, fixture: &Fixture, max_batches: usize) -> bool {
        for _ in 0..max_batches {
            match self.watch.try_next() {
                Ok(Some(batch)) => self.check(fixture, batch.revision, &batch.events),
                Ok(None) => {
                    assert!(self.expected(fixture).is_none(), "no event is withheld");
                    assert_eq!(self.watch.progress(), fixture.published());
                    return true;
                }
                Err(error) => {
                    assert_compacted(fixture, error, self.watch.next);
                    assert!(self.next <= self.watch.next && self.expected_before(fixture, self.watch.next).is_none());
                    return false;
                }
            }
            assert!(self.watch.progress() >= 1 && self.watch.progress() <= fixture.published());
        }
        true
    }

    /// Asserts that the batch is the next revision that affects the range, with all of its events.
    fn check(&mut self, fixture: &Fixture, revision: Revision, events: &[Event]) {
        let (expected, all) = self.expected(fixture).expect("the watch delivers only changes that happened");
        assert_eq!(revision, expected);
        assert_eq!(events, all);
        self.next = revision + 1;
    }

    fn expected(&self, fixture: &Fixture) -> Option<(Revision, Vec<Event>)> {
        self.expected_before(fixture, fixture.published() + 1)
    }

    fn expected_before(&self, fixture: &Fixture, end: Revision) -> Option<(Revision, Vec<Event>)> {
        let touching = |(revision, events): (&Revision, &Vec<Event>)| {
            let events: Vec<Event> = events.iter().filter(|event| self.range.contains(&event.key)).cloned().collect();
            (!events.is_empty()).then_some((*revision, events))
        };
        let end = end.max(self.next);
        fixture.history.range(self.next..end).find_map(touching)
    }
}

fn assert_compacted(fixture: &Fixture, error: WatchError, wanted: Revision) {
    let resume_from = fixture.applied_state.image().state.compact_revision() + 1;
    assert_eq!(error, WatchError::Compacted { requested: wanted, resume_from });
    assert!(wanted < resume_from, "only compacted revisions are rejected");
}

#[derive(Clone, Debug)]
enum Action {
    Put(Vec<&'static str>),
    Delete(&'static str),
    Publish,
    Compact { back: u64 },
    Replace,
    StartWatch { reader: usize, back: u64, ahead: u64, prefix: &'static str },
    Read { reader: usize, max_batches: usize },
}

fn action() -> impl Strategy<Value = Action> {
    let key = || prop::sample::select(vec!["/a/1", "/a/2", "/b/1", "/b/2"]);
    let prefix = prop::sample::select(vec!["", "/a", "/b/2", "/none"]);
    prop_oneof![
        8 => prop::collection::vec(key(), 1..4).prop_map(Action::Put),
        2 => key().prop_map(Action::Delete),
        5 => Just(Action::Publish),
        1 => (0_u64..12).prop_map(|back| Action::Compact { back }),
        1 => Just(Action::Replace),
        2 => (0_usize..3, 0_u64..20, 0_u64..3, prefix)
            .prop_map(|(reader, back, ahead, prefix)| Action::StartWatch { reader, back, ahead, prefix }),
        6 => (0_usize..3, 1_usize..6).prop_map(|(reader, max_batches)| Action::Read { reader, max_batches }),
    ]
}

fn run_action(fixture: &mut Fixture, readers: &mut [Option<Reader>; 3], action: Action) {
    match action {
        Action::Put(keys) => fixture.put(&keys),
        Action::Delete(key) => {
            let op = Op::Delete { key: Bytes::from_static(key.as_bytes()) };
            fixture.apply(Body::Txn(Txn { success: vec![op], ..Txn::default() }));
        }
        Action::Publish => fixture.publish(),
        Action::Compact { back } => {
            let revision = fixture.state.revision().saturating_sub(back);
            fixture.apply(Body::Compact { revision });
        }
        Action::Replace => fixture.replace(),
        Action::StartWatch { reader, back, ahead, prefix } => {
            let from = (fixture.published() + ahead).saturating_sub(back).max(1);
            readers[reader] = Reader::new(fixture, KeyRange::prefix(prefix), from);
        }
        Action::Read { reader, max_batches } => {
            let is_active = readers[reader].as_mut().is_none_or(|reader| reader.read(fixture, max_batches));
            if !is_active {
                // After a compaction error, restart from the revision that the error reports.
                let from = fixture.applied_state.image().state.compact_revision() + 1;
                readers[reader] = Reader::new(fixture, KeyRange::all(), from);
                assert!(readers[reader].is_some(), "the revision to resume from is retained");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    /// A watch delivers whole transactions in order and exactly once, with no missing or spurious events. Covers any
    /// start revision, compaction, slow readers, a ring of two or three batches, and state replacement.
    #[test]
    fn watch_delivers_exactly_the_recorded_history(actions in prop::collection::vec(action(), 1..80)) {
        let mut fixture = Fixture::new(1_500);
        let mut readers = [None, None, None];
        for action in actions {
            run_action(&mut fixture, &mut readers, action);
        }
        fixture.publish();
        for reader in readers.iter_mut().flatten() {
            reader.read(&fixture, usize::MAX);
        }
    }
}

#[tokio::test]
async fn watch_waits_for_changes_and_reports_progress() {
    let mut fixture = Fixture::new(1 << 20);
    let mut watch = fixture.watch(KeyRange::prefix("/a"), 0).unwrap();
    let progress = watch.next().await.unwrap();
    assert_eq!((progress.revision, progress.events.len()), (1, 0), "an empty store has revision 1");
    fixture.put(&["/b/1"]);
    fixture.publish();
    let progress = watch.next().await.unwrap();
    assert_eq!((progress.revision, progress.events.len()), (2, 0), "changes outside the range advance progress too");
    let waiting = tokio::spawn(async move { watch.next().await.map(|batch| (batch, watch)) });
    tokio::task::yield_now().await;
    fixture.put(&["/a/1", "/a/2", "/b/1"]);
    fixture.publish();
    let (batch, _watch) = waiting.await.unwrap().unwrap();
    let batch = if batch.events.is_empty() {
        panic!("expected a wake-up by the change, not by the progress timer")
    } else {
        batch
    };
    assert_eq!(batch.revision, 3);
    assert_eq!(batch.events.iter().map(|event| &event.key[..]).collect::<Vec<_>>(), [b"/a/1", b"/a/2"]);
}

#[tokio::test]
async fn previous_values_are_included_only_on_request() {
    let mut fixture = Fixture::new(1 << 20);
    fixture.put(&["/a/1"]);
    fixture.put(&["/a/1"]);
    fixture.publish();
    let mut with_previous = fixture.watch(KeyRange::all(), 3).unwrap();
    assert_eq!(with_previous.next().await.unwrap().events[0].previous.as_ref().unwrap().mod_revision, 2);
    let mut without_previous =
        Watch::new(fixture.applied_state.clone(), KeyRange::all(), 3, WatchOptions::default()).unwrap();
    assert_eq!(without_previous.next().await.unwrap().events[0].previous, None);
}

#[tokio::test]
async fn watch_from_a_future_revision_waits_for_it() {
    let mut fixture = Fixture::new(1 << 20);
    let mut watch = fixture.watch(KeyRange::all(), 4).unwrap();
    for _ in 0..3 {
        fixture.put(&["/a/1"]);
        fixture.publish();
        assert!(watch.progress() <= fixture.published());
    }
    assert_eq!(watch.next().await.unwrap().revision, 4);
}

#[tokio::test]
async fn stopping_the_store_ends_its_watches() {
    let mut fixture = Fixture::new(1 << 20);
    let mut watch = fixture.watch(KeyRange::all(), 0).unwrap();
    fixture.put(&["/a/1"]);
    fixture.publish();
    fixture.applied_state.close();
    assert_eq!(watch.next().await.unwrap().revision, 2, "changes from before the stop are still delivered");
    assert_eq!(watch.next().await, Err(WatchError::Stopped));
}

/// A member without watchers buffers no changes, and a watch that starts late or resumes misses none.
#[test]
fn ring_is_filled_only_while_watchers_exist() {
    let mut fixture = Fixture::new(1 << 20);
    let buffered = |fixture: &Fixture| fixture.applied_state.feed().buffered_batches();
    let read =
        |watch: &mut Watch| std::iter::from_fn(|| watch.try_next().unwrap()).map(|batch| batch.revision).collect();
    let change = |fixture: &mut Fixture| {
        (0..3).for_each(|_| fixture.put(&["/k"]));
        fixture.publish();
    };
    change(&mut fixture);
    assert_eq!(buffered(&fixture), 0, "there are no watchers yet");
    let mut watch = fixture.watch(KeyRange::all(), 2).unwrap();
    change(&mut fixture);
    assert_eq!(buffered(&fixture), 3);
    let seen: Vec<Revision> = read(&mut watch);
    assert_eq!(seen, (2..=7).collect::<Vec<_>>());
    drop(watch);
    change(&mut fixture);
    assert_eq!(buffered(&fixture), 0, "the last watcher was dropped");
    let mut resumed = fixture.watch(KeyRange::all(), 8).unwrap();
    change(&mut fixture);
    let seen: Vec<Revision> = read(&mut resumed);
    assert_eq!(seen, (8..=13).collect::<Vec<_>>());
}
