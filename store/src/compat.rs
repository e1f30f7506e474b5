//! Deprecated aliases that keep renamed and moved exports working.

use std::time::Duration;

#[deprecated(note = "use `DirLock`")]
pub use crate::DirLock as Lock;
#[deprecated(note = "use `Environment`")]
pub use crate::Environment as World;
#[deprecated(note = "use `KeyUsage`")]
pub use crate::KeyUsage as Usage;
#[deprecated(note = "use `RebuildOptions`")]
pub use crate::RebuildOptions as Rebuild;
#[deprecated(note = "use `StateSummary`")]
pub use crate::StateSummary as Summary;
use crate::{HashReport, Member, SlowLog, StoreStatus};
#[deprecated(note = "use `xebec_store::environment`")]
pub mod world {
    pub use crate::environment::*;
    pub use crate::environment::{Environment as World, IncomingConnections as Callers, PriorityRuntime as Timely};
}

impl HashReport {
    #[deprecated(note = "use `unresponsive`")]
    pub fn silent(&self) -> impl Iterator<Item = &Member> {
        self.unresponsive()
    }
}

impl SlowLog {
    #[deprecated(note = "use `record`")]
    pub fn note(&self, took: Duration, what: impl FnOnce() -> String) {
        self.record(took, what)
    }
}

impl StoreStatus {
    #[deprecated(note = "use `has_live_leader`")]
    pub fn is_led(&self) -> bool {
        self.has_live_leader()
    }

    #[deprecated(note = "use `is_voter`")]
    pub fn votes(&self) -> bool {
        self.is_voter()
    }
}

#[cfg(feature = "testing")]
impl crate::testing::MemoryDisk {
    #[deprecated(note = "use `truncate`")]
    pub fn cut_off(&self, path: &std::path::Path, length: usize) {
        self.truncate(path, length)
    }
}
