//! Generates CPU load with busy-looping processes.

use std::process::{Child, Command, Stdio};
use std::thread::available_parallelism;

use anyhow::{Context, Result};

/// Busy-looping processes. They are killed when this value is dropped or when the thread that started them exits.
pub struct CpuLoad(Vec<Child>);

impl CpuLoad {
    /// Starts `per_core` processes per CPU core.
    pub fn start(per_core: usize) -> Result<CpuLoad> {
        let cores = available_parallelism().context("count the cores")?.get();
        let mut load = CpuLoad(Vec::new());
        for _ in 0..per_core * cores {
            let busy = ["--pdeathsig", "KILL", "--", "sh", "-c", "while :; do :; done"];
            let child = Command::new("setpriv").args(busy).stdin(Stdio::null()).spawn();
            load.0.push(child.context("start a busy process")?);
        }
        Ok(load)
    }
}

impl Drop for CpuLoad {
    fn drop(&mut self) {
        for child in &mut self.0 {
            if let Err(error) = child.kill().and_then(|()| child.wait()) {
                eprintln!("failed to stop a busy process: {error}");
            }
        }
    }
}
