//! Validation of an EndpointSlice: all addresses must match its address type.

use std::net::IpAddr;

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::{list, text};

use crate::checks::{Unique, named};

/// Validates a slice, in addition to the per-field rules in the kind table.
pub fn validate(slice: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let kind = text(slice, "/addressType").unwrap_or_default();
    for (index, endpoint) in list(slice, "/endpoints").iter().enumerate() {
        let path = FieldPath::new("endpoints").index(index).child("addresses");
        for (index, text) in list(endpoint, "/addresses").iter().filter_map(Value::as_str).enumerate() {
            address(kind, text, &path.index(index), &mut errors);
        }
    }
    let mut ports = Unique::default();
    for (index, port) in list(slice, "/ports").iter().enumerate() {
        let path = FieldPath::new("ports").index(index).child("name");
        ports.add(&mut errors, &path, text(port, "/name").unwrap_or_default());
    }
    errors
}

fn address(kind: &str, text: &str, path: &FieldPath, errors: &mut FieldErrors) {
    let parsed = text.parse::<IpAddr>();
    let (is_valid, detail) = match kind {
        "IPv4" => (parsed.is_ok_and(|ip| ip.is_ipv4()), "must be a valid IPv4 address"),
        "IPv6" => (parsed.is_ok_and(|ip| ip.is_ipv6()), "must be a valid IPv6 address"),
        "FQDN" => return named(errors, path, text, names::dns_subdomain),
        _ => return,
    };
    match is_valid {
        true => named(errors, path, text, names::endpoint_address),
        false => errors.push(FieldError::invalid(path, text, detail)),
    }
}
