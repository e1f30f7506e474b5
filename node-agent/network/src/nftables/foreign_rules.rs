//! Reads and edits the rules of other firewalls over netlink. All calls block.
//!
//! `nft` cannot do this: its JSON hides iptables' comments and, before 1.0.6, its targets; it cannot write iptables'
//! matches; and it loads every element of a table's block lists in order to list the rules.

use std::io;

use serde_json::{Value, json};
use xebec_node_plan::network::firewall::FilterChain;
use xebec_node_plan::network::firewall::iptables::{RULE_COMMENT, RULE_MARK, UnsafeRule};

use super::messages::{self as nft, dump, expressions, family_header, name, number, open};
use crate::netlink::wire::{
    ACKNOWLEDGE, REQUEST, attribute, bytes_at, encode, encode_text, message, nest, nested, text,
};

const CHAIN_HOOK: u16 = 4;
const HOOK_NUMBER: u16 = 1;
const RULE_POSITION: u16 = 6;
const LIST_ELEMENT: u16 = 1;
const EXTENSION_REVISION: u16 = 2;
const IMMEDIATE_REGISTER: u16 = 1;
const LOOKUP_RESULT_REGISTER: u16 = 3;
const META_KEY: u16 = 2;
const CMP_OPERATOR: u16 = 2;
const CMP_DATA: u16 = 3;
const DATA_VALUE: u16 = 1;
const VERDICT_CHAIN: u16 = 2;
const BATCH_GENERATION: u16 = 1;

/// Returns the input and forward chains in the shape of `nft -j list chains`.
pub(super) fn base_chains() -> io::Result<Value> {
    let kernel = open()?;
    let mut chains = Vec::new();
    for family in ["ip", "ip6", "inet"] {
        kernel.query(&dump(nft::GET_CHAIN, family, &[]), |chain| {
            let hook = match attribute(chain, CHAIN_HOOK).and_then(|hook| number(hook, HOOK_NUMBER)) {
                Some(libc::NF_INET_LOCAL_IN) => "input",
                Some(libc::NF_INET_FORWARD) => "forward",
                _ => return,
            };
            let policy = if number(chain, nft::CHAIN_POLICY) == Some(libc::NF_DROP) { "drop" } else { "accept" };
            chains.push(json!({"chain": {"family": family, "table": name(chain, nft::TABLE),
                "name": name(chain, nft::CHAIN_NAME), "hook": hook, "policy": policy}}));
        })?;
    }
    Ok(Value::from_iter([("nftables", chains)]))
}

/// Returns the rules of the chain's table in the shape of `nft -j -a list table`, without the operands of matches.
/// A jump for all that arrives on `device` counts as unconditional: that is how firewalld selects an interface's zone.
pub(crate) fn read(chain: &FilterChain, device: Option<&str>) -> io::Result<Value> {
    let mut rules = Vec::<Value>::new();
    let request = dump(nft::GET_RULE, &chain.family, &encode_text(nft::TABLE, &chain.table));
    open()?.query(&request, |rule| {
        let next = outline(rule, device);
        // A block list can be thousands of rules with one outline.
        let is_alike = |last: &Value| ["chain", "expr"].iter().all(|key| last["rule"][key] == next["rule"][key]);
        if next["rule"]["comment"].is_string() || !rules.last().is_some_and(is_alike) {
            rules.push(next);
        }
    })?;
    Ok(Value::from_iter([("nftables", rules)]))
}

pub(crate) fn outline(rule: &[u8], device: Option<&str>) -> Value {
    let mut comment = attribute(rule, nft::RULE_USER_DATA).and_then(native_comment);
    let mut statements = Vec::new();
    for (kind, data) in expressions(rule) {
        if kind == "match" && name(data, nft::EXTENSION_NAME) == "comment" {
            comment = Some(name(data, nft::EXTENSION_INFO));
        } else {
            statements.push(statement(kind, data));
        }
    }
    let is_jump = statements.last().is_some_and(|last| last.get("jump").or(last.get("goto")).is_some());
    if is_jump && device.is_some() && input_device(rule) == device {
        statements.drain(..2);
    }
    statements.dedup();
    let handle = attribute(rule, nft::RULE_HANDLE).and_then(|handle| bytes_at(handle, 0)).map(u64::from_be_bytes);
    json!({"rule": {"chain": name(rule, nft::RULE_CHAIN), "handle": handle, "comment": comment, "expr": statements}})
}

/// Returns the interface name that the rule's first two expressions match.
fn input_device(rule: &[u8]) -> Option<&str> {
    let mut expressions = expressions(rule);
    let (("meta", load), ("cmp", comparison)) = (expressions.next()?, expressions.next()?) else { return None };
    let is_match =
        number(load, META_KEY)? == libc::NFT_META_IIFNAME && number(comparison, CMP_OPERATOR)? == libc::NFT_CMP_EQ;
    nested(comparison, CMP_DATA, DATA_VALUE).filter(|_| is_match).map(text)
}

fn native_comment(user_data: &[u8]) -> Option<&str> {
    let [nft::COMMENT, length, rest @ ..] = user_data else { return None };
    rest.get(..usize::from(*length)).map(text)
}

/// Any expression without a known effect counts as a condition.
fn statement(kind: &str, data: &[u8]) -> Value {
    let known = match (kind, name(data, nft::EXTENSION_NAME)) {
        ("immediate", _) => return verdict(nested(data, nft::IMMEDIATE_DATA, nft::VERDICT).unwrap_or_default()),
        ("counter" | "log" | "reject", _) => kind,
        ("target", "REJECT") => "reject",
        ("match" | "target", _) => "xt",
        ("lookup", _) if number(data, LOOKUP_RESULT_REGISTER) == Some(libc::NFT_REG_VERDICT) => "vmap",
        _ => "match",
    };
    json!({known: null})
}

fn verdict(data: &[u8]) -> Value {
    match number(data, nft::VERDICT_CODE) {
        Some(libc::NF_DROP) => json!({"drop": null}),
        Some(libc::NF_ACCEPT) => json!({"accept": null}),
        Some(libc::NFT_RETURN) => json!({"return": null}),
        Some(libc::NFT_JUMP) => json!({"jump": {"target": name(data, VERDICT_CHAIN)}}),
        Some(libc::NFT_GOTO) => json!({"goto": {"target": name(data, VERDICT_CHAIN)}}),
        _ => json!({"match": null}),
    }
}

/// Adds the iptables rule that accepts marked packets, before the rule with this handle or at the end.
pub(super) fn add_mark_rule(generation: u32, chain: &FilterChain, before: Option<u64>) -> io::Result<()> {
    commit(generation, &mark_rule(chain, before))
}

/// Replaces a rule in the table of `base` with the one of [`add_mark_rule`].
pub(super) fn replace(generation: u32, base: &FilterChain, rule: &UnsafeRule) -> io::Result<()> {
    let chain = FilterChain { name: rule.chain.clone(), ..base.clone() };
    let identity = [location(&chain), encode(nft::RULE_HANDLE, &rule.handle.to_be_bytes())].concat();
    let deletion = message(nft::DELETE_RULE, REQUEST, family_header(&chain.family), &identity);
    commit(generation, &[mark_rule(&chain, Some(rule.handle)), deletion].concat())
}

fn location(chain: &FilterChain) -> Vec<u8> {
    [encode_text(nft::TABLE, &chain.table), encode_text(nft::RULE_CHAIN, &chain.name)].concat()
}

fn mark_rule(chain: &FilterChain, before: Option<u64>) -> Vec<u8> {
    let expression = |kind: &str, data: &[Vec<u8>]| {
        nest(LIST_ELEMENT, &[encode_text(nft::EXPRESSION_NAME, kind), nest(nft::EXPRESSION_DATA, data)])
    };
    // `struct xt_mark_mtinfo1`: the mark, its mask, no inversion, and padding.
    let info = [RULE_MARK, u32::MAX, 0, 0].map(u32::to_ne_bytes).concat();
    let is_marked = [
        encode_text(nft::EXTENSION_NAME, "mark"),
        encode(EXTENSION_REVISION, &1_u32.to_be_bytes()),
        encode(nft::EXTENSION_INFO, &info),
    ];
    let verdict = nest(nft::VERDICT, &[encode(nft::VERDICT_CODE, &libc::NF_ACCEPT.to_be_bytes())]);
    let accept =
        [encode(IMMEDIATE_REGISTER, &libc::NFT_REG_VERDICT.to_be_bytes()), nest(nft::IMMEDIATE_DATA, &[verdict])];
    let expressions = [expression("match", &is_marked), expression("counter", &[]), expression("immediate", &accept)];
    let comment = [&[nft::COMMENT, RULE_COMMENT.len() as u8 + 1], RULE_COMMENT.as_bytes(), &[0]].concat();
    let attributes = [
        location(chain),
        before.map(|handle| encode(RULE_POSITION, &handle.to_be_bytes())).unwrap_or_default(),
        nest(nft::RULE_EXPRESSIONS, &expressions),
        encode(nft::RULE_USER_DATA, &comment),
    ];
    let flags = libc::NLM_F_CREATE | if before.is_none() { libc::NLM_F_APPEND } else { 0 };
    message(nft::NEW_RULE, REQUEST | ACKNOWLEDGE | flags as u16, family_header(&chain.family), &attributes.concat())
}

/// Runs a transaction, unless the ruleset has changed since `generation`: a reloaded table reuses its handles.
fn commit(generation: u32, messages: &[u8]) -> io::Result<()> {
    let header = [0, 0, 0, nft::SUBSYSTEM];
    let condition = encode(BATCH_GENERATION, &generation.to_be_bytes());
    let begin = message(libc::NFNL_MSG_BATCH_BEGIN as u16, REQUEST, header, &condition);
    let end = message(libc::NFNL_MSG_BATCH_END as u16, REQUEST, header, &[]);
    open()?.query(&[&begin, messages, &end].concat(), |_| {})
}
