//! Protobuf bodies, with and without their envelope: accepted input matches the schema of its kind and survives a JSON
//! round trip. Stored objects that decode at all can be encoded as protobuf, or are refused without a panic.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use xebec_kinds::{kinds, protobuf};
use xebec_model::Object;

fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut out = vec![(number << 3) | 2];
    let mut length = bytes.len();
    while length >= 0x80 {
        out.push((length as u8) | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
    out.extend_from_slice(bytes);
    out
}

fuzz_target!(|bytes: &[u8]| {
    drop(protobuf::decode(bytes));
    if let Ok(stored) = Object::from_stored(bytes.to_vec().into()) {
        drop(protobuf::Message::of(&stored, 1).map(|message| message.to_body()));
    }
    let Some((choice, raw)) = bytes.split_first() else { return };
    let kind = kinds()[usize::from(*choice) % kinds().len()];
    let types = [field(1, kind.api_version().as_bytes()), field(2, kind.kind.as_bytes())].concat();
    let body = [b"k8s\0".to_vec(), field(1, &types), field(2, raw)].concat();
    let Ok(mut object) = protobuf::decode(&body) else { return };
    assert_eq!(kind.check_schema(&object), Ok(vec![]), "{object}");
    kind.canonicalize(&mut object);
    let mut second_pass = object.clone();
    kind.canonicalize(&mut second_pass);
    assert_eq!(second_pass, object);
    let text = object.to_string();
    assert_eq!(xebec_model::encoding::decode::json(text.as_bytes()).as_ref(), Ok(&object), "{text}");
    let Ok(stored) = Object::from_value(object) else { return };
    let response = protobuf::Message::of(&stored, 1).expect("a decoded object can be encoded").to_body();
    assert!(response.starts_with(b"k8s\0"));
});
