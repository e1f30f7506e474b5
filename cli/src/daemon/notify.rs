//! Readiness notification for systemd services of `Type=notify` (the sd_notify protocol).

use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// Environment variable with the address of the notification socket.
const SOCKET_ENV_VAR: &str = "NOTIFY_SOCKET";
pub(crate) const READY: &[u8] = b"READY=1";

/// Whether a service manager expects notifications from this process.
pub(super) fn is_awaited() -> bool {
    std::env::var_os(SOCKET_ENV_VAR).is_some()
}

/// Reports readiness if a service manager expects it. A failure is only logged.
pub(super) fn ready() {
    notify(READY);
}

/// Keeps systemd from killing this daemon while it stops, for as long as this is polled.
pub(super) async fn extend_timeout() -> Infallible {
    loop {
        notify(b"EXTEND_TIMEOUT_USEC=120000000");
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
}

fn notify(message: &[u8]) {
    let sent = std::env::var_os(SOCKET_ENV_VAR).map(|name| send(&name, message));
    if let Some(Err(error)) = sent {
        tracing::debug!(%error, "failed to notify the service manager");
    }
}

/// Sends `message` to the socket. A name starting with `@` is an abstract socket.
fn send(name: &OsStr, message: &[u8]) -> io::Result<()> {
    let address = match name.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(name)?,
    };
    UnixDatagram::unbound()?.send_to_addr(message, &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notifies_path_and_abstract_sockets() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let name = format!("xebec-test-{}", std::process::id());
        let abstract_address = SocketAddr::from_abstract_name(&name).unwrap();
        let listeners = [
            (UnixDatagram::bind(&path).unwrap(), path.into_os_string()),
            (UnixDatagram::bind_addr(&abstract_address).unwrap(), format!("@{name}").into()),
        ];
        for (listener, name) in listeners {
            send(&name, READY).unwrap();
            let mut buffer = [0; 16];
            let length = listener.recv(&mut buffer).unwrap();
            assert_eq!(&buffer[..length], READY);
        }
        assert!(send(OsStr::new("/nowhere/socket"), READY).is_err());
    }
}
