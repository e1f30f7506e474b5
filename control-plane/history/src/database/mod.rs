//! The journal's tables. `docs/internals/history.md` describes the format.

mod block;
mod reader;
mod shares;
mod topic;
mod writer;

use redb::{ReadableTable, TableDefinition};
use serde::{Deserialize, Serialize};

pub(crate) use self::reader::{Neighbours, Reader, Version};
pub(crate) use self::topic::Topic;
pub(crate) use self::writer::{Writer, write};
use crate::clock::Disorder;
use crate::coverage::Coverage;
use crate::error::{JournalError, Result};

type IndexKey = (&'static [u8], u64);

/// Consecutive records, by the revision of the first.
const BLOCKS: TableDefinition<u64, &[u8]> = TableDefinition::new("blocks");
/// By an object's key and a revision: whether the object existed before and after it.
const OBJECTS: TableDefinition<IndexKey, (bool, bool)> = TableDefinition::new("objects");
/// The blocks that have a record of each [`Topic`].
const TOPICS: TableDefinition<IndexKey, ()> = TableDefinition::new("topics");
const HEADER: TableDefinition<(), &[u8]> = TableDefinition::new("header");

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) cluster_id: String,
    pub(crate) coverage: Coverage,
    /// An estimate of the space that the blocks and their index rows take.
    bytes: u64,
    /// The revision of the newest erasure that has been carried out.
    erased_through: u64,
    /// The `CautiousClock` at the last addition.
    #[serde(default)]
    pub(crate) clock_ms: Option<i64>,
    #[serde(default)]
    disorder: Disorder,
}

impl Header {
    fn read(table: &impl ReadableTable<(), &'static [u8]>) -> Result<Header> {
        let Some(row) = table.get(())? else { return Ok(Header::default()) };
        serde_json::from_slice(row.value()).map_err(|error| JournalError::Damaged(error.to_string()))
    }
}
