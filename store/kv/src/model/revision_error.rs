//! Errors for reads at an unavailable revision.

use crate::model::Revision;

/// A read or watch requested a revision that this state does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RevisionError {
    #[error("revision {requested} has been compacted, the oldest available is {oldest}")]
    Compacted {
        requested: Revision,
        /// The oldest revision that can be read.
        oldest: Revision,
    },
    /// This replica has not reached the revision.
    #[error("revision {requested} is in the future, the newest is {current}")]
    Future {
        requested: Revision,
        /// The newest revision that can be read.
        current: Revision,
    },
}
