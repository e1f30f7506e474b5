//! Bugs injected deliberately at the boundary of the simulation, to prove that its checks detect them.

/// A class of bug that real stores have had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// Linearizable reads are served from the member's local state.
    StaleRead,
    /// The disk reports a successful sync without syncing.
    SkippedSync,
    /// A watcher misses one revision in fifty.
    DroppedEvent,
    /// An unreachable peer counts as having written, so the quorum is one too small.
    ShortQuorum,
    /// A watcher that requests compacted history silently receives what remains.
    CompactionGap,
    /// A member panics while applying.
    Panic,
}
