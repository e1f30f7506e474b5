//! Short text formats: quantities, cron schedules, image names, join tokens and master addresses. Accepted input
//! survives formatting and parsing again.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use xebec_model::Quantity;
use xebec_model::workloads::cron;
use xebec_node_plan::images;
use xebec_node_plan::network::dns::Corefile;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::token::JoinToken;

fuzz_target!(|text: &str| {
    if let Ok(quantity) = text.parse::<Quantity>() {
        let reparsed: Quantity = quantity.to_string().parse().expect("a formatted quantity parses");
        assert_eq!(quantity, reparsed, "{text:?}");
    }
    drop(cron::check(text));
    drop(Corefile::parse([("Corefile", text), ("x.override", text)]));
    let full = images::normalize(text);
    assert_eq!(images::normalize(&full), full, "{text:?}");
    if let Ok(token) = text.parse::<JoinToken>() {
        assert_eq!(token.reveal().parse(), Ok(token), "{text:?}");
    }
    if let Ok(endpoint) = text.parse::<Endpoint>() {
        assert_eq!(endpoint.to_string().parse().ok(), Some(endpoint), "{text:?}");
    }
});
