//! Telling whoever started this daemon that it is ready: systemd's protocol for services of `Type=notify`.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// Names the socket.
const SOCKET: &str = "NOTIFY_SOCKET";
/// The word for it.
pub(crate) const READY: &[u8] = b"READY=1";

/// Whether this process is a service that was asked to tell.
pub(super) fn is_awaited() -> bool {
    std::env::var_os(SOCKET).is_some()
}

/// Tells, if somebody asked. Nobody need be listening any more.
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
    let told = std::env::var_os(SOCKET).map(|name| tell(&name, message));
    if let Some(Err(error)) = told {
        tracing::debug!(%error, "the service manager cannot be notified");
    }
}

/// A name that begins with `@` is in no file system.
fn tell(name: &OsStr, message: &[u8]) -> io::Result<()> {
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
    fn both_kinds_of_sockets_hear_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("socket");
        let name = format!("xebec-test-{}", std::process::id());
        let hidden = SocketAddr::from_abstract_name(&name).unwrap();
        let listeners = [
            (UnixDatagram::bind(&path).unwrap(), path.into_os_string()),
            (UnixDatagram::bind_addr(&hidden).unwrap(), format!("@{name}").into()),
        ];
        for (listener, name) in listeners {
            tell(&name, READY).unwrap();
            let mut heard = [0; 16];
            let length = listener.recv(&mut heard).unwrap();
            assert_eq!(&heard[..length], READY);
        }
        assert!(tell(OsStr::new("/nowhere/socket"), READY).is_err());
    }
}
