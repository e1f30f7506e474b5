//! Data that the store reads from disk and from peers: commands and versions, the WAL, snapshots, checkpoints and Raft
//! messages.
#![cfg_attr(not(test), no_main)]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use xebec_kv::wire;
use xebec_store::fuzzing;

fn commands(bytes: &Bytes) {
    drop(wire::decode_body(bytes));
    drop(wire::decode_outcome(bytes));
    drop(wire::decode_header(bytes));
    drop(wire::decode_record(bytes));
}

fuzz_target!(|bytes: &[u8]| {
    let Some((choice, rest)) = bytes.split_first() else { return };
    let rest = Bytes::copy_from_slice(rest);
    match choice % 6 {
        0 => commands(&rest),
        1 => fuzzing::raft_message(&rest),
        2 => fuzzing::wal_segment(&rest),
        3 => fuzzing::snapshot(&rest),
        4 => fuzzing::checkpoint_meta(rest),
        _ => fuzzing::checkpoint_block(&rest),
    }
});
