//! Converts custom resources between their storage version and other versions, using the CRD's conversion webhook if it
//! has one.
//!
//! Objects are sent in batches, so that a large list needs few requests. The webhook may change anything except an
//! object's identity; see `review`.

mod metrics;
pub(crate) mod review;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

pub use metrics::ConversionMetrics;
use serde_json::Value;
use tokio::time::Instant;
use xebec_kinds::validation::admission::webhook_client::negotiate_version;
use xebec_kinds::{Kind, schema};
use xebec_model::encoding::decode::MAX_BYTES;
use xebec_model::{Status, value};

use crate::environment::Environment;
use crate::outbound::Dialer;
use crate::webhooks::{Client, Endpoint};

/// Maximum number of objects per webhook request.
const MAX_BATCH_OBJECTS: usize = 500;
/// Maximum total size of the objects in a request, unless a single object is larger.
const MAX_REQUEST_BYTES: usize = 2 * MAX_BYTES;
const MAX_RESPONSE_BYTES: usize = 4 * MAX_REQUEST_BYTES;
/// Timeout of one webhook request.
pub(crate) const CONVERSION_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of cached clients. There is one for each current or former webhook configuration of a CRD.
const MAX_CLIENTS: usize = 1_024;

/// Converts custom resources between versions.
pub struct Conversions {
    dialler: Dialer,
    environment: Arc<dyn Environment>,
    /// Keyed by the webhook's `clientConfig` as JSON.
    clients: Mutex<BTreeMap<String, Client>>,
    metrics: ConversionMetrics,
}

impl Conversions {
    /// `dialler` connects to the webhooks.
    pub fn new(dialler: Dialer, environment: Arc<dyn Environment>, metrics: ConversionMetrics) -> Conversions {
        Conversions { dialler, environment, clients: Mutex::default(), metrics }
    }

    /// Converts a stored object, in any version, to the version that `kind` serves.
    pub async fn to_served_version<'a>(
        &self,
        kind: &Kind,
        stored_object: &'a Value,
        deadline: Instant,
    ) -> Result<Cow<'a, Value>, Status> {
        let Some(webhook) = kind.conversion_webhook() else {
            if kind.kept_as.is_none() {
                return Ok(Cow::Borrowed(stored_object));
            }
            let mut object = stored_object.clone();
            kind.read_stored(&mut object);
            return Ok(Cow::Owned(object));
        };
        if value::text(stored_object, "/apiVersion") == Some(&kind.api_version()) {
            return Ok(Cow::Borrowed(stored_object));
        }
        let mut object = self.convert_one(webhook, kind, stored_object.clone(), deadline).await?;
        kind.strategy.default(&mut object);
        Ok(Cow::Owned(object))
    }

    /// Converts an object of `kind` to its storage version.
    pub async fn to_storage_version(&self, kind: &Kind, mut object: Value, deadline: Instant) -> Result<Value, Status> {
        let Some(webhook) = kind.conversion_webhook() else {
            kind.write_stored(&mut object);
            return Ok(object);
        };
        let mut object = self.convert_one(webhook, kind.stored(), object, deadline).await?;
        let unknown = kind.stored().check_schema(&object)?;
        schema::prune(&mut object, &unknown);
        Ok(object)
    }

    async fn convert_one(
        &self,
        webhook: &Value,
        target: &Kind,
        object: Value,
        deadline: Instant,
    ) -> Result<Value, Status> {
        let mut objects = self.convert(webhook, target, vec![object], deadline).await?;
        objects.pop().ok_or_else(|| Status::internal("conversion returned no object"))
    }

    /// Converts objects of any version to the version of `target`, preserving their order. `webhook` is the CRD's
    /// webhook configuration.
    pub async fn convert(
        &self,
        webhook: &Value,
        target: &Kind,
        objects: Vec<Value>,
        deadline: Instant,
    ) -> Result<Vec<Value>, Status> {
        let version = target.api_version();
        let needs_conversion = |object: &Value| value::text(object, "/apiVersion") != Some(&version);
        let mut out = objects;
        let pending: Vec<usize> = (0..out.len()).filter(|index| needs_conversion(&out[*index])).collect();
        let mut rest = pending.as_slice();
        while !rest.is_empty() {
            let (batch, later) = rest.split_at(batch_len(rest, &out));
            let sent: Vec<Value> = batch.iter().map(|index| out[*index].take()).collect();
            let converted = self.convert_batch(webhook, target, &sent, deadline).await?;
            for (index, object) in batch.iter().zip(converted) {
                out[*index] = object;
            }
            rest = later;
        }
        Ok(out)
    }

    /// Sends one batch to the webhook and records the duration.
    async fn convert_batch(
        &self,
        webhook: &Value,
        target: &Kind,
        sent: &[Value],
        deadline: Instant,
    ) -> Result<Vec<Value>, Status> {
        let from = value::text(&sent[0], "/apiVersion").unwrap_or_default();
        let started = Instant::now();
        let response = self.exchange(webhook, target, sent, deadline).await;
        let versions = (from, target.version);
        self.metrics.observe_request(&target.resource(), versions, response.is_ok(), started.elapsed());
        response.map_err(|reason| {
            Status::internal(format!("conversion webhook for {from}, Kind={} failed: {reason}", target.kind))
        })
    }

    async fn exchange(
        &self,
        webhook: &Value,
        target: &Kind,
        sent: &[Value],
        deadline: Instant,
    ) -> Result<Vec<Value>, String> {
        let client = self.client(webhook)?;
        let offered = value::list(webhook, "/conversionReviewVersions");
        let version = negotiate_version(offered);
        let (uid, api_version) = (self.environment.uid(), target.api_version());
        let request = review::request(sent, &api_version, version, &uid);
        let until = deadline.min(Instant::now() + CONVERSION_TIMEOUT);
        let response =
            client.post(&request, MAX_RESPONSE_BYTES, until).await.map_err(|error| client.describe_error(&error))?;
        review::converted_objects(sent, &response, &api_version, version, &uid)
    }

    fn client(&self, webhook: &Value) -> Result<Client, String> {
        let config = webhook.get("clientConfig").unwrap_or(&Value::Null);
        let text = config.to_string();
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(client) = clients.get(&text) {
            return Ok(client.clone());
        }
        if clients.len() >= MAX_CLIENTS {
            clients.clear();
        }
        let endpoint = Endpoint::read(config).map_err(|error| error.to_string())?;
        let client = Client::new(endpoint, self.dialler.clone());
        clients.insert(text, client.clone());
        Ok(client)
    }
}

/// Returns how many of the objects at these indices fit into one request; at least one.
fn batch_len(indices: &[usize], objects: &[Value]) -> usize {
    let mut bytes = 0;
    let fits = |index: &&usize| {
        bytes += objects[**index].to_string().len();
        bytes <= MAX_REQUEST_BYTES
    };
    indices.iter().take(MAX_BATCH_OBJECTS).take_while(fits).count().max(1)
}
