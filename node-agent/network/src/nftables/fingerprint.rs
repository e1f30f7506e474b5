//! Hashes the contents of the agent's tables, in constant memory.
//!
//! A table and its standby copy have the same fingerprint. It omits what differs between them: table names, handles,
//! priorities, the order of objects, the names of anonymous sets, and the sets that packets fill.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;

use xebec_node_plan::network::nft::standby::StandbySlot;
use xebec_node_plan::network::policy;
use xebec_node_plan::network::table::TABLE;

use super::messages::{self as nft, dump, expressions, name, number, open};
use crate::netlink::raw_socket::RawNetlinkSocket;
use crate::netlink::wire::{attribute, attributes, encode_text};

const TABLE_FLAGS: u16 = 2;
const DORMANT: i32 = 1;
const SET_FLAGS: u16 = 3;
const IGNORED_SETS: i32 = libc::NFT_SET_ANONYMOUS | libc::NFT_SET_TIMEOUT | libc::NFT_SET_EVAL;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint(u64);

impl Fingerprint {
    /// Reads the primary tables, or their copies in `slot`. Blocking.
    pub(super) fn read(slot: Option<StandbySlot>) -> io::Result<Fingerprint> {
        let kernel = open()?;
        let mut all = Fingerprint::default();
        for family in ["ip", "ip6"] {
            for table in [TABLE, policy::TABLE] {
                let name = slot.map_or_else(|| table.to_owned(), |slot| slot.table(table));
                all.add((family, table, read_table(&kernel, family, &name)?.0));
            }
        }
        Ok(all)
    }

    fn add(&mut self, object: impl Hash) {
        let mut hasher = DefaultHasher::new();
        object.hash(&mut hasher);
        self.0 = self.0.wrapping_add(hasher.finish());
    }

    pub(crate) fn add_rule(&mut self, rule: &[u8]) {
        let mut parts = vec![name(rule, nft::RULE_CHAIN).as_bytes()];
        for (kind, data) in expressions(rule) {
            parts.push(kind.as_bytes());
            parts.extend(attributes(data).map(|operand| operand.value).filter(|value| !value.starts_with(b"__")));
        }
        self.add(parts);
    }
}

fn read_table(kernel: &RawNetlinkSocket, family: &str, table: &str) -> io::Result<Fingerprint> {
    let each = |kind: u16, filter: &[u8], visit: &mut dyn FnMut(&[u8])| {
        kernel.query(&dump(kind, family, &[&encode_text(nft::TABLE, table), filter].concat()), |object| {
            if name(object, nft::TABLE) == table {
                visit(object);
            }
        })
    };
    let mut sum = Fingerprint::default();
    let mut flags = None;
    each(nft::GET_TABLE, &[], &mut |table| flags = number(table, TABLE_FLAGS))?;
    let Some(flags) = flags else { return Ok(sum) };
    sum.add(flags & DORMANT);
    each(nft::GET_CHAIN, &[], &mut |chain| sum.add((name(chain, nft::CHAIN_NAME), number(chain, nft::CHAIN_POLICY))))?;
    each(nft::GET_RULE, &[], &mut |rule| sum.add_rule(rule))?;
    let mut sets = Vec::new();
    each(nft::GET_SET, &[], &mut |set| {
        if number(set, SET_FLAGS).unwrap_or_default() & IGNORED_SETS == 0 {
            sets.push(name(set, nft::SET).to_owned());
        }
    })?;
    for set in &sets {
        sum.add(set);
        each(nft::GET_ELEMENT, &encode_text(nft::SET, set), &mut |list| {
            for element in attributes(attribute(list, nft::ELEMENTS).unwrap_or_default()) {
                sum.add((set, element.value));
            }
        })?;
    }
    Ok(sum)
}
