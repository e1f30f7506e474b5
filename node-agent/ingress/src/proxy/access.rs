//! The access log: if enabled, one line for each request and for each connection that is proxied as a whole.
//!
//! Only the path of a request is logged, because the query string may contain secrets.

use std::net::IpAddr;
use std::time::Duration;

use http::request::Parts;
use http::uri::Authority;
use http::{Method, StatusCode, Uri};
use tracing::{Level, debug, enabled};

use super::frontend::client::Client;
use super::request::target::authority;
use crate::table::Owner;

/// The tracing target that selects the access log. Its lines have the level `debug`.
const TARGET: &str = "access";

/// The details of a request, held until its response is logged.
pub(super) struct AccessLogEntry {
    client: Client,
    method: Method,
    authority: Option<Authority>,
    uri: Uri,
}

impl AccessLogEntry {
    /// Returns `None` if the access log is disabled.
    pub(super) fn new(client: Client, parts: &Parts) -> Option<AccessLogEntry> {
        let entry = || AccessLogEntry {
            client,
            method: parts.method.clone(),
            authority: authority(parts),
            uri: parts.uri.clone(),
        };
        enabled!(target: TARGET, Level::DEBUG).then(entry)
    }

    /// Writes the line. `owner` is the owner of the matched rule, if any.
    pub(super) fn write(self, owner: Option<&Owner>, status: StatusCode, elapsed: Duration) {
        debug!(
            target: TARGET,
            client = %self.client.address,
            method = %self.method,
            host = self.authority.as_ref().map(Authority::host),
            path = self.uri.path(),
            status = status.as_u16(),
            ms = elapsed.as_millis(),
            rule = owner.map(display),
        );
    }
}

/// Logs the outcome of connecting a proxied connection to a pod.
pub(super) fn log_connection(client: IpAddr, owner: &Owner, status: StatusCode, elapsed: Duration) {
    debug!(
        target: TARGET,
        %client,
        status = status.as_u16(),
        ms = elapsed.as_millis(),
        rule = %owner,
    );
}

#[cfg(test)]
mod tests {
    use std::io::{self, Write};
    use std::sync::{Arc, Mutex};

    use tracing::subscriber::with_default;

    use super::*;
    use crate::table::{EntryPoint, Name};

    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<u8>>>);

    impl Write for Log {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Returns the log output for one request at this log level.
    fn logged(level: Level) -> String {
        let (log, client) = (Log::default(), Client::new([192, 0, 2, 7].into(), EntryPoint::Http));
        let writer = log.clone();
        let subscriber = tracing_subscriber::fmt().with_max_level(level).with_ansi(false);
        let subscriber = subscriber.without_time().with_writer(move || writer.clone()).finish();
        with_default(subscriber, || {
            let request = http::Request::get("/buy?token=secret").header("host", "shop.example:80");
            let (parts, ()) = request.body(()).unwrap().into_parts();
            if let Some(entry) = AccessLogEntry::new(client, &parts) {
                let owner = Owner::ingress(&Name::new("shop", "web"));
                entry.write(Some(&owner), StatusCode::OK, Duration::from_millis(3));
            }
        });
        let bytes = log.0.lock().unwrap().clone();
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn request_is_logged_at_debug_level_without_its_query() {
        let line = logged(Level::DEBUG);
        for expected in
            ["access", "192.0.2.7", "method=GET", "\"shop.example\"", "path=\"/buy\"", "status=200", "ms=3", "shop/web"]
        {
            assert!(line.contains(expected), "{expected} in {line}");
        }
        assert!(!line.contains("secret"), "{line}");
        assert_eq!(logged(Level::INFO), "");
    }
}
