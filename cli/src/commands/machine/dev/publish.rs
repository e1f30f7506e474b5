//! Watches Services and pods, and keeps their ports open on localhost.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_stream::StreamExt;
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::v1::Representation;

use super::forward::forward;
use super::ports::{Port, PublishedPort, published};
use crate::args::{Connection, Filter};
use crate::client::{Kinds, ListQuery, Session};
use crate::print::{self, Screen};

/// Delay that batches changes arriving together.
const DEBOUNCE: Duration = Duration::from_millis(500);
const ERROR_BACKOFF: Duration = Duration::from_secs(2);

/// Runs for as long as the future is polled.
pub(super) async fn run(connection: &Connection, node: IpAddr, screen: &Screen) -> Infallible {
    let mut open = OpenPorts { ports: BTreeMap::new(), screen: screen.clone() };
    let mut failures = FailureStreak::default();
    loop {
        if let Err(error) = follow(connection, node, &mut open, &mut failures).await {
            log_retry!(failures, error = format!("{error:#}"), "cannot publish new ports; see `xebec cluster status`");
        }
        sleep(ERROR_BACKOFF).await;
    }
}

async fn follow(
    connection: &Connection,
    node: IpAddr,
    open: &mut OpenPorts,
    failures: &mut FailureStreak,
) -> Result<()> {
    let session = Session::open(connection).await?;
    let kinds = Kinds::fetch(&session).await?;
    let filter = Filter { all_namespaces: true, ..Filter::default() };
    let list_query = |kind| ListQuery { kind, name: None, filter: &filter, representation: Representation::Object };
    let (services, pods) = (list_query(kinds.find("services")?), list_query(kinds.find("pods")?));
    loop {
        let (service_list, pod_list) = (session.list(&services).await?, session.list(&pods).await?);
        open.follow(published(&service_list.items, &pod_list.items, node)).await;
        let mut service_events = session.watch(&services, service_list.revision).await?;
        let mut pod_events = session.watch(&pods, pod_list.revision).await?;
        failures.reset();
        // Any event, including the end of a watch, triggers a new list.
        tokio::select! {
            _ = service_events.next() => {}
            _ = pod_events.next() => {}
        }
        sleep(DEBOUNCE).await;
    }
}

/// The forwarded ports. They are closed on drop.
struct OpenPorts {
    ports: BTreeMap<Port, (PublishedPort, JoinSet<()>)>,
    screen: Screen,
}

impl OpenPorts {
    /// Opens and closes ports to match `wanted`, and prints each new one.
    async fn follow(&mut self, wanted: BTreeMap<Port, PublishedPort>) {
        self.ports.retain(|port, (published, _)| wanted.get(port) == Some(published));
        for (port, published) in wanted {
            if self.ports.contains_key(&port) {
                continue;
            }
            let opened = match published.target {
                Some(address) => forward(port, address).await,
                None => Ok(JoinSet::new()),
            };
            self.screen.message(&print::escape(&describe(port, &published, opened.as_ref().err())));
            self.ports.insert(port, (published, opened.unwrap_or_default()));
        }
    }
}

fn describe(port: Port, published: &PublishedPort, failure: Option<&std::io::Error>) -> String {
    match (failure, published.target) {
        (Some(error), Some(at)) => {
            format!("{} is available at {at}, but cannot be forwarded to {port}: {error}", published.description)
        }
        _ => format!("{port} is {}", published.description),
    }
}

#[cfg(test)]
mod tests {
    use super::super::ports::Protocol;
    use super::*;

    #[test]
    fn message_shows_where_a_port_is_reachable() {
        let port = Port { number: 80, protocol: Protocol::Tcp };
        let published =
            PublishedPort { target: "10.0.0.1:80".parse().ok(), description: "port 80 of service/web".to_owned() };
        assert_eq!(describe(port, &published, None), "localhost:80 is port 80 of service/web");
        let taken = std::io::Error::from(std::io::ErrorKind::AddrInUse);
        let text = describe(port, &published, Some(&taken));
        assert!(
            text.starts_with(
                "port 80 of service/web is available at 10.0.0.1:80, but cannot be forwarded to localhost:80: "
            ),
            "{text}"
        );
    }
}
