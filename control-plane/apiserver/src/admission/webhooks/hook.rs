//! One compiled webhook of a configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use xebec_kinds::admission::match_conditions;
use xebec_kinds::admission::policy::MatchConditions;
use xebec_kinds::validation::admission::webhook_client::negotiate_version;
use xebec_model::value;

use crate::admission::matching::MatchCriteria;
use crate::outbound::Dialer;
use crate::webhooks::{Client, Endpoint};

/// The default of `timeoutSeconds`.
const DEFAULT_TIMEOUT_SECONDS: u64 = 10;

/// Clients, keyed by their serialized `clientConfig`.
pub(super) type Clients = BTreeMap<String, Client>;

/// A compiled admission webhook.
pub struct Hook {
    pub(super) name: String,
    /// The name of the configuration that contains the webhook.
    pub(super) configuration: String,
    /// The rules and selectors that a request must match.
    pub(super) criteria: MatchCriteria,
    /// The compiled `matchConditions`, or the compilation error.
    pub(super) conditions: Result<MatchConditions, String>,
    /// Whether `failurePolicy` is `Ignore`.
    pub(super) fails_open: bool,
    /// Whether `reinvocationPolicy` is `IfNeeded`.
    pub(super) reinvoke_if_needed: bool,
    pub(super) timeout: Duration,
    /// Whether `sideEffects` allows calling the webhook for a dry run.
    pub(super) supports_dry_run: bool,
    /// The AdmissionReview version to send.
    pub(super) version: &'static str,
    /// The client, or the reason why none could be built.
    pub(super) client: Result<Client, String>,
}

impl Hook {
    /// Compiles an entry of `webhooks`. Reuses clients from `previous`, and records the clients in use in `clients`.
    /// Fails if a selector is invalid, which validation normally prevents.
    pub(super) fn read(
        configuration: &str,
        webhook: &Value,
        dialler: &Dialer,
        previous: &Clients,
        clients: &mut Clients,
    ) -> Result<Hook, xebec_model::selectors::SelectorError> {
        let text_at = |pointer: &str| value::text(webhook, pointer).unwrap_or_default();
        let seconds = value::number(webhook, "/timeoutSeconds").and_then(|seconds| u64::try_from(seconds).ok());
        let timeout = Duration::from_secs(seconds.unwrap_or(DEFAULT_TIMEOUT_SECONDS));
        let offered = value::list(webhook, "/admissionReviewVersions");
        Ok(Hook {
            name: text_at("/name").to_owned(),
            configuration: configuration.to_owned(),
            criteria: MatchCriteria::of_webhook(webhook)?,
            conditions: MatchConditions::try_compile(value::list(webhook, "/matchConditions"), &match_conditions())
                .map_err(|errors| errors.to_string()),
            fails_open: text_at("/failurePolicy") == "Ignore",
            reinvoke_if_needed: text_at("/reinvocationPolicy") == "IfNeeded",
            timeout,
            supports_dry_run: matches!(text_at("/sideEffects"), "None" | "NoneOnDryRun"),
            version: negotiate_version(offered),
            client: client(webhook, dialler, previous, clients).map(|client| client.with_timeout_param(timeout)),
        })
    }
}

fn client(webhook: &Value, dialler: &Dialer, previous: &Clients, clients: &mut Clients) -> Result<Client, String> {
    let config = webhook.get("clientConfig").unwrap_or(&Value::Null);
    let text = config.to_string();
    if let Some(client) = clients.get(&text).or_else(|| previous.get(&text)).cloned() {
        clients.insert(text, client.clone());
        return Ok(client);
    }
    let endpoint = Endpoint::read(config).map_err(|error| error.to_string())?;
    let client = Client::new(endpoint, dialler.clone());
    clients.insert(text, client.clone());
    Ok(client)
}
