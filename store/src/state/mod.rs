//! The applied state as readers see it, and the delivery of its changes to the observer and to watches.
//!
//! `raft/machine.rs` publishes each new state here. `watch/` reads recent changes from the feed.

mod applied;
mod feed;
mod image;
mod leader_clock;
mod observer;
mod ring;
mod terms;
mod trail;

pub(crate) use applied::{AppliedChanges, AppliedState};
pub(crate) use feed::{Feed, Signal};
pub(crate) use image::StateImage;
pub(crate) use leader_clock::LeaderClock;
pub use observer::{ApplyObserver, NoObserver};
pub(crate) use ring::{Batch, RingLookup};
pub(crate) use terms::TermBounds;
pub(crate) use trail::{Position, Verdict};
