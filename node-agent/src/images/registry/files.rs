//! The node's registry configuration files. They are read on every pull, so changes take effect immediately and errors
//! in them are reported on the pod that waits for the image.

use std::collections::BTreeSet;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};

use xebec_node_plan::images::registry::endpoint::Endpoint;
use xebec_node_plan::images::registry::hosts::{config_dirs, endpoints, with_certificates};
use xebec_node_plan::images::registry::keyring::Keyring;
use xebec_node_plan::images::registry::providers;
use xebec_node_plan::images::registry::providers::CredentialProvider;
use xebec_node_plan::images::registry::registries::Registries;

use super::error::PullError;

/// Paths of the configuration files. A missing file counts as empty.
#[derive(Clone, Debug)]
pub struct RegistryFiles {
    /// Mirrors and credentials, in the format of k3s.
    pub registries: PathBuf,
    /// Contains a directory per registry with a `hosts.toml` or certificates, in containerd's format. Takes precedence
    /// over `registries`.
    pub hosts: PathBuf,
    /// The node's own credentials, as `docker login` writes them.
    pub credentials: PathBuf,
    /// Whether to fall back to the registry itself when its mirrors in `registries.yaml` fail.
    pub default_endpoint: bool,
    /// Credential provider plugins.
    pub providers: Option<ProviderFiles>,
}

/// Paths for credential provider plugins. They must exist.
#[derive(Clone, Debug)]
pub struct ProviderFiles {
    /// A `CredentialProviderConfig`, or a directory of several.
    pub config: PathBuf,
    /// The directory with the plugin binaries.
    pub programs: PathBuf,
}

impl ProviderFiles {
    /// Returns the files that configure the providers.
    fn configs(&self) -> Result<Vec<PathBuf>, PullError> {
        if !self.config.is_dir() {
            return Ok(vec![self.config.clone()]);
        }
        let is_config = |name: &String| [".json", ".yaml", ".yml"].iter().any(|extension| name.ends_with(extension));
        Ok(file_names(&self.config)?.iter().filter(|name| is_config(name)).map(|name| self.config.join(name)).collect())
    }
}

impl Default for RegistryFiles {
    fn default() -> RegistryFiles {
        RegistryFiles {
            registries: PathBuf::from("/etc/xebec/registries.yaml"),
            hosts: PathBuf::from("/etc/xebec/certs.d"),
            credentials: PathBuf::from("/etc/xebec/config.json"),
            default_endpoint: true,
            providers: None,
        }
    }
}

impl RegistryFiles {
    /// Returns a registry's endpoints in the order in which they are tried.
    pub(super) fn endpoints(&self, registry: &str) -> Result<Vec<Endpoint>, PullError> {
        for dir in config_dirs(registry).iter().map(|name| self.hosts.join(name)) {
            let path = dir.join("hosts.toml");
            if let Some(text) = read(&path)? {
                return Ok(endpoints(&path.display().to_string(), &text, registry)?);
            }
            if let Some(endpoint) = with_certificates(&dir, &file_names(&dir)?, registry) {
                return Ok(vec![endpoint]);
            }
        }
        Ok(self.registries()?.endpoints(registry, self.default_endpoint))
    }

    fn registries(&self) -> Result<Registries, PullError> {
        let text = read(&self.registries)?.unwrap_or_default();
        Ok(Registries::read(&self.registries.display().to_string(), &text)?)
    }

    /// Reads the node's own credentials.
    pub(super) fn keyring(&self) -> Result<Keyring, PullError> {
        let mut keyring = Keyring::default();
        if let Some(text) = read(&self.credentials)? {
            let added = keyring.add_config(text.as_bytes());
            added.map_err(|reason| PullError::Credentials { path: self.credentials.clone(), reason })?;
        }
        Ok(keyring)
    }

    /// Returns each credential provider with the path of its binary.
    pub(super) fn providers(&self) -> Result<Vec<(PathBuf, CredentialProvider)>, PullError> {
        let Some(files) = &self.providers else { return Ok(Vec::new()) };
        let mut providers = Vec::new();
        for path in files.configs()? {
            let text = std::fs::read_to_string(&path);
            let text = text.map_err(|source| PullError::File { path: path.clone(), source })?;
            providers::add(&mut providers, &path.display().to_string(), &text)?;
        }
        Ok(providers.into_iter().map(|provider| (files.programs.join(&provider.name), provider)).collect())
    }

    /// Validates the files that apply to all registries, so that errors are found before a pod needs them.
    pub fn check(&self) -> Result<(), PullError> {
        self.registries()?;
        for (binary, _) in self.providers()? {
            std::fs::metadata(&binary).map_err(|source| PullError::File { path: binary, source })?;
        }
        self.keyring().map(drop)
    }
}

/// Returns the file names in a directory. A missing directory counts as empty.
fn file_names(dir: &Path) -> Result<BTreeSet<String>, PullError> {
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if is_absent(&error) => return Ok(BTreeSet::new()),
        Err(source) => return Err(PullError::File { path: dir.to_owned(), source }),
    };
    Ok(entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect())
}

fn is_absent(error: &Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

fn read(path: &Path) -> Result<Option<String>, PullError> {
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if is_absent(&error) => Ok(None),
        Err(source) => Err(PullError::File { path: path.to_owned(), source }),
    }
}
