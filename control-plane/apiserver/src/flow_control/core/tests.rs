//! Tests of the fair queuing decisions, which need no clock.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::{Arrival, Dispatch, FairnessCore, Grant};
use crate::flow_control::config::Config;

fn level(name: &str, shares: u32, lendable: u32, response: &Value) -> Value {
    json!({"metadata": {"name": name}, "spec": {"type": "Limited", "limited": {
        "nominalConcurrencyShares": shares, "lendablePercent": lendable, "limitResponse": response,
    }}})
}

fn queuing(queues: u32, hand: u32, length: u32) -> Value {
    json!({"type": "Queue", "queuing": {"queues": queues, "handSize": hand, "queueLengthLimit": length}})
}

/// Creates levels `a` and `b` with equal shares. `catch-all` also exists, with a negligible share.
fn core(total: u32, lendable: u32, queues: u32, length: u32) -> FairnessCore {
    let queuing = queuing(queues, 1, length);
    let levels = [level("a", 1_000, lendable, &queuing), level("b", 1_000, lendable, &queuing)];
    FairnessCore::new(total, &Config::new(&[], &levels))
}

fn run(core: &mut FairnessCore, level: &str, flow: u64) -> Option<Grant> {
    match core.arrive(level, flow, 1) {
        Arrival::Runs(grant) => Some(grant),
        _ => None,
    }
}

fn levels(dispatched: &[Dispatch]) -> Vec<&str> {
    dispatched.iter().map(|(_, grant)| grant.level.as_str()).collect()
}

#[test]
fn flooded_level_cannot_take_seats_of_another_level() {
    let mut core = core(20, 0, 1, 100);
    let running = (0..100).filter_map(|flow| run(&mut core, "a", flow)).count();
    assert!((9..=10).contains(&running), "{running}");
    assert!(run(&mut core, "b", 1).is_some());
}

#[test]
fn lendable_seats_are_borrowed() {
    let mut core = core(20, 50, 1, 100);
    let running = (0..100).filter_map(|flow| run(&mut core, "a", flow)).count();
    assert!((14..=15).contains(&running), "{running}");
    let running_in_b = (0..100).filter_map(|flow| run(&mut core, "b", flow)).count();
    assert!(running_in_b >= 4, "{running_in_b}");
}

#[test]
fn flooding_flow_does_not_delay_other_flows() {
    let mut core = core(12, 50, 64, 100);
    let flood = 3;
    let grants: Vec<Grant> = (0..50).filter_map(|_| run(&mut core, "a", flood)).collect();
    assert_eq!(grants.len(), 6, "a flow gets at most half of the level's maximum");
    assert!(run(&mut core, "a", 4).is_none(), "a new request queues while others are waiting");
    let dispatched = core.dispatch();
    let flows: Vec<u64> = dispatched.iter().map(|(_, grant)| grant.flow).collect();
    assert_eq!(flows, [4], "the new flow is next, because the flooding flow is at its limit");
    let next = core.finish(&grants[0], 10);
    assert_eq!(next[0].1.flow, flood);
}

#[test]
fn full_queue_and_non_queuing_level_reject_requests() {
    let mut core = core(2, 0, 1, 2);
    assert!(run(&mut core, "a", 1).is_some());
    assert!(matches!(core.arrive("a", 1, 1), Arrival::Waits(_)));
    assert!(matches!(core.arrive("a", 1, 1), Arrival::Waits(_)));
    assert_eq!(core.arrive("a", 1, 1), Arrival::Rejected("queue-full"));
    let mut rejecting = FairnessCore::new(1, &Config::new(&[], &[level("r", 1, 0, &json!({"type": "Reject"}))]));
    assert!(run(&mut rejecting, "r", 1).is_some());
    assert_eq!(rejecting.arrive("r", 2, 1), Arrival::Rejected("concurrency-limit"));
}

#[test]
fn cancelled_request_unblocks_requests_behind_it() {
    let mut core = core(5, 0, 1, 10);
    let held = run(&mut core, "a", 1).unwrap();
    let Arrival::Waits(wide) = core.arrive("a", 2, 4) else { panic!("the request needs both of the level's seats") };
    let Arrival::Waits(narrow) = core.arrive("a", 3, 1) else { panic!("the request queues behind the wide request") };
    let dispatched = core.cancel(wide);
    assert_eq!(dispatched.iter().map(|(ticket, _)| *ticket).collect::<Vec<_>>(), [narrow]);
    core.finish(&held, 1);
}

#[test]
fn exempt_requests_do_not_wait_for_other_levels() {
    let mut core = core(4, 0, 1, 10);
    (0..100).for_each(|flow| drop(run(&mut core, "a", flow)));
    assert!(run(&mut core, "exempt", 1).is_some());
}

#[test]
fn excess_exempt_requests_queue_instead_of_being_rejected() {
    let mut core = core(4, 0, 1, 10);
    let running: Vec<Grant> = (0..4).filter_map(|_| run(&mut core, "exempt", 1)).collect();
    assert_eq!(running.len(), 4);
    let Arrival::Waits(next) = core.arrive("exempt", 1, 1) else { panic!("all seats are taken") };
    assert!(core.dispatch().is_empty());
    let other_grant = run(&mut core, "a", 1).expect("other levels have their own seats");
    assert!(core.finish(&other_grant, 1).is_empty());
    let dispatched = core.finish(&running[0], 1);
    assert_eq!(dispatched.iter().map(|(ticket, _)| *ticket).collect::<Vec<_>>(), [next]);
}

#[test]
fn deleted_level_drains_before_removal() {
    let mut core = core(2, 0, 1, 10);
    let grant = run(&mut core, "a", 1).unwrap();
    assert!(matches!(core.arrive("a", 2, 1), Arrival::Waits(_)));
    core.configure(&Config::new(&[], &[level("b", 1, 0, &queuing(1, 1, 10))]));
    let dispatched = core.finish(&grant, 1);
    assert_eq!(levels(&dispatched), ["a"]);
    assert!(core.finish(&dispatched[0].1, 1).is_empty());
    core.configure(&Config::new(&[], &[]));
    assert_eq!(core.arrive("a", 1, 1), Arrival::Rejected("no-level"));
}

proptest! {
    /// For any sequence of arrivals and completions, the seats in use never exceed the total, no request waits while
    /// there is room, and nothing remains at the end.
    #[test]
    fn seat_accounting_is_consistent(
        steps in proptest::collection::vec((0..3_u8, 0..5_u64, 1..4_u32, any::<bool>()), 1..200),
    ) {
        let mut core = core(10, 50, 4, 20);
        let mut running: Vec<Grant> = Vec::new();
        for (action, flow, seats, first) in steps {
            match action {
                0 | 1 => match core.arrive(if first { "a" } else { "b" }, flow, seats) {
                    Arrival::Runs(grant) => running.push(grant),
                    Arrival::Waits(_) => running.extend(core.dispatch().into_iter().map(|(_, grant)| grant)),
                    Arrival::Rejected(reason) => prop_assert_eq!(reason, "queue-full"),
                },
                _ if running.is_empty() => {}
                _ => {
                    let grant = running.remove(if first { 0 } else { running.len() - 1 });
                    running.extend(core.finish(&grant, 10).into_iter().map(|(_, grant)| grant));
                }
            }
            prop_assert!(running.iter().map(|grant| grant.seats).sum::<u32>() <= 10);
        }
        while let Some(grant) = running.pop() {
            running.extend(core.finish(&grant, 10).into_iter().map(|(_, grant)| grant));
        }
        prop_assert!(core.loads().all(|(_, [_, in_use], waiting)| in_use == 0 && waiting == 0));
    }
}
