//! ACME Renewal Information (RFC 9773): the CA suggests when to renew a certificate, for example early because it is
//! about to be revoked. Renewals that follow the suggestion are exempt from rate limits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use sha2::{Digest, Sha256};
use tokio::time::Instant;
use xebec_model::value::text;

use super::http_client::AcmeHttpClient;
use super::issued::Leaf;
use super::settings::AcmeSettings;

/// The interval that Let's Encrypt recommends.
const POLL_INTERVAL: Duration = Duration::from_secs(6 * 3600);
/// Maximum number of certificates queried per pass.
const BATCH: usize = 16;

/// By certificate identifier: the time of the last query, and the suggested renewal time in seconds since 1970.
#[derive(Default)]
pub(super) struct RenewalInfo(BTreeMap<String, (Instant, Option<i64>)>);

impl RenewalInfo {
    /// Queries the CA for those of these certificates that are due for a poll, and drops the entries of certificates
    /// that are not listed.
    pub(super) async fn refresh(&mut self, settings: &AcmeSettings, ids: &BTreeSet<&str>) {
        self.0.retain(|id, _| ids.contains(id.as_str()));
        let is_stale = |id: &&str| self.0.get(*id).is_none_or(|(queried_at, _)| queried_at.elapsed() >= POLL_INTERVAL);
        let stale: Vec<&str> = ids.iter().copied().filter(is_stale).take(BATCH).collect();
        if stale.is_empty() {
            return;
        }
        let mut times = query(settings, &stale).await.unwrap_or_default().into_iter();
        for id in stale {
            let time = times.next().flatten().or_else(|| self.0.get(id)?.1);
            self.0.insert(id.to_owned(), (Instant::now(), time));
        }
    }

    /// Returns the renewal time, in seconds since 1970. Regardless of the CA's suggestion, a tenth of the certificate's
    /// lifetime is left for retries.
    pub(super) fn due(&self, leaf: &Leaf) -> i64 {
        let validity = leaf.validity;
        let suggested = leaf.id.as_ref().and_then(|id| self.0.get(id)?.1);
        suggested
            .map_or(validity.renewal_time(), |time| time.min(validity.until - (validity.until - validity.from) / 10))
    }
}

/// Returns the suggested times, or `None` if the CA is unreachable or does not support renewal information.
async fn query(settings: &AcmeSettings, ids: &[&str]) -> Option<Vec<Option<i64>>> {
    let client = AcmeHttpClient::new(settings).ok()?;
    let directory = client.get_json(&settings.directory).await?;
    let base = text(&directory, "/renewalInfo")?.trim_end_matches('/');
    Some(join_all(ids.iter().map(|id| suggested_time(&client, base, id))).await)
}

/// Returns a point in the suggested window. It is derived from the identifier, so that renewals are spread out and
/// every master computes the same time.
async fn suggested_time(client: &AcmeHttpClient, base: &str, id: &str) -> Option<i64> {
    let info = client.get_json(&format!("{base}/{id}")).await?;
    let time = |pointer| Some(text(&info, pointer)?.parse::<Timestamp>().ok()?.as_second());
    let (start, end) = (time("/suggestedWindow/start")?, time("/suggestedWindow/end")?);
    (start < end).then(|| start + (end - start) * i64::from(Sha256::digest(id)[0]) / 256)
}
