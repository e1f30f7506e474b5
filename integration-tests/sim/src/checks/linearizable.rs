//! Each key behaves as if its requests ran one at a time, each at some instant between its invocation and its response.
//!
//! This is Wing and Gong's search with Lowe's memoization. A request without a response may have taken effect at any
//! later time, or never. To keep the search tractable, such a put is bounded by the observations of its value: if no
//! request saw the value, the put is dropped; otherwise it took effect before the first observer's response. This loses
//! nothing, because values are unique and every write returns the value that it replaced.

use std::collections::{BTreeMap, HashSet};

use super::reference::Reference;
use crate::clients::KEYS;
use crate::record::{Call, Key, Record, Request, Response, Value};

/// Number of search states per key after which the search gives up and reports that.
const MAX_SEARCH_STATES: usize = 2_000_000;

type State = Option<Value>;

/// One request, restricted to a single key.
#[derive(Clone, Copy, Debug)]
struct KeyOperation {
    started: u64,
    /// `u64::MAX` if the request may never have taken effect.
    ended: u64,
    action: Action,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    /// A put or delete. `was` is the replaced state from the response, if there was a response.
    Write {
        to: State,
        previous: Option<State>,
    },
    /// A compare-and-swap.
    Swap {
        expected: Value,
        to: Value,
        succeeded: Option<bool>,
        found: State,
    },
    Read(State),
}

pub(super) fn check(record: &Record, _reference: &Reference) -> Vec<String> {
    let problem = |key: Key| {
        let operations = operations_on(record, key);
        match search(&operations) {
            Some(true) => None,
            Some(false) => Some(format!("key {key}: no order explains the responses to {} requests", operations.len())),
            None => Some(format!("key {key}: undecided after {MAX_SEARCH_STATES} search states")),
        }
    };
    (0..KEYS as Key).filter_map(problem).collect()
}

fn operations_on(record: &Record, key: Key) -> Vec<KeyOperation> {
    let operations: Vec<KeyOperation> = record.calls.iter().filter_map(|call| operation_of(call, key)).collect();
    let mut seen = BTreeMap::<Value, u64>::new();
    for (value, ended) in operations.iter().flat_map(observed_value) {
        let first = seen.entry(value).or_insert(ended);
        *first = ended.min(*first);
    }
    operations.into_iter().filter_map(|step| bound_unanswered_put(step, &seen)).collect()
}

fn operation_of(call: &Call, key: Key) -> Option<KeyOperation> {
    let action = match (&call.request, &call.response) {
        (_, Response::Rejected(_)) | (Request::LocalGet { .. }, _) | (Request::Get { .. }, Response::Unknown) => {
            return None;
        }
        (Request::Put { keys, value }, response) => {
            let index = keys.iter().position(|other| *other == key)?;
            Action::Write { to: Some(*value), previous: previous_state(response, index) }
        }
        (Request::Delete { key: target }, response) if *target == key => {
            Action::Write { to: None, previous: previous_state(response, 0) }
        }
        (Request::Swap { key: target, expected, value }, response) if *target == key => {
            let (succeeded, found) = match response {
                Response::Done { .. } => (Some(true), None),
                Response::CompareFailed { found, .. } => (Some(false), *found),
                _ => (None, None),
            };
            Action::Swap { expected: *expected, to: *value, succeeded, found }
        }
        (Request::Get { key: target }, Response::Read { value, .. }) if *target == key => Action::Read(*value),
        _ => return None,
    };
    Some(KeyOperation { started: call.started, ended: call.ended, action })
}

fn previous_state(response: &Response, index: usize) -> Option<State> {
    match response {
        Response::Done { before: previous, .. } => previous.get(index).copied(),
        _ => None,
    }
}

/// Returns the value that a completed request observed, and the time of its response.
fn observed_value(step: &KeyOperation) -> Option<(Value, u64)> {
    let value = match step.action {
        Action::Write { previous, .. } => previous.flatten(),
        Action::Swap { expected, succeeded: Some(true), .. } => Some(expected),
        Action::Swap { found, .. } => found,
        Action::Read(value) => value,
    };
    (step.ended != u64::MAX).then_some((value?, step.ended))
}

/// Bounds the end of a put that has no response, or drops it if its value was never observed.
fn bound_unanswered_put(step: KeyOperation, seen: &BTreeMap<Value, u64>) -> Option<KeyOperation> {
    let unanswered = step.ended == u64::MAX;
    match step.action {
        Action::Write { to: Some(value), .. } | Action::Swap { to: value, .. } if unanswered => {
            seen.get(&value).map(|ended| KeyOperation { ended: *ended, ..step })
        }
        _ => Some(step),
    }
}

/// Returns the state after `action`, or `None` if its response is impossible in `state`.
fn apply_action(state: State, action: Action) -> Option<State> {
    match action {
        Action::Write { to, previous } => previous.is_none_or(|previous| previous == state).then_some(to),
        Action::Swap { expected, to, succeeded: Some(true), .. } => (state == Some(expected)).then_some(Some(to)),
        Action::Swap { expected, succeeded: Some(false), found, .. } => {
            (state == found && state != Some(expected)).then_some(state)
        }
        // The swap was retained only because its value was observed, so the comparison succeeded.
        Action::Swap { expected, to, succeeded: None, .. } => (state == Some(expected)).then_some(Some(to)),
        Action::Read(value) => (value == state).then_some(state),
    }
}

/// A bit set of the operations that have been linearized.
#[derive(Clone, PartialEq, Eq, Hash)]
struct LinearizedSet(Vec<u64>);

impl LinearizedSet {
    fn has(&self, index: usize) -> bool {
        self.0[index / 64] >> (index % 64) & 1 == 1
    }

    fn with(&self, index: usize) -> LinearizedSet {
        let mut done = self.clone();
        done.0[index / 64] |= 1 << (index % 64);
        done
    }

    /// Returns the index of the first operation that is not linearized yet.
    fn first_pending(&self) -> usize {
        self.0
            .iter()
            .enumerate()
            .find(|(_, word)| **word != u64::MAX)
            .map_or(0, |(index, word)| index * 64 + word.trailing_ones() as usize)
    }
}

/// Whether some order explains all operations, which must be sorted by invocation time. Returns `None` if the search
/// limit is exceeded.
fn search(operations: &[KeyOperation]) -> Option<bool> {
    let empty = LinearizedSet(vec![0; operations.len() / 64 + 1]);
    let mut tried = HashSet::new();
    let mut stack: Vec<(LinearizedSet, State)> = vec![(empty, None)];
    while let Some((done, state)) = stack.pop() {
        let next = candidates(operations, &done);
        if next.iter().all(|index| operations[*index].ended == u64::MAX) {
            return Some(true);
        }
        for index in next.into_iter().rev() {
            let Some(state) = apply_action(state, operations[index].action) else { continue };
            let done = done.with(index);
            if tried.insert((done.clone(), state)) {
                stack.push((done, state));
            }
        }
        if tried.len() > MAX_SEARCH_STATES {
            return None;
        }
    }
    Some(false)
}

/// Returns the operations that may come next: those invoked before any remaining operation returned.
fn candidates(operations: &[KeyOperation], done: &LinearizedSet) -> Vec<usize> {
    let mut next: Vec<usize> = Vec::new();
    let mut first_response = u64::MAX;
    for (index, step) in operations.iter().enumerate().skip(done.first_pending()) {
        if step.started > first_response {
            break;
        }
        if !done.has(index) {
            first_response = first_response.min(step.ended);
            next.push(index);
        }
    }
    next.retain(|index| operations[*index].started < first_response);
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(started: u64, ended: u64, action: Action) -> KeyOperation {
        KeyOperation { started, ended, action }
    }

    fn put(value: Value, previous: State) -> Action {
        Action::Write { to: Some(value), previous: Some(previous) }
    }

    #[test]
    fn concurrent_requests_may_linearize_in_any_order() {
        let operations = [step(1, 6, put(1, None)), step(2, 5, put(2, Some(1))), step(3, 4, Action::Read(Some(1)))];
        assert_eq!(search(&operations), Some(true));
    }

    #[test]
    fn stale_read_is_detected() {
        let operations = [step(1, 2, put(1, None)), step(3, 4, put(2, Some(1))), step(5, 6, Action::Read(Some(1)))];
        assert_eq!(search(&operations), Some(false));
    }

    #[test]
    fn lost_write_is_detected() {
        let operations = [step(1, 2, put(1, None)), step(3, 4, put(2, None))];
        assert_eq!(search(&operations), Some(false));
    }

    #[test]
    fn delete_without_response_may_apply_late_or_never() {
        let removal = step(3, u64::MAX, Action::Write { to: None, previous: None });
        let seen = [step(1, 2, put(1, None)), removal, step(7, 8, Action::Read(None))];
        assert_eq!(search(&seen), Some(true));
        let unseen = [step(1, 2, put(1, None)), removal, step(7, 8, Action::Read(Some(1)))];
        assert_eq!(search(&unseen), Some(true));
        let undone =
            [step(1, 2, put(1, None)), removal, step(7, 8, Action::Read(None)), step(9, 10, Action::Read(Some(1)))];
        assert_eq!(search(&undone), Some(false), "a delete cannot be undone");
    }
}
