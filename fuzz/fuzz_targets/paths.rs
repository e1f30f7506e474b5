//! Request paths: authorization and lookup must agree on the target, so no segment may be ambiguous.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    xebec_apiserver::fuzzing::request_path(text);
});
