//! Fuzzing of conntrack's netlink messages, exported by `crate::fuzzing`.

use super::wire;
use crate::netlink::wire::{Message, messages};

/// Checks that each flow in a conntrack dump datagram can be deleted by one well-formed request.
pub(crate) fn conntrack_dump(datagram: &[u8]) {
    for message in messages(datagram) {
        let Message::Entry(entry) = message else { continue };
        wire::phase(entry);
        let Some(flow) = wire::flow(entry) else { continue };
        assert_eq!(messages(&wire::delete(&flow)).count(), 1);
    }
}
