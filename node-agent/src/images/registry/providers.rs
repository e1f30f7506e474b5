//! Runs kubelet credential provider plugins, and caches their credentials until they expire.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use xebec_node_host::subprocess;
use xebec_node_host::subprocess::SubprocessError;
use xebec_node_plan::images::ImageName;
use xebec_node_plan::images::registry::keyring::Keyring;
use xebec_node_plan::images::registry::providers::{
    CredentialProvider, ProviderResponse, ProviderResponseError, cache_keys,
};

/// The same timeout as the kubelet's.
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(60);
/// The agent's own environment variables may contain a token, so they are not passed on.
const AGENT_ENV_PREFIX: &[u8] = b"XEBEC_";

/// An error getting credentials from a provider.
#[derive(Debug, thiserror::Error)]
enum ProviderError {
    #[error(transparent)]
    Exec(#[from] SubprocessError),
    #[error("the provider failed ({status}): {stderr}")]
    Failed { status: std::process::ExitStatus, stderr: String },
    #[error(transparent)]
    Response(#[from] ProviderResponseError),
}

/// Cached credentials with their expiry, keyed by provider name and scope.
#[derive(Default)]
pub(super) struct CredentialProviders(Mutex<BTreeMap<(String, String), (Instant, Keyring)>>);

impl CredentialProviders {
    /// Returns the providers' credentials for an image. A provider that fails is skipped: another one may suffice, or
    /// the image may be public.
    pub(super) async fn keyring(&self, providers: Vec<(PathBuf, CredentialProvider)>, image: &ImageName) -> Keyring {
        let repository = format!("{}/{}", image.registry, image.repository);
        let mut keyring = Keyring::default();
        for (binary, provider) in providers.iter().filter(|(_, provider)| provider.matches(&repository)) {
            if let Some(cached) = self.cached_keyring(provider, &repository) {
                keyring.join(cached);
                continue;
            }
            match run_provider(binary, provider, &repository).await {
                Ok(response) => {
                    self.store(provider, &response);
                    keyring.join(response.keyring);
                }
                Err(error) => {
                    tracing::warn!(provider = provider.name, image = repository, %error, "credential provider returned no credentials");
                }
            }
        }
        keyring
    }

    fn cached_keyring(&self, provider: &CredentialProvider, repository: &str) -> Option<Keyring> {
        let (cache, now) = (self.lock(), Instant::now());
        let unexpired = |scope| cache.get(&(provider.name.clone(), scope)).filter(|(until, _)| *until > now);
        cache_keys(repository).into_iter().find_map(unexpired).map(|(_, keyring)| keyring.clone())
    }

    fn store(&self, provider: &CredentialProvider, response: &ProviderResponse) {
        let (mut cache, now) = (self.lock(), Instant::now());
        cache.retain(|_, (until, _)| *until > now);
        let until = response.kept.clone().and_then(|(scope, time)| Some((scope, now.checked_add(time)?)));
        if let Some((scope, until)) = until {
            cache.insert((provider.name.clone(), scope), (until, response.keyring.clone()));
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, String), (Instant, Keyring)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs a provider. It inherits the environment, as under the kubelet, because cloud providers' plugins read proxy and
/// account settings from it.
async fn run_provider(
    binary: &Path,
    provider: &CredentialProvider,
    repository: &str,
) -> Result<ProviderResponse, ProviderError> {
    let mut command = subprocess::command(binary);
    command.envs(std::env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(AGENT_ENV_PREFIX)));
    command.args(&provider.args).envs(provider.env.iter().cloned());
    let finished = subprocess::run(command, &provider.request(repository), PROVIDER_TIMEOUT).await?;
    if !finished.status.success() {
        return Err(ProviderError::Failed { status: finished.status, stderr: finished.stderr_text() });
    }
    Ok(provider.parse_response(repository, &finished.output)?)
}
