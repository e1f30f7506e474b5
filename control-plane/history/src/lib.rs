//! A master's journal of changes. It is derived from the store's changes, outside the Raft state, and no write waits
//! for it.
//!
//! ```text
//!  store ── applied ──► Feed ──► change::record ──► Writer ──► journal.redb ──► Reader ──► entries, past
//!                       other masters ── chunks for gaps ──┘
//! ```
//!
//! The journal knows which revisions it covers, so whatever it has missed is a visible gap and never a wrong answer.

// Modules in layers, lowest first: each uses only earlier groups.

mod clock;
mod config;
mod coverage;
mod erasure;
mod error;
mod feed;
mod incident;
mod secrets;

mod change;
mod database;

mod viewer;

mod entries;
mod journal;
mod past;

mod history;

#[cfg(test)]
mod tests;

pub use config::HistoryConfig;
pub use feed::Feed;
pub use history::History;
pub use journal::Location;
