//! ACME Renewal Information (RFC 9773): the authority says when a certificate should be renewed, for example early, because it is about
//! to be revoked. Renewals that follow its advice are exempt from rate limits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use sha2::{Digest, Sha256};
use tokio::time::Instant;
use xebec_api::value::text;

use super::issued::Leaf;
use super::settings::Settings;
use super::web::Web;

/// As often as Let's Encrypt asks for.
const POLL_INTERVAL: Duration = Duration::from_secs(6 * 3600);
/// Certificates that are asked about in one pass.
const BATCH: usize = 16;

/// By certificate identifier, when the authority was asked, and the time that it suggests, in seconds since 1970.
#[derive(Default)]
pub(super) struct RenewalInfo(BTreeMap<String, (Instant, Option<i64>)>);

impl RenewalInfo {
    /// Asks about those of these certificates whose turn it is, and forgets all others.
    pub(super) async fn refresh(&mut self, settings: &Settings, ids: &BTreeSet<&str>) {
        self.0.retain(|id, _| ids.contains(id.as_str()));
        let is_stale = |id: &&str| self.0.get(*id).is_none_or(|(asked, _)| asked.elapsed() >= POLL_INTERVAL);
        let stale: Vec<&str> = ids.iter().copied().filter(is_stale).take(BATCH).collect();
        if stale.is_empty() {
            return;
        }
        let mut times = ask(settings, &stale).await.unwrap_or_default().into_iter();
        for id in stale {
            let time = times.next().flatten().or_else(|| self.0.get(id)?.1);
            self.0.insert(id.to_owned(), (Instant::now(), time));
        }
    }

    /// When to renew, in seconds since 1970. Whatever the authority suggests, a tenth of the certificate's life is left for retries.
    pub(super) fn due(&self, leaf: &Leaf) -> i64 {
        let validity = leaf.validity;
        let suggested = leaf.id.as_ref().and_then(|id| self.0.get(id)?.1);
        suggested.map_or(validity.due(), |time| time.min(validity.until - (validity.until - validity.from) / 10))
    }
}

/// `None` if the authority cannot be reached or gives no such advice.
async fn ask(settings: &Settings, ids: &[&str]) -> Option<Vec<Option<i64>>> {
    let web = Web::new(settings).ok()?;
    let directory = web.get_json(&settings.directory).await?;
    let base = text(&directory, "/renewalInfo")?.trim_end_matches('/');
    Some(join_all(ids.iter().map(|id| suggested_time(&web, base, id))).await)
}

/// A point in the suggested window. It is derived from the identifier, so that clients spread out and every master finds the same.
async fn suggested_time(web: &Web, base: &str, id: &str) -> Option<i64> {
    let info = web.get_json(&format!("{base}/{id}")).await?;
    let time = |pointer| Some(text(&info, pointer)?.parse::<Timestamp>().ok()?.as_second());
    let (start, end) = (time("/suggestedWindow/start")?, time("/suggestedWindow/end")?);
    (start < end).then(|| start + (end - start) * i64::from(Sha256::digest(id)[0]) / 256)
}
