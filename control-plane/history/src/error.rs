//! The failures of the journal. None of them affects anything but the history.

use std::io::{self, ErrorKind};

pub(crate) type Result<T, E = JournalError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum JournalError {
    #[error("the history journal was damaged ({0}); it is set aside, and refilled from any other masters")]
    Damaged(String),
    #[error("the history journal cannot be used: {0}")]
    Unavailable(String),
    #[error("the history is not being recorded, because less than {} MiB of disk space are free", .0 >> 20)]
    LowSpace(u64),
}

impl<E: Into<redb::Error>> From<E> for JournalError {
    fn from(error: E) -> Self {
        let is_damage = |error: &io::Error| matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof);
        match error.into() {
            redb::Error::Io(error) if is_damage(&error) => JournalError::Damaged(error.to_string()),
            redb::Error::Corrupted(reason) => JournalError::Damaged(reason),
            error @ redb::Error::UpgradeRequired(_) => JournalError::Damaged(error.to_string()),
            error => JournalError::Unavailable(error.to_string()),
        }
    }
}
