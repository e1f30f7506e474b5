//! Test keys and values. A value is derived from its key and the write number, so every read can be verified.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use bytes::{BufMut, Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};

use super::ClientPool;
use crate::client::prefix_request;
use crate::wire::{KeyValue, RangeRequest};

/// Keys per range request.
const PAGE_SIZE: i64 = 1000;
/// Concurrent writes while a key space is filled.
const FILL_CONCURRENCY: usize = 256;
/// Padding that is hard enough to compress and quick to compare.
const PADDING: [u8; 4096] = padding();

/// Keys with a common prefix and values of equal size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySpace {
    /// Ends with a slash.
    pub prefix: String,
    /// Number of keys.
    pub keys: usize,
    pub value_bytes: usize,
}

impl KeySpace {
    /// Returns the key of a slot.
    pub fn key(&self, slot: usize) -> Bytes {
        format!("{}{slot:08}", self.prefix).into()
    }

    /// Returns the value that write number `write` stores in a slot.
    pub fn value(&self, slot: usize, write: u64) -> Bytes {
        let mut value = BytesMut::with_capacity(self.value_bytes.max(16));
        value.put_u64(slot as u64);
        value.put_u64(write);
        while value.len() < self.value_bytes {
            let start = (slot + write as usize) % (PADDING.len() / 2);
            let step = (self.value_bytes - value.len()).min(PADDING.len() - start);
            value.put_slice(&PADDING[start..start + step]);
        }
        value.freeze()
    }

    /// Verifies the value read from a slot.
    pub fn check(&self, slot: usize, write: u64, found: Option<&KeyValue>) -> Result<()> {
        let found = found.with_context(|| format!("{} is missing: an acknowledged write is lost", self.name(slot)))?;
        ensure!(found.key == self.key(slot), "requested {}, but received another key", self.name(slot));
        let found_write = found.value.get(8..16).and_then(|bytes| bytes.try_into().ok()).map(u64::from_be_bytes);
        let name = self.name(slot);
        ensure!(
            found_write == Some(write),
            "{name} holds the write {found_write:?}, the last acknowledged one is {write}"
        );
        ensure!(found.value == self.value(slot, write), "{name} differs from what was written");
        Ok(())
    }

    fn name(&self, slot: usize) -> String {
        String::from_utf8_lossy(&self.key(slot)).into_owned()
    }
}

/// Writes every key once, as write number 0.
pub async fn fill(pool: &ClientPool, space: &KeySpace) -> Result<()> {
    let writes = stream::iter(0..space.keys).map(|slot| async move {
        let connection = pool.connection(slot % FILL_CONCURRENCY);
        connection.put(space.key(slot), space.value(slot, 0)).await.map(drop)
    });
    writes.buffer_unordered(FILL_CONCURRENCY).try_collect::<()>().await.context("fill the store")
}

/// Reads all keys linearizably and compares each with its last acknowledged write. `None` means that there was no such
/// write; values left by an earlier run are then ignored.
pub async fn verify(pool: &ClientPool, space: &KeySpace, last: &[Option<u64>]) -> Result<()> {
    let expected: Vec<(usize, u64)> =
        last.iter().enumerate().filter_map(|(slot, last)| Some((slot, (*last)?))).collect();
    let mut found = Vec::with_capacity(expected.len());
    let mut request = RangeRequest { limit: PAGE_SIZE, ..prefix_request(&space.prefix) };
    loop {
        let response = pool.connection(0).range(&request).await.context("read back what was written")?;
        let more = response.more;
        found.extend(response.kvs);
        let Some(last) = found.last().filter(|_| more) else { break };
        request.key = [&last.key[..], &[0]].concat().into();
    }
    let found: BTreeMap<Bytes, KeyValue> = found.into_iter().map(|kv| (kv.key.clone(), kv)).collect();
    let expected = last.iter().enumerate().filter_map(|(slot, last)| Some((slot, (*last)?)));
    expected.into_iter().try_for_each(|(slot, write)| space.check(slot, write, found.get(&space.key(slot))))
}

const fn padding() -> [u8; 4096] {
    let mut bytes = [0; 4096];
    let mut state: u32 = 0x9e37_79b9;
    let mut offset = 0;
    while offset < bytes.len() {
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        bytes[offset] = state as u8;
        offset += 1;
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_distinguishes_lost_stale_and_torn_writes() {
        let space = KeySpace { prefix: "/b/".to_owned(), keys: 10, value_bytes: 10_000 };
        let found = |write| KeyValue { key: space.key(3), value: space.value(3, write), ..KeyValue::default() };
        assert_eq!(space.value(3, 7).len(), 10_000);
        space.check(3, 7, Some(&found(7))).unwrap();
        let error_of = |found: Option<&KeyValue>| space.check(3, 7, found).unwrap_err().to_string();
        assert_eq!(error_of(None), "/b/00000003 is missing: an acknowledged write is lost");
        assert_eq!(error_of(Some(&found(6))), "/b/00000003 holds the write Some(6), the last acknowledged one is 7");
        let mut torn = found(7);
        torn.value = torn.value.slice(..9_999);
        assert_eq!(error_of(Some(&torn)), "/b/00000003 differs from what was written");
    }
}
