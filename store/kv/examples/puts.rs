//! Benchmarks puts in the state machine: single 256-byte puts over 10,000 keys, applied in batches of 32, each batch to
//! a clone of the previous state, as a member does.
//!
//! On a busy machine, instruction counts are more reliable than time. Run
//! `cargo build --profile dist -p xebec-kv --example puts`, then `valgrind --tool=callgrind --toggle-collect='puts::apply'
//! target/dist/examples/puts 20000`, and again with 40000. The difference is the cost of 20,000 puts.

#![allow(clippy::print_stdout, reason = "a command-line benchmark prints its result")]

use bytes::Bytes;
use xebec_kv::{Body, Command, Op, RequestId, State, Txn, wire};

const KEYS: u64 = 10_000;
const BATCH: usize = 32;
/// The number of requests whose responses may still be requested again.
const IN_FLIGHT: u64 = 256;

/// Returns the n-th put, encoded as in the log. The first puts create all keys; later ones overwrite them in
/// pseudo-random order.
fn put(n: u64) -> Bytes {
    let key = if n < KEYS { n } else { n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32 } % KEYS;
    let key = format!("/registry/configmaps/default/{key:08}").into();
    let op = Op::Put { key, value: vec![b'v'; 256].into(), lease: 0 };
    let request_id = RequestId { session: 1, sequence: n, settled_below: n.saturating_sub(IN_FLIGHT) };
    wire::encode_body(&request_id, Body::Txn(Txn { success: vec![op], ..Txn::default() }))
}

#[inline(never)]
fn apply(published: &State, commands: &[Bytes]) -> State {
    let mut state = published.clone();
    for command in commands {
        let (request_id, body) = wire::decode_body(command).expect("the command was encoded by this benchmark");
        state.apply(&Command { request_id, time_ms: 1, body });
    }
    state
}

fn main() {
    let count: u64 = std::env::args().nth(1).and_then(|count| count.parse().ok()).unwrap_or(200_000);
    let commands: Vec<Bytes> = (0..KEYS + count).map(put).collect();
    let state = commands.chunks(BATCH).fold(State::default(), |state, batch| apply(&state, batch));
    println!("revision {}, hash {:016x}", state.revision(), state.hash());
}
