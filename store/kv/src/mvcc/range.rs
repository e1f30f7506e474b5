//! Ordered iteration over keys, at the current or a past revision.

use std::ops::Bound;

use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::RangedIter;
use imbl::shared_ptr::DefaultSharedPtr;

use crate::model::keys::KeyRange;
use crate::model::{KeyValue, Revision};
use crate::mvcc::chain::Chain;

/// An iterator over the keys in a range at one revision, in order.
pub struct Range<'a> {
    chains: RangedIter<'a, Bytes, Chain, DefaultSharedPtr>,
    range: KeyRange,
    revision: Revision,
}

impl<'a> Range<'a> {
    pub(crate) fn new(chains: &'a OrdMap<Bytes, Chain>, range: KeyRange, revision: Revision) -> Range<'a> {
        let start: &[u8] = range.start();
        let chains = chains.range::<_, [u8]>((Bound::Included(start), Bound::Unbounded));
        Range { chains, range, revision }
    }
}

impl Iterator for Range<'_> {
    type Item = KeyValue;

    fn next(&mut self) -> Option<KeyValue> {
        loop {
            let (key, chain) = self.chains.next()?;
            if !self.range.is_before_end(key) {
                return None;
            }
            if let Some(found) = chain.at(self.revision).and_then(|version| version.key_value(key)) {
                return Some(found);
            }
        }
    }
}
