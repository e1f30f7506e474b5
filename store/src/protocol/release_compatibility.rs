//! Tests wire compatibility with released versions: their peer messages must decode and re-encode identically. Each
//! release has a table in `integration-tests/released`.

use std::collections::BTreeMap;
use std::fs::{read_dir, read_to_string};
use std::path::Path;

use bytes::Bytes;
use openraft::raft::{SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;
use xebec_kv::wire::{self, WireError};
use xebec_proto::token::hex;

use super::codec;
use super::types::{SnapshotMeta, TypeConfig, Vote};

#[test]
fn peer_messages_are_compatible_with_released_versions() {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../integration-tests/released");
    let known_fields = known_field_numbers();
    let mut checked = 0;
    for release in read_dir(releases).unwrap() {
        let table = read_to_string(release.unwrap().path().join("peers.txt")).unwrap();
        for (kind, encoded) in table.lines().map(|line| line.split_once(' ').unwrap()) {
            let current = known_fields.get(kind).cloned().unwrap_or_else(|| reencode(kind, encoded));
            assert_eq!(current, encoded, "{kind}");
            checked += 1;
        }
    }
    assert!(checked > 0);
}

/// Decodes a message and re-encodes it with this version.
fn reencode(kind: &str, encoded: &str) -> String {
    let bytes = || -> Bytes {
        let digits = encoded.as_bytes().chunks(2).map(|pair| std::str::from_utf8(pair).unwrap());
        digits.map(|pair| u8::from_str_radix(pair, 16).unwrap()).collect()
    };
    match kind {
        "command" => {
            let (id, body) = wire::decode_body(&bytes()).unwrap();
            hex(&wire::encode_body(&id, body))
        }
        "outcome" => hex(&wire::encode_outcome(&wire::decode_outcome(&bytes()).unwrap())),
        "header" => hex(&wire::encode_header(&wire::decode_header(&bytes()).unwrap())),
        "record" => hex(&wire::encode_record(&wire::decode_record(&bytes()).unwrap())),
        "append" => hex(&codec::encode_append(&codec::decode_append(bytes()).unwrap()).unwrap()),
        "appended" => hex(&codec::encode_append_response(&codec::decode_append_response(bytes()).unwrap())),
        "vote" => reencode_json::<VoteRequest<TypeConfig>>(encoded),
        "voted" => reencode_json::<VoteResponse<TypeConfig>>(encoded),
        "transfer" => reencode_json::<TransferLeaderRequest<TypeConfig>>(encoded),
        "transferred" => reencode_json::<TransferLeaderResponse<TypeConfig>>(encoded),
        "snapshot" => reencode_json::<(Vote, SnapshotMeta)>(encoded),
        "installed" => reencode_json::<SnapshotResponse<TypeConfig>>(encoded),
        _ => panic!("{kind} is not a peer message type"),
    }
}

fn reencode_json<T: Serialize + DeserializeOwned>(encoded: &str) -> String {
    let message: T = codec::decode_json(encoded.as_bytes()).unwrap();
    String::from_utf8(codec::encode_json(&message).unwrap().to_vec()).unwrap()
}

/// Returns the field numbers of all commands, operations and operands. A member cannot apply what it does not know:
/// version 0.1.0 skips it and diverges, and later versions stop. So a number that a release lacks may only be proposed
/// once no member runs that release. When adding a number, document here how that is ensured.
fn known_field_numbers() -> BTreeMap<&'static str, String> {
    let txn = |part: u8, content: &[u8]| {
        let length = u8::try_from(content.len()).unwrap();
        [&[0x22, length + 2, part, length][..], content].concat()
    };
    BTreeMap::from([
        ("commands", decodable_fields(<[u8]>::to_vec)),
        ("operations", decodable_fields(|field| txn(0x12, field))),
        ("operands", decodable_fields(|field| txn(0x0a, field))),
    ])
}

/// Returns the field numbers that this version decodes at the position where `command` embeds them.
fn decodable_fields(command: impl Fn(&[u8]) -> Vec<u8>) -> String {
    let is_known = |field: &u8| {
        let number = field * 8;
        [vec![number, 0], vec![number + 1, 0, 0, 0, 0, 0, 0, 0, 0], vec![number + 2, 0]].iter().any(|field| {
            let decoded = wire::decode_body(&command(field).into());
            !matches!(decoded, Err(WireError::Malformed(_) | WireError::Missing("body" | "operation" | "operand")))
        })
    };
    (1_u8..16).filter(is_known).map(|field| field.to_string()).collect::<Vec<_>>().join(" ")
}
