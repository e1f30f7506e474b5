//! Logs why TLS handshakes with backends fail. Such a failure repeats with every request, so the log is rate-limited.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustls::{AlertDescription, Error};

/// Each backend is logged once in this interval.
const INTERVAL: Duration = Duration::from_secs(60);
/// The number of backends logged per interval.
const MAX_BACKENDS: usize = 100;

#[derive(Default)]
pub(super) struct TlsFailures(Mutex<BTreeMap<SocketAddr, Instant>>);

impl TlsFailures {
    pub(super) fn log(&self, backend: SocketAddr, error: &io::Error) {
        if self.is_due(backend, Instant::now()) {
            tracing::warn!(%backend, %error, hint = hint(error), "TLS handshake with a backend failed");
        }
    }

    fn is_due(&self, backend: SocketAddr, now: Instant) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|_, at| now.duration_since(*at) < INTERVAL);
        let is_due = logged.len() < MAX_BACKENDS && !logged.contains_key(&backend);
        if is_due {
            logged.insert(backend, now);
        }
        is_due
    }
}

fn hint(error: &io::Error) -> Option<&'static str> {
    match error.get_ref()?.downcast_ref()? {
        Error::InvalidMessage(_) => Some("the port may not serve TLS; check backend-protocol and appProtocol"),
        Error::PeerIncompatible(_)
        | Error::AlertReceived(AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion) => Some(
            "the backend must offer TLS 1.3, or TLS 1.2 with ECDHE and AES-GCM or ChaCha20, and must not require a \
             client certificate or have an Ed448 key",
        ),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bounded_number_of_backends_is_logged_once_per_interval() {
        let failures = TlsFailures::default();
        let start = Instant::now();
        let is_due = |port, now| failures.is_due(([10, 0, 0, 1], port).into(), now);
        assert!(is_due(0, start) && !is_due(0, start));
        assert_eq!((1..1000).filter(|port| is_due(*port, start)).count(), MAX_BACKENDS - 1);
        assert!(is_due(0, start + INTERVAL));
    }
}
