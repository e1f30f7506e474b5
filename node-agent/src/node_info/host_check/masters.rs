//! Checks that the masters are reachable, and compares their clocks with the local one.
//!
//! Requests `/livez` from each master without credentials. The certificate is not verified: a machine that has not
//! joined has no CA, one with a wrong clock would reject it, and the response is only used for advice.

use std::error::Error;
use std::time::Duration;

use futures::future::join_all;
use http_body_util::Empty;
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use rustls::pki_types::ServerName;
use serde::Deserialize;
use xebec_proto::causes::chain;
use xebec_proto::dial::connect_any;
use xebec_proto::endpoint::Endpoint;

use super::{Finding, clock};
use crate::config::AgentConfig;

const CHECK: &str = "masters";
const TIMEOUT: Duration = Duration::from_secs(10);
const REMEDY: &str = "check the address and port in --server (masters listen on 6443), that the master is running, and that no \
     firewall blocks the connection";

/// Returns the masters from `--server` and those that the agent has discovered since it joined.
pub fn known_masters(config: &AgentConfig) -> Vec<String> {
    #[derive(Default, Deserialize)]
    struct Joined {
        masters: Vec<String>,
    }
    let saved = std::fs::read(config.data_dir.join("pki/cluster.json")).unwrap_or_default();
    let joined: Joined = serde_json::from_slice(&saved).unwrap_or_default();
    [config.servers.clone(), joined.masters].concat()
}

/// Returns a finding for each master and one for the clock. One reachable master is enough: failures for the others
/// then become warnings.
pub async fn masters(addresses: &[String]) -> Vec<Finding> {
    let (mut findings, mut endpoints) = (Vec::new(), Vec::new());
    for address in addresses {
        match address.parse::<Endpoint>() {
            Ok(endpoint) if endpoints.contains(&endpoint) => {}
            Ok(endpoint) => endpoints.push(endpoint),
            Err(error) => findings.push(Finding::failed(CHECK, error.to_string(), "correct --server")),
        }
    }
    let results = join_all(endpoints.iter().map(probe)).await;
    let is_reached = results.iter().any(|(finding, _)| !finding.is_failure());
    let best_clock = results.iter().filter_map(|(_, clock)| clock.clone()).min_by_key(|clock| clock.status);
    findings.extend(results.into_iter().map(|(finding, _)| if is_reached { finding.into_warning() } else { finding }));
    findings.extend(best_clock);
    findings
}

impl Finding {
    /// Whether this finding reports that no master is reachable. Daemons wait for that to change.
    pub fn is_unreachable_master(&self) -> bool {
        self.is_failure() && self.remedy == REMEDY
    }
}

async fn probe(endpoint: &Endpoint) -> (Finding, Option<Finding>) {
    let sent_at = Timestamp::now();
    let reason = match tokio::time::timeout(TIMEOUT, response_date(endpoint)).await {
        Ok(Ok(response_date)) => {
            let clock = response_date
                .map(|response_date| clock::compare(&endpoint.to_string(), response_date, (sent_at, Timestamp::now())));
            return (Finding::passed(CHECK, format!("{endpoint} is reachable")), clock);
        }
        Ok(Err(error)) => chain(&*error),
        Err(_) => format!("no response within {} s", TIMEOUT.as_secs()),
    };
    (Finding::failed(CHECK, format!("cannot connect to {endpoint}: {reason}"), REMEDY), None)
}

/// Returns the `Date` header of the master's response.
async fn response_date(endpoint: &Endpoint) -> Result<Option<Timestamp>, Box<dyn Error + Send + Sync>> {
    let addresses = tokio::net::lookup_host((endpoint.host(), endpoint.port())).await?.collect();
    let stream = connect_any(addresses).await?;
    let mut tls = (*xebec_proto::tls::unverified_config(None)?).clone();
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    let name = ServerName::try_from(endpoint.host().to_owned())?;
    let stream = tokio_rustls::TlsConnector::from(std::sync::Arc::new(tls)).connect(name, stream).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let request = http::Request::get("/livez").header(http::header::HOST, endpoint.to_string());
    let response = sender.send_request(request.body(Empty::<bytes::Bytes>::new())?);
    let mut response = std::pin::pin!(response);
    let response = tokio::select! {
        response = &mut response => response?,
        _ = connection => response.await?,
    };
    let response_date = response.headers().get(http::header::DATE);
    Ok(response_date.and_then(|response_date| {
        jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(response_date.as_bytes()).ok()
    }))
}
