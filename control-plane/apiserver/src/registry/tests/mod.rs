//! Scenario tests of the registry's verbs on an in-memory store, without Raft or a disk.

mod contention;
mod deletion;
mod errors;
mod node_ports;
mod nodes;
mod reads;
mod reviews;
mod service_addresses;
mod writes;

use std::time::Duration;

use serde_json::{Value, json};

use super::*;

fn service_body(ports: Value) -> Value {
    json!({"spec": {"selector": {"app": "shop"}, "ports": ports}})
}

fn expect_error(result: Result<Stored, Status>) -> Status {
    result.map(|stored| panic!("{stored:?} should have been rejected")).unwrap_err()
}
