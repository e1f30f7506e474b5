//! The options of a request: query string, `Accept` header, continue token, and DeleteOptions in the body.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use xebec_apiserver::fuzzing;
use xebec_apiserver::request::DeleteOptions;

fuzz_target!(|text: &str| {
    fuzzing::query(text);
    fuzzing::accept_header(text);
    fuzzing::continue_token(text);
    if let Ok(body) = xebec_model::encoding::decode::json(text.as_bytes()) {
        drop(DeleteOptions::from_json(&body));
    }
});
