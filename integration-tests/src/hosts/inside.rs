//! Runs code in another network namespace. Sockets opened there stay in that namespace, wherever they are used
//! afterwards.

use std::fs::File;
use std::path::Path;

use anyhow::{Context, Result, anyhow};
use nix::sched::{CloneFlags, setns};

/// Runs `work` in `namespace`, on a temporary thread.
pub fn inside<T: Send>(namespace: &Path, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let enter = || {
        let namespace_file = File::open(namespace).with_context(|| format!("open {}", namespace.display()))?;
        setns(namespace_file, CloneFlags::CLONE_NEWNET).with_context(|| format!("enter {}", namespace.display()))
    };
    std::thread::scope(|scope| {
        let thread = scope.spawn(move || enter().and_then(|()| work()));
        thread.join().map_err(|_| anyhow!("a thread panicked"))?
    })
}
