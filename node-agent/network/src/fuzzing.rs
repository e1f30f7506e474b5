//! Exposes this crate's private decoders to the targets in `fuzz/`. Not a stable interface.
//!
//! Each function panics if its input violates a property of the decoder.

use std::time::{Duration, Instant};

use crate::dns::cache::Cache;
use crate::netlink::conntrack;
use crate::nftables::fingerprint::Fingerprint;
use crate::nftables::foreign_rules;

/// Checks the flows in a conntrack dump. nftables' rules have the same encoding, so their decoders get the input too.
pub fn conntrack_dump(datagram: &[u8]) {
    conntrack::fuzzing::conntrack_dump(datagram);
    foreign_rules::outline(datagram, Some(""));
    Fingerprint::default().add_rule(datagram);
}

/// Checks that an upstream DNS reply, if it is cached, is served with its original length and the new request's ID.
pub fn dns_reply(reply: &[u8]) {
    let (mut cache, now) = (Cache::default(), Instant::now());
    cache.put(b"idquestion", reply, now);
    if let Some(cached) = cache.get(b"IDquestion", now + Duration::from_secs(1)) {
        assert_eq!((&cached[..2], cached.len()), (&b"ID"[..], reply.len()));
    }
}
