//! Cache of encoded replies for cluster names, reused for byte-identical requests. Building a reply takes longer than
//! receiving the request and sending the reply.

use std::collections::HashMap;

use hickory_proto::rr::RecordType;

/// Length of the DNS message ID in bytes.
const ID_LEN: usize = 2;
/// Limit on the total bytes of requests and replies. Beyond it the cache is cleared.
const MAX_BYTES: usize = 2 << 20;

/// A message without its ID.
type MessageBody = Box<[u8]>;

/// Replies for one version of the cluster's records, keyed by the request without its ID.
#[derive(Default)]
pub(super) struct ReplyCache {
    /// The records' change counter when these replies were built.
    changes: u64,
    entries: HashMap<MessageBody, (RecordType, MessageBody)>,
    bytes: usize,
}

impl ReplyCache {
    /// Returns the query type and the reply, if the same request was answered since the records last changed.
    pub(super) fn get(&mut self, changes: u64, request: &[u8]) -> Option<(RecordType, Vec<u8>)> {
        if changes != self.changes {
            *self = ReplyCache { changes, ..ReplyCache::default() };
        }
        let (id, key) = request.split_at_checked(ID_LEN)?;
        self.entries.get(key).map(|(kind, reply)| (*kind, [id, reply].concat()))
    }

    /// Stores a reply that was built after a miss in [`ReplyCache::get`].
    pub(super) fn put(&mut self, request: &[u8], kind: RecordType, reply: &[u8]) {
        let (Some(key), Some(reply)) = (request.get(ID_LEN..), reply.get(ID_LEN..)) else { return };
        if self.bytes > MAX_BYTES {
            *self = ReplyCache { changes: self.changes, ..ReplyCache::default() };
        }
        self.bytes += key.len() + reply.len();
        self.entries.insert(key.into(), (kind, reply.into()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reply_is_reused_for_identical_requests_until_records_change() {
        let mut replies = ReplyCache::default();
        replies.put(b"01till?", RecordType::A, b"01there");
        assert_eq!(replies.get(0, b"02till?"), Some((RecordType::A, b"02there".to_vec())));
        assert_eq!([replies.get(0, b"02bank?"), replies.get(0, b"0"), replies.get(1, b"02till?")], [None, None, None]);
    }

    #[test]
    fn cache_size_is_bounded_with_unique_names() {
        let mut replies = ReplyCache::default();
        (0..10_000).for_each(|number| replies.put(format!("01{number}").as_bytes(), RecordType::A, &[0; 1_000]));
        assert!(replies.entries.len() <= MAX_BYTES / 1_000 + 1);
    }
}
