//! The cluster's ACME account. Its key is stored in a Secret, so that any new leader can use it. The Secret has one
//! entry per directory and contact, so switching back to an earlier CA reuses the old account.

use instant_acme::{Account, AccountCredentials, NewAccount};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1;
use serde_json::json;
use sha2::{Digest, Sha256};
use xebec_apiserver::cache::Cache;
use xebec_apiserver::registry::{Registry, RequestContext, Target};
use xebec_kinds::kinds::SECRET;
use xebec_model::Status;
use xebec_model::certificates::acme::NAMESPACE;
use xebec_proto::token::hex;

use super::FIELD_MANAGER;
use super::error::AcmeError;
use super::http_client::AcmeHttpClient;
use super::settings::AcmeSettings;

const NAME: &str = "xebec-acme-account";

/// Loads the account, or registers a new one. Configuring a directory implies agreeing to the CA's terms of service.
pub(super) async fn open(registry: &Registry, settings: &AcmeSettings) -> Result<Account, AcmeError> {
    let builder = Account::builder_with_http(Box::new(AcmeHttpClient::new(settings)?));
    if let Some(stored) = read(registry.cache(), settings)? {
        return Ok(builder.from_credentials(stored).await?);
    }
    let contact: Vec<&str> = settings.contact.as_deref().into_iter().collect();
    let new = NewAccount { contact: &contact, terms_of_service_agreed: true, only_return_existing: false };
    let (account, credentials) = builder.create(&new, settings.directory.clone(), None).await?;
    let credentials = serde_json::to_vec(&credentials).map_err(AcmeError::Account)?;
    store_credentials(registry, &entry(settings), ByteString(credentials)).await?;
    Ok(account)
}

fn read(cache: &Cache, settings: &AcmeSettings) -> Result<Option<AccountCredentials>, AcmeError> {
    let secret = cache.get(&SECRET, Some(NAMESPACE), NAME).and_then(|secret| secret.object.decode::<v1::Secret>().ok());
    let stored = secret.and_then(|secret| secret.data?.remove(&entry(settings)));
    stored.map(|stored| serde_json::from_slice(&stored.0)).transpose().map_err(AcmeError::Account)
}

async fn store_credentials(registry: &Registry, entry: &str, credentials: ByteString) -> Result<(), Status> {
    let (cx, target) = (RequestContext::internal(), Target::new(&SECRET, Some(NAMESPACE), NAME));
    let body = json!({"data": {entry: credentials}});
    registry.merge_or_create(&cx, &target, body, FIELD_MANAGER).await
}

/// Returns the account's key in the Secret: a hash, because Secret keys cannot contain a URL.
fn entry(settings: &AcmeSettings) -> String {
    let contact = settings.contact.as_deref().unwrap_or_default();
    hex(&Sha256::digest(format!("{} {contact}", settings.directory))[..8])
}
