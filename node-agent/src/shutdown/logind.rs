//! A client for systemd-logind on the system D-Bus. logind announces shutdowns, and lets holders of inhibitor locks
//! delay them.

use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use xebec_node_host::files;
use xebec_proto::causes::chain;
use zbus::proxy::{Builder, CacheProperties, Proxy, SignalStream};
use zbus::{Connection, OwnedFd};

use super::ShutdownInhibitor;

/// Timeout for a response, and for logind to reload its configuration.
const LOGIND_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The drop-in that raises logind's maximum shutdown delay, which is five seconds by default. The last name wins, and
/// unattended-upgrades installs one that starts with its own.
pub(crate) const DROP_IN: &str = "/etc/systemd/logind.conf.d/zz-xebec.conf";
/// Its name in earlier releases.
const OLD_DROP_IN: &str = "/etc/systemd/logind.conf.d/99-xebec.conf";
/// The limit that unattended-upgrades needs, which the drop-in must not lower if that is installed later.
const MIN_DELAY_SECONDS: u64 = 30;
const SIGHUP: i32 = 1;

/// An error that prevents delaying shutdowns for this node's pods.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogindError {
    /// D-Bus or logind is unavailable, or has rejected the request.
    #[error("cannot {operation}: this requires systemd-logind on the system D-Bus")]
    Bus {
        /// The operation, as a verb phrase.
        operation: &'static str,
        #[source]
        source: zbus::Error,
    },
    #[error("cannot {0}: systemd-logind is not responding")]
    Timeout(&'static str),
    /// logind's configuration cannot be written.
    #[error("cannot write {DROP_IN}")]
    Write(#[source] std::io::Error),
    /// logind's maximum delay is too short.
    #[error(
        "systemd-logind allows a shutdown delay of only {allowed:?}, but {required:?} is needed: set \
         InhibitDelayMaxSec"
    )]
    DelayTooShort { allowed: Duration, required: Duration },
    #[error("the connection to systemd-logind was closed")]
    Disconnected,
}

/// The connection to logind.
pub(crate) struct Logind {
    manager: Manager,
    announcements: SignalStream<'static>,
}

/// A proxy for logind's Manager interface.
struct Manager {
    bus: Connection,
    proxy: Proxy<'static>,
}

impl Logind {
    pub(crate) async fn connect() -> Result<Logind, LogindError> {
        let connected = async {
            let bus = Connection::system().await?;
            let proxy: Proxy<'static> = Builder::new(&bus)
                .destination("org.freedesktop.login1")
                .path("/org/freedesktop/login1")
                .interface("org.freedesktop.login1.Manager")
                // The property changes without a notification.
                .cache_properties(CacheProperties::No)
                .build()
                .await?;
            let announcements = proxy.receive_signal("PrepareForShutdown").await?;
            Ok::<_, zbus::Error>(Logind { manager: Manager { bus, proxy }, announcements })
        };
        with_timeout("subscribe to shutdown notifications", connected).await
    }
}

impl Manager {
    async fn allowed(&self) -> Result<Duration, LogindError> {
        let micros = self.proxy.get_property::<u64>("InhibitDelayMaxUSec");
        Ok(Duration::from_micros(with_timeout("read the maximum shutdown delay", micros).await?))
    }

    /// Raises the maximum shutdown delay to `required`, if it is lower.
    async fn raise_max_delay(&self, required: Duration) -> Result<(), LogindError> {
        if self.allowed().await? >= required {
            return Ok(());
        }
        write_drop_in(Path::new(DROP_IN), required).map_err(LogindError::Write)?;
        with_timeout("raise the maximum shutdown delay", self.reload()).await?;
        let started = tokio::time::Instant::now();
        loop {
            let current = self.allowed().await?;
            if current >= required {
                return Ok(());
            }
            if started.elapsed() > LOGIND_TIMEOUT {
                return Err(LogindError::DelayTooShort { allowed: current, required });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn reload(&self) -> zbus::Result<()> {
        let (service, path) = ("org.freedesktop.systemd1", "/org/freedesktop/systemd1");
        let systemd = Proxy::new(&self.bus, service, path, "org.freedesktop.systemd1.Manager").await?;
        systemd.call::<_, _, ()>("KillUnit", &("systemd-logind.service", "all", SIGHUP)).await
    }
}

#[async_trait]
impl ShutdownInhibitor for Logind {
    async fn inhibit(&mut self, max_delay: Duration) -> Result<Box<dyn Send>, LogindError> {
        // A short delay is better than none: the pods get the rest of their time when the agent's service stops.
        if let Err(error) = self.manager.raise_max_delay(max_delay).await {
            tracing::warn!(error = chain(&error), "other services may stop before the pods have");
        }
        let arguments = ("shutdown", "xebec", "pods of this node are to end in time", "delay");
        let lock: OwnedFd =
            with_timeout("take a shutdown inhibitor lock", self.manager.proxy.call("Inhibit", &arguments)).await?;
        Ok(Box::new(lock))
    }

    async fn next(&mut self) -> Result<bool, LogindError> {
        let message = self.announcements.next().await.ok_or(LogindError::Disconnected)?;
        let operation = "decode a shutdown notification";
        message.body().deserialize().map_err(|source| LogindError::Bus { operation, source })
    }
}

async fn with_timeout<T>(
    operation: &'static str,
    work: impl Future<Output = zbus::Result<T>>,
) -> Result<T, LogindError> {
    match tokio::time::timeout(LOGIND_TIMEOUT, work).await {
        Err(_) => Err(LogindError::Timeout(operation)),
        Ok(done) => done.map_err(|source| LogindError::Bus { operation, source }),
    }
}

fn write_drop_in(path: &Path, max_delay: Duration) -> std::io::Result<()> {
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir)?;
    }
    std::fs::write(
        path,
        format!(
            "# Made by xebec agent.\n[Login]\nInhibitDelayMaxSec={}\n",
            MIN_DELAY_SECONDS.max(max_delay.as_secs() + 1)
        ),
    )
}

/// Removes the drop-in. logind applies that when it next starts.
pub(crate) fn remove_drop_in() -> std::io::Result<()> {
    files::remove(Path::new(OLD_DROP_IN))?;
    files::remove(Path::new(DROP_IN))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_in_rounds_the_delay_up_to_whole_seconds() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("logind.conf.d/99-xebec.conf");
        write_drop_in(&path, Duration::from_millis(37_500)).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.ends_with("[Login]\nInhibitDelayMaxSec=38\n"), "{text}");
    }

    #[test]
    fn drop_in_is_applied_after_that_of_unattended_upgrades() {
        assert!(Path::new(DROP_IN).file_name().unwrap() > "unattended-upgrades-logind-maxdelay.conf");
    }
}
