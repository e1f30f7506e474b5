//! Container logs: copied from FIFOs into files in the CRI log format, rotated, read and followed.
//!
//! ```text
//! container ──FIFO──▶ Pump ──▶ LogFile  <logs>/<namespace>_<pod>_<uid>/<container>/<attempt>.log
//!                       └─ progress ─▶ Reader (follow)
//! ```

mod copy_job;
mod file;
mod pump;
mod reader;
mod standby;
mod store;
mod tail;
mod var_log;

pub use file::{LogFile, Rotation};
pub use pump::Pump;
pub use reader::{LogOptions, LogReader};
pub use standby::copy_without_agent;
pub use store::{Chunk, LogKey, LogProgress, LogStore};
pub use tail::tail;
pub(crate) use var_log::{VAR_LOG, remove_var_log_links};

pub use crate::compat::deprecated_logs_aliases::*;
