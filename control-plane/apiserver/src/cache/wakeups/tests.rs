//! Tests that readers are woken for every relevant change, and rarely otherwise.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::StreamExt;
use futures::stream::BoxStream;
use proptest::prelude::*;
use serde_json::json;
use xebec_kinds::{FieldSelector, Kind};
use xebec_kv::{Body, Command, Event, Op, State, Txn};
use xebec_model::{LabelSelector, Object};
use xebec_store::ApplyObserver;

use crate::cache::{Cache, CacheEvent, Expired, Limits, Selection, Subscription, keys};
use crate::testing::kind;

#[derive(Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// A pod watcher that only runs when it is woken, like a task.
struct Watcher {
    namespace: Option<String>,
    fields: FieldSelector,
    events: BoxStream<'static, Result<Arc<CacheEvent>, Expired>>,
    flag: Arc<WakeFlag>,
    seen: Vec<String>,
}

impl Watcher {
    fn new(cache: &Arc<Cache>, namespace: Option<&str>, fields: &str) -> Watcher {
        let (labels, fields) = (LabelSelector::everything(), FieldSelector::parse(fields).unwrap());
        let selection = Selection::new(kind("pods"), namespace, &labels, &fields);
        let subscription = cache.follow_selected(&selection, Some(cache.revision())).unwrap();
        let next = |mut subscription: Subscription| async move { Some((subscription.next().await, subscription)) };
        let events = futures::stream::unfold(subscription, next).boxed();
        let mut watcher =
            Watcher { namespace: namespace.map(str::to_owned), fields, events, flag: Arc::default(), seen: Vec::new() };
        watcher.read();
        watcher
    }

    fn wants(&self, event: &CacheEvent) -> bool {
        let everything = LabelSelector::everything();
        let prefix = Selection::new(event.kind, self.namespace.as_deref(), &everything, &self.fields).prefix();
        let mut sides = event.previous.iter().chain(&event.current);
        event.key.starts_with(&prefix) && sides.any(|entry| entry.matches(event.kind, &everything, &self.fields))
    }

    /// Reads if the watcher was woken, and returns whether it was.
    fn run_if_woken(&mut self) -> bool {
        let is_woken = self.flag.0.swap(false, Ordering::SeqCst);
        if is_woken {
            self.read();
        }
        is_woken
    }

    fn read(&mut self) {
        let waker: Waker = self.flag.clone().into();
        while let Poll::Ready(Some(event)) = self.events.poll_next_unpin(&mut Context::from_waker(&waker)) {
            let event = event.expect("a reader that is woken in time does not expire");
            if self.wants(&event) {
                self.seen.push(format!("{event:?}"));
            }
        }
    }
}

/// A change to a pod: its namespace, name and node. `None` as the node deletes it.
type PodChange = (u8, u8, Option<u8>);

fn apply(state: &mut State, (namespace, name, node): PodChange) -> Vec<Event> {
    let (namespace, name) = (format!("s{namespace}"), format!("p{name}"));
    let key = keys::object(kind("pods"), Some(&namespace), &name);
    let op = match node {
        Some(node) => {
            let metadata = json!({"name": name, "namespace": namespace, "uid": name});
            let spec = json!({"nodeName": if node == 0 { String::new() } else { format!("n{node}") }});
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
            Op::Put { key, value: Object::from_value(pod).unwrap().bytes().clone(), lease: 0 }
        }
        None => Op::Delete { key },
    };
    let body = Body::Txn(Txn { success: vec![op], ..Default::default() });
    state.apply(&Command { request_id: Default::default(), time_ms: 0, body }).events
}

/// Reads changes directly from the ring buffer, starting at sequence number `number`.
fn changes(cache: &Cache, pods: &Kind, number: &mut u64) -> Vec<Arc<CacheEvent>> {
    let kind_cache = cache.kind_cache(pods).unwrap();
    let history = kind_cache.history();
    let mut all = Vec::new();
    while let Some(event) = history.read(*number).unwrap() {
        *number += 1;
        all.push(event);
    }
    all
}

/// The ring capacity, and the maximum batch size.
const RING_SIZE: usize = 3;

fn batches() -> impl Strategy<Value = Vec<Vec<PodChange>>> {
    let step = (0..2u8, 0..3u8, prop::option::weighted(0.8, 0..4u8));
    prop::collection::vec(prop::collection::vec(step, 1..=RING_SIZE), 1..30)
}

proptest! {
    #[test]
    fn targeted_wakeups_deliver_every_relevant_change(batches in batches()) {
        let cache = Cache::new(Limits { events: RING_SIZE, bytes: 1 << 20 });
        let mut state = State::default();
        cache.restored(&state);
        let mut number = cache.kind_cache(kind("pods")).unwrap().history().next_number();
        let selectors = ["", "spec.nodeName=n1", "spec.nodeName=", "metadata.name=p1", "spec.nodeName=n2,metadata.name=p2"];
        let mut watchers = Vec::new();
        for namespace in [None, Some("s0"), Some("s1")] {
            watchers.extend(selectors.map(|fields| Watcher::new(&cache, namespace, fields)));
        }
        let mut expected = vec![Vec::new(); watchers.len()];
        for batch in batches {
            let events: Vec<Event> = batch.into_iter().flat_map(|step| apply(&mut state, step)).collect();
            cache.applied(&state, &events);
            let changes = changes(&cache, kind("pods"), &mut number);
            for (watcher, expected) in watchers.iter_mut().zip(&mut expected) {
                watcher.run_if_woken();
                expected.extend(changes.iter().filter(|event| watcher.wants(event)).map(|event| format!("{event:?}")));
                prop_assert_eq!(&watcher.seen, &*expected);
            }
        }
    }
}

#[test]
fn pod_change_wakes_only_its_node_and_namespace_watchers() {
    let cache = Cache::new(Limits::default());
    let mut state = State::default();
    cache.restored(&state);
    let mut watchers: Vec<Watcher> = Vec::new();
    for i in 1..100 {
        watchers.push(Watcher::new(&cache, None, &format!("spec.nodeName=n{i}")));
        watchers.push(Watcher::new(&cache, Some(&format!("s{i}")), ""));
    }
    let mut woken = |step| {
        let events = apply(&mut state, step);
        cache.applied(&state, &events);
        watchers.iter_mut().map(|watcher| usize::from(watcher.run_if_woken())).sum::<usize>()
    };
    assert_eq!(
        [woken((7, 1, Some(5))), woken((7, 1, Some(6))), woken((7, 1, None)), woken((0, 1, Some(0)))],
        [2, 3, 2, 0]
    );
}
