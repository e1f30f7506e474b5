//! The ACME configuration in the ConfigMap `kube-system/xebec-acme`.

use xebec_apiserver::cache::Cache;
use xebec_kinds::kinds::CONFIG_MAP;
use xebec_model::certificates::acme::{NAMESPACE, SETTINGS_CONFIG_MAP};
use xebec_model::value::text;

/// The CA that issues the certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AcmeSettings {
    /// The URL of the ACME directory.
    pub(super) directory: String,
    /// The account's contact, as a URL.
    pub(super) contact: Option<String>,
    /// The PEM CA bundle for verifying the ACME server. If unset, the system's roots are used.
    pub(super) ca_bundle: Option<String>,
}

impl AcmeSettings {
    /// Returns `None` if the ConfigMap does not exist, which disables ACME.
    pub(super) fn read(cache: &Cache) -> Option<AcmeSettings> {
        let map = cache.get(&CONFIG_MAP, Some(NAMESPACE), SETTINGS_CONFIG_MAP)?.to_value();
        let field = |pointer: &str| text(&map, pointer).map(|text| text.trim().to_owned());
        let contact = field("/data/contact");
        Some(AcmeSettings {
            directory: field("/data/directory").unwrap_or_default(),
            contact: contact.map(|text| if text.contains(':') { text } else { format!("mailto:{text}") }),
            ca_bundle: field("/data/ca.crt"),
        })
    }
}
