//! Fuzzing of the values in the checkpoint database, exported by `crate::fuzzing`.

use std::sync::LazyLock;

use bytes::Bytes;

use super::block::Block;
use super::chunks::chunks;
use super::meta::Meta;

static TABLE: LazyLock<sled::Db> =
    LazyLock::new(|| sled::Config::new().temporary(true).open().expect("a temporary database"));

/// Decodes the input as checkpoint metadata.
pub fn checkpoint_meta(bytes: Bytes) {
    drop(Meta::decode(bytes));
}

/// Stores the input as one block with valid checksums, and reads it as a starting member does.
pub fn checkpoint_block(bytes: &[u8]) {
    TABLE.clear().expect("a writable database");
    for (key, value) in chunks(b"name", bytes) {
        TABLE.insert(key, value).expect("a writable database");
    }
    let mut rows = TABLE.iter().peekable();
    while let Ok(Some(block)) = Block::read(&mut rows) {
        block.into_records().for_each(drop);
    }
}
