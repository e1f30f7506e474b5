//! What an operation is doing, for the user who waits for it.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};

use tokio::sync::watch;
use xebec_proto::v1::VolumeProgress;

#[derive(Default)]
pub(super) struct Progress {
    pub(super) step: watch::Sender<String>,
    pub(super) bytes: AtomicU64,
    pub(super) percent: AtomicU32,
    /// The last, short steps go on without the client.
    pub(super) is_finishing: AtomicBool,
}

impl Progress {
    pub(super) fn begin(&self, step: impl Into<String>) {
        self.bytes.store(0, Relaxed);
        self.percent.store(0, Relaxed);
        self.step.send_replace(step.into());
    }

    pub(super) fn message(&self) -> VolumeProgress {
        let detail = match (self.percent.load(Relaxed), self.bytes.load(Relaxed)) {
            (0, 0) => String::new(),
            (0, bytes) => format!("{} transferred", size(bytes)),
            (percent, bytes) => format!("{percent}%, {} transferred", size(bytes)),
        };
        VolumeProgress { step: self.step.borrow().clone(), detail, result: String::new() }
    }
}

pub(super) fn size(bytes: u64) -> String {
    if bytes < 10 << 20 { format!("{} KiB", bytes >> 10) } else { format!("{} MiB", bytes >> 20) }
}
