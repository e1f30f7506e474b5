//! The address and certificate at which a master serves the web console.

use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use axum::Router;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use xebec_control_plane::server::Master;
use xebec_proto::task;
use xebec_proto::tls::{certificates, private_key, provider};

use crate::args::ServerArguments;
use crate::settings;

const RELOAD_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct ConsoleSettings {
    pub(crate) address: SocketAddr,
    url: Option<String>,
    certificate: Option<Arc<CertificateFiles>>,
}

impl ConsoleSettings {
    /// Returns `None` if the master serves no console.
    pub(crate) fn read(settings: &ServerArguments) -> Result<Option<Self>> {
        let files = (settings.console_cert_file.clone(), settings.console_key_file.clone());
        let url = settings.console_url.as_deref().map(https_origin).transpose()?;
        let address = match settings.console_listen.as_deref() {
            None if files != (None, None) || url.is_some() => {
                bail!("--console-url, --console-cert-file and --console-key-file need --console-listen")
            }
            None | Some("none") => return Ok(None),
            Some(text) => settings::parse("console-listen", text, "ADDRESS:PORT, for example 0.0.0.0:6480, or `none`")?,
        };
        let certificate = match files {
            (None, None) => None,
            (Some(chain), Some(key)) => {
                Some(Arc::new(CertificateFiles { current: RwLock::new(load(&chain, &key)?), chain, key }))
            }
            _ => bail!("--console-cert-file and --console-key-file must be set together"),
        };
        Ok(Some(Self { address, url, certificate }))
    }

    /// Called before the master starts, so that a port conflict leaves no half-made cluster.
    pub(super) fn bind(self) -> Result<ConsoleListener> {
        let tcp = TcpListener::bind(self.address).with_context(|| format!("--console-listen {}", self.address))?;
        tcp.set_nonblocking(true)?;
        if let Some(files) = self.certificate.clone() {
            task::spawn(files.reload());
        }
        Ok(ConsoleListener {
            tcp,
            url: self.url,
            certificate: self.certificate.map(|files| files as Arc<dyn ResolvesServerCert>),
        })
    }
}

pub(crate) fn https_origin(url: &str) -> Result<String> {
    let origin = url.trim_end_matches('/');
    let authority = origin.strip_prefix("https://").and_then(|rest| rest.parse::<http::uri::Authority>().ok());
    ensure!(authority.is_some(), "--console-url {url:?} must be https://HOST or https://HOST:PORT, without a path");
    Ok(origin.to_owned())
}

pub(super) struct ConsoleListener {
    tcp: TcpListener,
    url: Option<String>,
    certificate: Option<Arc<dyn ResolvesServerCert>>,
}

impl ConsoleListener {
    /// Serves until `master` stops. The port stays bound for the next master of this process.
    pub(super) fn serve(&self, master: &Master, app: Router) -> Result<()> {
        master.serve_console(self.tcp.try_clone()?.try_into()?, self.certificate.clone(), self.url.clone(), app)?;
        tracing::info!(address = %self.tcp.local_addr()?, "serving the web console; sign in with `xebec console --remote`");
        Ok(())
    }
}

#[derive(Debug)]
struct CertificateFiles {
    chain: PathBuf,
    key: PathBuf,
    current: RwLock<Arc<CertifiedKey>>,
}

impl CertificateFiles {
    async fn reload(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            match load(&self.chain, &self.key) {
                Ok(loaded) => *self.current.write().unwrap_or_else(PoisonError::into_inner) = loaded,
                Err(error) => {
                    tracing::warn!(error = format!("{error:#}"), "the console keeps its previous certificate")
                }
            }
        }
    }
}

impl ResolvesServerCert for CertificateFiles {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current.read().unwrap_or_else(PoisonError::into_inner).clone())
    }
}

fn load(chain: &Path, key: &Path) -> Result<Arc<CertifiedKey>> {
    let chain_flag = || format!("--console-cert-file {}", chain.display());
    let key_flag = || format!("--console-key-file {}", key.display());
    let chain = certificates(&std::fs::read(chain).with_context(chain_flag)?).with_context(chain_flag)?;
    let key = private_key(&std::fs::read(key).with_context(key_flag)?).with_context(key_flag)?;
    let certified = CertifiedKey::from_der(chain, key, &provider());
    Ok(Arc::new(certified.with_context(|| format!("cannot use {} with {}", key_flag(), chain_flag()))?))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(settings: Value) -> Result<Option<ConsoleSettings>> {
        ConsoleSettings::read(&serde_json::from_value(settings).unwrap())
    }

    #[test]
    fn console_is_off_by_default_and_errors_name_their_flag() {
        assert!(read(json!({})).unwrap().is_none());
        for (settings, message) in [
            (json!({"console-listen": "6480"}), "ADDRESS:PORT"),
            (json!({"console-key-file": "k"}), "need --console-listen"),
            (json!({"console-listen": "[::]:1", "console-key-file": "k"}), "together"),
            (
                json!({"console-listen": "[::]:1", "console-key-file": "k", "console-cert-file": "c"}),
                "--console-cert-file c",
            ),
        ] {
            assert!(read(settings).err().unwrap().to_string().contains(message), "{message}");
        }
    }

    #[test]
    fn url_must_be_an_https_origin() {
        assert_eq!(https_origin("https://[::1]:8443/").unwrap(), "https://[::1]:8443");
        for url in ["", "console.example", "http://a", "https://", "https://a/console", "https://a#b"] {
            assert!(https_origin(url).is_err(), "{url}");
        }
    }
}
