//! Kubelet image credential providers: executables that return registry credentials. Cloud registries need them,
//! because their passwords expire within hours.
//!
//! ```yaml
//! apiVersion: kubelet.config.k8s.io/v1
//! kind: CredentialProviderConfig
//! providers:
//! - name: ecr-credential-provider
//!   apiVersion: credentialprovider.kubelet.k8s.io/v1
//!   matchImages: ["*.dkr.ecr.*.amazonaws.com"]
//!   defaultCacheDuration: 12h
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use xebec_model::cel::parse_duration;
use xebec_model::status::Status;

use super::config::{ConfigError, ConfigTable};
use super::keyring::{Credential, Keyring, host_matches};

const GROUP: &str = "kubelet.config.k8s.io/";
const KIND: &str = "CredentialProviderConfig";
/// The supported API versions. Requests and responses are identical in all of them.
const VERSIONS: [&str; 3] = [
    "credentialprovider.kubelet.k8s.io/v1",
    "credentialprovider.kubelet.k8s.io/v1beta1",
    "credentialprovider.kubelet.k8s.io/v1alpha1",
];
const FIELDS: [&str; 7] =
    ["name", "matchImages", "defaultCacheDuration", "apiVersion", "args", "env", "tokenAttributes"];

/// A configured credential provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CredentialProvider {
    /// The name of its executable.
    pub name: String,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    images: Vec<String>,
    version: String,
    default_cache_duration: Duration,
}

/// A provider's parsed response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderResponse {
    pub keyring: Keyring,
    /// The cache key, one of [`cache_keys`], and the cache duration; `None` if the response must not be cached.
    pub kept: Option<(String, Duration)>,
}

/// The error for an invalid response. It never includes the credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderResponseError {
    #[error("the output is not a CredentialProviderResponse of {0}")]
    Other(String),
    #[error("invalid cacheKeyType {0:?} in the response: must be Image, Registry or Global")]
    Scope(String),
    #[error("invalid cacheDuration {0:?} in the response: must be a duration like 12h")]
    Time(String),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    api_version: String,
    kind: String,
    #[serde(default)]
    cache_key_type: String,
    cache_duration: Option<String>,
    auth: Option<BTreeMap<String, Credential>>,
}

/// Parses a configuration file and appends its providers.
pub fn add(providers: &mut Vec<CredentialProvider>, file: &str, text: &str) -> Result<(), ConfigError> {
    let broken = |status: Status| ConfigError { file: file.to_owned(), problem: status.message };
    let value: Value = xebec_model::encoding::decode::yaml(text.as_bytes()).map_err(broken)?;
    let root = ConfigTable::root(file, &value, &["apiVersion", "kind", "providers"])?;
    if root.text("kind")? != Some(KIND) {
        return Err(root.error("kind", &format!("must be {KIND}")));
    }
    if !root.text("apiVersion")?.is_some_and(|version| version.starts_with(GROUP)) {
        return Err(root.error("apiVersion", &format!("must be {GROUP}v1")));
    }
    for table in root.entries("providers", &FIELDS)? {
        let provider = provider(&table)?;
        if providers.iter().any(|other| other.name == provider.name) {
            return Err(table.error("name", "is already used by another provider"));
        }
        providers.push(provider);
    }
    Ok(())
}

fn provider(table: &ConfigTable<'_>) -> Result<CredentialProvider, ConfigError> {
    let text = |key: &str| -> Result<String, ConfigError> { Ok(table.text(key)?.unwrap_or_default().to_owned()) };
    let (name, version) = (text("name")?, text("apiVersion")?);
    if name.is_empty() || name.contains(['/', ' ']) || [".", ".."].contains(&name.as_str()) {
        return Err(table.error("name", "must be the name of an executable in the provider directory"));
    }
    if !VERSIONS.contains(&version.as_str()) {
        return Err(table.error("apiVersion", &format!("must be one of {}", VERSIONS.join(", "))));
    }
    if table.has("tokenAttributes") {
        return Err(table.error("tokenAttributes", "is not supported: providers do not receive service account tokens"));
    }
    let images = table.texts("matchImages")?;
    if images.is_empty() {
        return Err(table.error("matchImages", "must list at least one image pattern, such as *.azurecr.io"));
    }
    let default_cache_duration = duration_of(&text("defaultCacheDuration")?)
        .ok_or_else(|| table.error("defaultCacheDuration", "must be a duration like 12h"))?;
    let mut env = Vec::new();
    for entry in table.entries("env", &["name", "value"])? {
        env.push([entry.text("name")?, entry.text("value")?].map(|text| text.unwrap_or_default().to_owned()).into());
    }
    Ok(CredentialProvider { name, args: table.texts("args")?, env, images, version, default_cache_duration })
}

fn duration_of(text: &str) -> Option<Duration> {
    Duration::try_from(parse_duration(text)?).ok()
}

/// Returns the possible cache keys for a repository such as `docker.io/library/nginx`: the repository, its registry,
/// and the global key.
pub fn cache_keys(repository: &str) -> [String; 3] {
    [repository, repository.split('/').next().unwrap_or_default(), ""].map(str::to_owned)
}

/// Splits a name into host and path. The path retains its leading slash.
fn split(name: &str) -> (&str, &str) {
    name.find('/').map_or((name, ""), |slash| name.split_at(slash))
}

impl CredentialProvider {
    /// Whether the provider applies to a repository. A pattern must have the same port and be a prefix of the path.
    pub fn matches(&self, repository: &str) -> bool {
        let (host, path) = split(repository);
        self.images
            .iter()
            .map(|pattern| split(pattern))
            .any(|(pattern_host, pattern_path)| host_matches(pattern_host, host) && path.starts_with(pattern_path))
    }

    /// Builds the `CredentialProviderRequest`.
    pub fn request(&self, repository: &str) -> Vec<u8> {
        let request = json!({"apiVersion": self.version, "kind": "CredentialProviderRequest", "image": repository});
        request.to_string().into_bytes()
    }

    /// Parses the provider's output.
    pub fn parse_response(&self, repository: &str, output: &[u8]) -> Result<ProviderResponse, ProviderResponseError> {
        let malformed = || ProviderResponseError::Other(self.version.clone());
        let response: Response = serde_json::from_slice(output).map_err(|_| malformed())?;
        if response.api_version != self.version || response.kind != "CredentialProviderResponse" {
            return Err(malformed());
        }
        let [image, registry, global] = cache_keys(repository);
        let scope = match response.cache_key_type.as_str() {
            "Image" => image,
            "Registry" => registry,
            "Global" => global,
            word => return Err(ProviderResponseError::Scope(word.to_owned())),
        };
        let time = match response.cache_duration {
            Some(text) => duration_of(&text).ok_or(ProviderResponseError::Time(text))?,
            None => self.default_cache_duration,
        };
        let mut keyring = Keyring::default();
        response.auth.into_iter().flatten().for_each(|(key, credential)| keyring.add(&key, credential));
        Ok(ProviderResponse { keyring, kept: (!time.is_zero()).then_some((scope, time)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(provider: &Value) -> String {
        json!({"apiVersion": "kubelet.config.k8s.io/v1", "kind": KIND, "providers": [provider]}).to_string()
    }

    fn ecr() -> Value {
        json!({"name": "ecr", "apiVersion": VERSIONS[0], "defaultCacheDuration": "12h", "args": ["get"],
            "matchImages": ["*.dkr.ecr.*.amazonaws.com", "r.example.com:5000/team"],
            "env": [{"name": "AWS_PROFILE", "value": "node"}]})
    }

    fn read(provider: &Value) -> Result<CredentialProvider, String> {
        let mut providers = Vec::new();
        add(&mut providers, "providers.yaml", &config(provider)).map_err(|error| error.to_string())?;
        Ok(providers.remove(0))
    }

    #[test]
    fn provider_matches_its_image_patterns() {
        let provider = read(&ecr()).unwrap();
        assert_eq!((provider.args.join(" "), provider.env[0].1.as_str()), ("get".to_owned(), "node"));
        for (repository, expect) in [
            ("1.dkr.ecr.eu-west-1.amazonaws.com/app", true),
            ("dkr.ecr.eu-west-1.amazonaws.com/app", false),
            ("r.example.com:5000/team/app", true),
            ("r.example.com:5000/teams", true),
            ("r.example.com:5000/other", false),
            ("r.example.com/team/app", false),
        ] {
            assert_eq!(provider.matches(repository), expect, "{repository}");
        }
        let request: Value = serde_json::from_slice(&provider.request("r/app")).unwrap();
        assert_eq!(request, json!({"apiVersion": VERSIONS[0], "kind": "CredentialProviderRequest", "image": "r/app"}));
    }

    #[test]
    fn response_sets_the_cache_key_and_duration() {
        let provider = read(&ecr()).unwrap();
        let parse_response = |scope: &str, time: Value| {
            let auth = json!({"r.example.com": {"username": "AWS", "password": "secret"}});
            let response = json!({"apiVersion": VERSIONS[0], "kind": "CredentialProviderResponse", "auth": auth,
                "cacheKeyType": scope, "cacheDuration": time});
            provider.parse_response("r.example.com/team/app", response.to_string().as_bytes())
        };
        let cache = |scope: &str, time: Value| parse_response(scope, time).unwrap().kept;
        let hours = |hours: u64| Duration::from_secs(hours * 3600);
        assert_eq!(cache("Image", Value::Null), Some(("r.example.com/team/app".to_owned(), hours(12))));
        assert_eq!(cache("Registry", json!("6h0m0s")), Some(("r.example.com".to_owned(), hours(6))));
        assert_eq!(
            [cache("Global", json!("1h")), cache("Global", json!("0s"))],
            [Some((String::new(), hours(1))), None]
        );
        let found = parse_response("Image", Value::Null).unwrap().keyring.find("r.example.com", "team/app");
        assert_eq!((found[0].user.as_str(), found[0].password.as_str()), ("AWS", "secret"));
        assert_eq!(parse_response("Pod", Value::Null), Err(ProviderResponseError::Scope("Pod".to_owned())));
        let broken = provider.parse_response("r/app", b"secret").unwrap_err().to_string();
        assert_eq!(broken, format!("the output is not a CredentialProviderResponse of {}", VERSIONS[0]));
    }

    #[test]
    fn errors_name_the_file_field_and_expected_value() {
        let check = |field: &str, value: Value, expect: &str| {
            let mut provider = ecr();
            provider[field] = value;
            assert_eq!(read(&provider), Err(format!("providers.yaml: providers[0].{field} {expect}")));
        };
        check("name", json!("../ecr"), "must be the name of an executable in the provider directory");
        check("matchImages", json!([]), "must list at least one image pattern, such as *.azurecr.io");
        check("defaultCacheDuration", json!("long"), "must be a duration like 12h");
        let reason = "is not supported: providers do not receive service account tokens";
        check("tokenAttributes", json!({"cacheType": "Token"}), reason);
        let mut twice = vec![read(&ecr()).unwrap()];
        let error = add(&mut twice, "more.yaml", &config(&ecr())).unwrap_err().to_string();
        assert_eq!(error, "more.yaml: providers[0].name is already used by another provider");
        let error = add(&mut twice, "more.yaml", "kind: Pod").unwrap_err().to_string();
        assert_eq!(error, "more.yaml: kind must be CredentialProviderConfig");
    }
}
