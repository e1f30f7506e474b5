//! Credentials (tokens, certificates and certificate requests) and encrypted Secrets.
#![cfg_attr(not(test), no_main)]

mod authn;
mod pki;

use libfuzzer_sys::fuzz_target;
use xebec_apiserver::encryption::{Key, key_id_of};
use xebec_apiserver::fuzzing;

/// A stored Secret, and the text form of a key.
fn secret(bytes: &[u8]) {
    fuzzing::encrypted_secret(bytes);
    if let Some(id) = key_id_of(bytes) {
        assert_eq!(id.to_string().parse(), Ok(id));
    }
    drop(String::from_utf8_lossy(bytes).parse::<Key>());
}

fuzz_target!(|bytes: &[u8]| {
    let Some((choice, rest)) = bytes.split_first() else { return };
    match choice % 7 {
        0 => authn::token(&String::from_utf8_lossy(rest)),
        1 => authn::claims(rest),
        2 => authn::certificate(rest),
        3 => pki::corrupted_request(rest),
        4 => secret(rest),
        5 => fuzzing::sign_in(&String::from_utf8_lossy(rest)),
        _ => pki::request(rest),
    }
});
