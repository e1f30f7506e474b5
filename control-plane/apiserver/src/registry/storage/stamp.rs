//! The author and time of a write. Only the master that takes a request knows them, so it puts them into the same
//! transaction. All stamps overwrite one key: the state does not grow, and masters of earlier releases ignore it.

use bytes::{BufMut, Bytes};
use jiff::Timestamp;
use xebec_kv::Op;

use super::txn::NO_LEASE;
use crate::request::{RequestContext, truncated};

/// Stored as the time (i64), the length of the user's name (u16), and both names. Integers are big-endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stamp<'a> {
    pub time_ms: i64,
    pub user: &'a str,
    /// Empty unless `user` was impersonated.
    pub impersonator: &'a str,
}

impl<'a> Stamp<'a> {
    pub const KEY: &'static [u8] = b"/history/stamp";

    pub fn put(cx: &RequestContext, now: Timestamp) -> Op {
        let user = truncated(&cx.user.name);
        let impersonator = cx.impersonator.as_ref().map_or("", |caller| truncated(&caller.name));
        let mut value = Vec::with_capacity(10 + user.len() + impersonator.len());
        value.put_i64(now.as_millisecond());
        value.put_u16(user.len() as u16);
        value.put_slice(user.as_bytes());
        value.put_slice(impersonator.as_bytes());
        Op::Put { key: Bytes::from_static(Self::KEY), value: value.into(), lease: NO_LEASE }
    }

    pub fn decode(value: &'a [u8]) -> Option<Stamp<'a>> {
        let (time, rest) = value.split_first_chunk()?;
        let (length, names) = rest.split_first_chunk()?;
        let (user, impersonator) = str::from_utf8(names).ok()?.split_at_checked(u16::from_be_bytes(*length).into())?;
        Some(Stamp { time_ms: i64::from_be_bytes(*time), user, impersonator })
    }
}
