//! Replies from the cluster's names as they were sent, for whoever asks the same in the same words: to put one together takes longer than
//! to receive and send it.

use std::collections::HashMap;

use hickory_proto::rr::RecordType;

/// Bytes of the number by which a client knows its reply.
const ID: usize = 2;
/// Bytes of requests and replies together. Beyond them all begins anew.
const MOST: usize = 2 << 20;

/// A message without its number.
type Words = Box<[u8]>;

/// Those of one state of the names, by their requests without the number.
#[derive(Default)]
pub(super) struct Replies {
    /// How often the names had changed.
    changes: u64,
    known: HashMap<Words, (RecordType, Words)>,
    bytes: usize,
}

impl Replies {
    /// What was asked for, and the reply, if that was asked since the names last changed.
    pub(super) fn get(&mut self, changes: u64, request: &[u8]) -> Option<(RecordType, Vec<u8>)> {
        if changes != self.changes {
            *self = Replies { changes, ..Replies::default() };
        }
        let (id, words) = request.split_at_checked(ID)?;
        self.known.get(words).map(|(kind, reply)| (*kind, [id, reply].concat()))
    }

    /// Keeps a reply that was put together after [`Replies::get`] had none.
    pub(super) fn put(&mut self, request: &[u8], kind: RecordType, reply: &[u8]) {
        let (Some(words), Some(reply)) = (request.get(ID..), reply.get(ID..)) else { return };
        if self.bytes > MOST {
            *self = Replies { changes: self.changes, ..Replies::default() };
        }
        self.bytes += words.len() + reply.len();
        self.known.insert(words.into(), (kind, reply.into()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_for_the_same_words_until_the_names_change() {
        let mut replies = Replies::default();
        replies.put(b"01till?", RecordType::A, b"01there");
        assert_eq!(replies.get(0, b"02till?"), Some((RecordType::A, b"02there".to_vec())));
        assert_eq!([replies.get(0, b"02bank?"), replies.get(0, b"0"), replies.get(1, b"02till?")], [None, None, None]);
    }

    #[test]
    fn who_asks_for_ever_new_names_fills_no_memory() {
        let mut replies = Replies::default();
        (0..10_000).for_each(|number| replies.put(format!("01{number}").as_bytes(), RecordType::A, &[0; 1_000]));
        assert!(replies.known.len() <= MOST / 1_000 + 1);
    }
}
