//! Logging for the daemons: lines on standard error, for journald or a file.
//!
//! Under journald, each line starts with its priority (sd-daemon(3)) and has no timestamp, which the journal adds, and
//! no module path.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::fd::AsFd;

use tracing::{Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::writer::{BoxMakeWriter, MakeWriter};

use crate::print::Screen;

/// Filter when `XEBEC_LOG` is unset: info from Xebec, and only warnings or errors from dependencies.
const DEFAULT_FILTER: &str = "info,openraft=error,sled=warn,h2=warn,hyper=warn,tonic=warn,rustls=warn";
/// Default filter while the terminal shows other output.
const QUIET_FILTER: &str = "warn,openraft=error";

/// Initializes logging. `XEBEC_LOG` has the syntax of `RUST_LOG`: `debug`, or `info,xebec_store=debug`.
pub(crate) fn start() -> anyhow::Result<()> {
    if !is_journal() {
        return init_subscriber(DEFAULT_FILTER, BoxMakeWriter::new(std::io::stderr));
    }
    std::panic::set_hook(Box::new(|panic| {
        let backtrace = std::backtrace::Backtrace::capture();
        let is_captured = backtrace.status() == std::backtrace::BacktraceStatus::Captured;
        crate::print::note(&fatal(&if is_captured { format!("{panic}\n{backtrace}") } else { panic.to_string() }));
    }));
    // With XEBEC_LOG set, show module paths so that the filter can be refined.
    let log = tracing_subscriber::fmt().without_time().with_target(std::env::var_os("XEBEC_LOG").is_some());
    log.with_env_filter(filter(DEFAULT_FILTER)?)
        .with_writer(Journal(Level::INFO))
        .with_ansi(false)
        .log_internal_errors(false)
        .init();
    Ok(())
}

/// Initializes logging of warnings and errors above the live output of `screen`.
pub(crate) fn start_above(screen: &Screen) -> anyhow::Result<()> {
    let screen = screen.clone();
    init_subscriber(QUIET_FILTER, BoxMakeWriter::new(move || screen.clone()))
}

/// Logs which build is starting. Called after the settings are validated, so that an error in them is the only output.
pub(super) fn announce_build() {
    tracing::info!(version = env!("CARGO_PKG_VERSION"), commit = env!("XEBEC_COMMIT"), "starting");
}

/// Formats a fatal error for standard error.
pub(crate) fn fatal(text: &str) -> String {
    if is_journal() { prefixed(Level::ERROR, text) } else { text.to_owned() }
}

/// Whether standard error is the journal. systemd passes the stream's device and inode, which must be compared because
/// a process with another standard error may have inherited the variable.
fn is_journal() -> bool {
    let matches_stderr = |variable: &OsStr| {
        let stat = nix::sys::stat::fstat(io::stderr().as_fd());
        stat.is_ok_and(|stat| variable.to_str() == Some(&format!("{}:{}", stat.st_dev, stat.st_ino)))
    };
    std::env::var_os("JOURNAL_STREAM").is_some_and(|variable| matches_stderr(&variable))
}

fn prefixed(level: Level, text: &str) -> String {
    let priority = match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        _ => 7,
    };
    text.split_inclusive('\n').map(|line| format!("<{priority}>{line}")).collect()
}

/// Writes to standard error with the journal priority of a level. Each event arrives in a single write.
struct Journal(Level);

impl MakeWriter<'_> for Journal {
    type Writer = Journal;

    fn make_writer(&self) -> Journal {
        Journal(self.0)
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Journal {
        Journal(*metadata.level())
    }
}

impl Write for Journal {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(prefixed(self.0, &String::from_utf8_lossy(bytes)).as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn filter(default: &str) -> anyhow::Result<EnvFilter> {
    let directives = std::env::var("XEBEC_LOG").unwrap_or_else(|_| default.to_owned());
    EnvFilter::try_new(&directives).map_err(|error| anyhow::anyhow!("invalid XEBEC_LOG value {directives:?}: {error}"))
}

fn init_subscriber(default: &str, writer: BoxMakeWriter) -> anyhow::Result<()> {
    let filter = filter(default)?;
    let color = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(writer).with_ansi(color);
    // Otherwise tracing would report a failed write to standard error on standard error, and panic.
    log.log_internal_errors(false).init();
    Ok(())
}
