//! Prints progress messages with the elapsed time.

use std::time::Instant;

pub(crate) struct Progress {
    started: Instant,
}

impl Progress {
    pub(crate) fn start() -> Progress {
        Progress { started: Instant::now() }
    }

    pub(crate) fn step(&self, message: &str) {
        eprintln!("[{:6.1} s] {message}", self.started.elapsed().as_secs_f64());
    }
}
