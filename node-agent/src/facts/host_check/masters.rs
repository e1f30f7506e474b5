//! Whether masters can be reached from here, and what their clocks say.
//!
//! Each is asked for `/livez` without credentials. Its certificate is not verified: a machine that has not joined has no CA, one with a wrong
//! clock would reject it, and the answer is only used for advice.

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
const REMEDY: &str = "check the address and port in --server (masters listen on 6443), that the master runs, and that no firewall is between";

/// Those of `--server`, and those that the agent has learned since it joined.
pub fn known_masters(config: &AgentConfig) -> Vec<String> {
    #[derive(Default, Deserialize)]
    struct Joined {
        masters: Vec<String>,
    }
    let saved = std::fs::read(config.data_dir.join("pki/cluster.json")).unwrap_or_default();
    let joined: Joined = serde_json::from_slice(&saved).unwrap_or_default();
    [config.servers.clone(), joined.masters].concat()
}

/// A finding for each master, and one for the clock. One master that answers is enough: the others are then only warnings.
pub async fn masters(addresses: &[String]) -> Vec<Finding> {
    let (mut findings, mut endpoints) = (Vec::new(), Vec::new());
    for address in addresses {
        match address.parse::<Endpoint>() {
            Ok(endpoint) if endpoints.contains(&endpoint) => {}
            Ok(endpoint) => endpoints.push(endpoint),
            Err(error) => findings.push(Finding::failed(CHECK, error.to_string(), "correct --server")),
        }
    }
    let answers = join_all(endpoints.iter().map(probe)).await;
    let is_reached = answers.iter().any(|(finding, _)| !finding.is_failure());
    let best_clock = answers.iter().filter_map(|(_, clock)| clock.clone()).min_by_key(|clock| clock.status);
    findings.extend(answers.into_iter().map(|(finding, _)| if is_reached { finding.tolerated() } else { finding }));
    findings.extend(best_clock);
    findings
}

impl Finding {
    /// Whether it says that no master answers. Daemons wait for that to change.
    pub fn is_unreachable_master(&self) -> bool {
        self.is_failure() && self.remedy == REMEDY
    }
}

async fn probe(endpoint: &Endpoint) -> (Finding, Option<Finding>) {
    let asked = Timestamp::now();
    let why = match tokio::time::timeout(TIMEOUT, date(endpoint)).await {
        Ok(Ok(date)) => {
            let clock = date.map(|date| clock::compare(&endpoint.to_string(), date, (asked, Timestamp::now())));
            return (Finding::passed(CHECK, format!("{endpoint} answers")), clock);
        }
        Ok(Err(error)) => chain(&*error),
        Err(_) => format!("no answer within {} s", TIMEOUT.as_secs()),
    };
    (Finding::failed(CHECK, format!("cannot connect to {endpoint}: {why}"), REMEDY), None)
}

/// The `Date` of its answer.
async fn date(endpoint: &Endpoint) -> Result<Option<Timestamp>, Box<dyn Error + Send + Sync>> {
    let addresses = tokio::net::lookup_host((endpoint.host(), endpoint.port())).await?.collect();
    let stream = connect_any(addresses).await?;
    let mut tls = (*xebec_proto::tls::unverified_config(None)?).clone();
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    let name = ServerName::try_from(endpoint.host().to_owned())?;
    let stream = tokio_rustls::TlsConnector::from(std::sync::Arc::new(tls)).connect(name, stream).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let request = http::Request::get("/livez").header(http::header::HOST, endpoint.to_string());
    let answer = sender.send_request(request.body(Empty::<bytes::Bytes>::new())?);
    let mut answer = std::pin::pin!(answer);
    let answer = tokio::select! {
        answer = &mut answer => answer?,
        _ = connection => answer.await?,
    };
    let date = answer.headers().get(http::header::DATE);
    Ok(date.and_then(|date| jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(date.as_bytes()).ok()))
}
