//! Validation of NetworkPolicies and ServiceCIDRs.

use ipnetwork::IpNetwork;
use k8s_openapi::api::networking::v1::{IPBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::networking::service_cidr::ranges;
use xebec_model::value::list;

use crate::checks::{named, one_of, port};
use crate::validation::pod::{ports, scheduling};

/// Validates a NetworkPolicy, in addition to the per-field rules in the kind table.
pub fn policy(policy: &NetworkPolicy, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &policy.spec else { return };
    for (index, rule) in spec.ingress.iter().flatten().enumerate() {
        let path = path.child("ingress").index(index);
        all_ports(rule.ports.as_deref().unwrap_or_default(), &path.child("ports"), errors);
        peers(rule.from.as_deref().unwrap_or_default(), &path.child("from"), errors);
    }
    for (index, rule) in spec.egress.iter().flatten().enumerate() {
        let path = path.child("egress").index(index);
        all_ports(rule.ports.as_deref().unwrap_or_default(), &path.child("ports"), errors);
        peers(rule.to.as_deref().unwrap_or_default(), &path.child("to"), errors);
    }
}

fn all_ports(list: &[NetworkPolicyPort], path: &FieldPath, errors: &mut FieldErrors) {
    for (index, policy_port) in list.iter().enumerate() {
        let path = path.index(index);
        one_of(errors, &path.child("protocol"), policy_port.protocol.as_deref(), &ports::PROTOCOLS);
        match (&policy_port.port, policy_port.end_port) {
            (Some(IntOrString::Int(number)), end) => {
                port(errors, &path.child("port"), *number);
                if let Some(end) = end {
                    end_port(*number, end, &path.child("endPort"), errors);
                }
            }
            (Some(IntOrString::String(name)), end) => {
                named(errors, &path.child("port"), name, names::port_name);
                errors.require(end.is_none(), || {
                    FieldError::invalid(&path.child("endPort"), end, "may not be specified when `port` is non-numeric")
                });
            }
            (None, Some(end)) => {
                let detail = "may not be specified when `port` is not specified";
                errors.push(FieldError::invalid(&path.child("endPort"), end, detail));
            }
            (None, None) => {}
        }
    }
}

fn end_port(first: i32, end: i32, path: &FieldPath, errors: &mut FieldErrors) {
    port(errors, path, end);
    errors.require(end >= first, || FieldError::invalid(path, end, "must be greater than or equal to `port`"));
}

fn peers(list: &[NetworkPolicyPeer], path: &FieldPath, errors: &mut FieldErrors) {
    for (index, peer) in list.iter().enumerate() {
        let path = path.index(index);
        let selectors = [("podSelector", &peer.pod_selector), ("namespaceSelector", &peer.namespace_selector)];
        let selects = selectors.iter().any(|(_, selector)| selector.is_some());
        for (field, selector) in selectors {
            selector.iter().for_each(|selector| scheduling::label_selector(selector, &path.child(field), errors));
        }
        match &peer.ip_block {
            Some(_) if selects => {
                let detail = "may not specify both ipBlock and another peer";
                errors.push(FieldError::forbidden(&path, detail));
            }
            Some(block) => ip_block(block, &path.child("ipBlock"), errors),
            None if !selects => errors.push(FieldError::required(&path, "must specify a peer")),
            None => {}
        }
    }
}

fn ip_block(block: &IPBlock, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(outer) = range(&block.cidr, &path.child("cidr"), errors) else { return };
    for (index, except) in block.except.iter().flatten().enumerate() {
        let path = path.child("except").index(index);
        let Some(inner) = range(except, &path, errors) else { continue };
        let within = outer.contains(inner.ip()) && inner.prefix() > outer.prefix();
        errors.require(within, || {
            FieldError::invalid(&path, except.as_str(), format!("must be a strict subset of `cidr`: {}", block.cidr))
        });
    }
}

fn range(text: &str, path: &FieldPath, errors: &mut FieldErrors) -> Option<IpNetwork> {
    if text.is_empty() {
        errors.push(FieldError::required(path, ""));
        return None;
    }
    let parsed = text.parse::<IpNetwork>().ok().filter(|_| text.contains('/'));
    errors.require(parsed.is_some(), || {
        FieldError::invalid(path, text, "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)")
    });
    parsed
}

/// Checks that a ServiceCIDR has at most one range per IP family.
pub fn service_cidr(object: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let families: Vec<bool> = ranges(object).map(|range| range.is_ipv4()).collect();
    if let [first, second] = families.as_slice() {
        errors.require(first != second, || {
            let value = object.pointer("/spec/cidrs").cloned().unwrap_or_default();
            FieldError::invalid(
                &FieldPath::new("spec.cidrs"),
                value,
                "may specify no more than one IP for each IP family",
            )
        });
    }
    errors
}

/// Checks that the ranges of a ServiceCIDR do not change, except by adding one for the second family.
pub fn service_cidr_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let [before, after] = [old, new].map(|ranges| list(ranges, "/spec/cidrs"));
    let adds_second_family = before.len() == 1 && after.len() == 2 && after.first() == before.first();
    errors.require(before == after || adds_second_family, || {
        FieldError::immutable(&FieldPath::new("spec.cidrs"), after.to_vec())
    });
    errors
}
