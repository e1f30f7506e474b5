//! A Prometheus metric for the remaining validity of the cluster's certificates.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use xebec_proto::v1::Certificate;

use super::Certificates;

/// Collects the expiry of the locally known certificates at scrape time.
struct Expiration(Arc<Certificates>);

impl Certificates {
    /// Registers the metric, which is labelled by purpose.
    pub fn register(self: &Arc<Self>, registry: &mut Registry) {
        registry.register_collector(Box::new(Expiration(self.clone())));
    }
}

impl fmt::Debug for Expiration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Expiration")
    }
}

impl Collector for Expiration {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let (name, help) =
            ("xebec_certificate_expiration_seconds", "Seconds until the earliest certificate of each purpose expires");
        let mut encoder = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (purpose, seconds) in remaining_seconds(&self.0.known_locally(), Timestamp::now().as_second()) {
            ConstGauge::new(seconds).encode(encoder.encode_family(&[("purpose", purpose)])?)?;
        }
        Ok(())
    }
}

/// The seconds until the earliest expiry for each purpose. Negative if a certificate has expired.
fn remaining_seconds(certificates: &[Certificate], now: i64) -> BTreeMap<&str, i64> {
    let mut remaining_seconds = BTreeMap::new();
    for cert in certificates.iter().filter(|cert| cert.valid_until != 0) {
        let seconds = cert.valid_until.saturating_sub(now);
        remaining_seconds
            .entry(cert.purpose.as_str())
            .and_modify(|least: &mut i64| *least = seconds.min(*least))
            .or_insert(seconds);
    }
    remaining_seconds
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earliest_expiry_per_purpose_is_reported() {
        let cert =
            |purpose: &str, valid_until| Certificate { purpose: purpose.into(), valid_until, ..Certificate::default() };
        let certificates = [cert("node", 500), cert("node", 90), cert("node", 0), cert("peer", 300)];
        assert_eq!(remaining_seconds(&certificates, 100), BTreeMap::from([("node", -10), ("peer", 200)]));
    }
}
