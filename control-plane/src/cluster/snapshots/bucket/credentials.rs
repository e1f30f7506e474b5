//! Reads S3 credentials from a file that only its owner may read, or from the environment. Both use the setting names
//! of the AWS tools.
//!
//! The settings can specify a role instead of static keys. The instance metadata service is queried only if they
//! request it, so that a master with missing keys reports the error immediately instead of waiting for an address that
//! may not exist.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use object_store::aws::AmazonS3ConfigKey as Key;
use xebec_apiserver::outbound::web::is_loopback;

use super::super::error::SnapshotError;

/// The only section of the file that is read, along with any lines before the first section.
const SECTION: &str = "[default]";
const GROUP_OTHER_MODE_BITS: u32 = 0o077;

/// Does not implement `Debug`, which would print secrets.
#[derive(PartialEq, Eq)]
pub(super) enum Credentials {
    /// An access key. Temporary keys have a session token.
    Keys { id: String, secret: String, session: Option<String> },
    /// A role that STS grants for the OpenID Connect token in a file.
    WebIdentity { role: String, token_file: String, sts_endpoint: Option<String> },
    /// The role of this EC2 instance, from the metadata service (IMDSv2).
    Instance { endpoint: Option<String> },
}

impl Credentials {
    /// Reads from `file` if given, otherwise from the environment. Called on every use, so that new credentials take
    /// effect immediately.
    pub(super) fn read(file: Option<&Path>, address: &impl ToString) -> Result<Credentials, SnapshotError> {
        let Some(path) = file else {
            let variable = |name: &str| {
                std::env::var(format!("AWS_{}", name.trim_start_matches("aws_").to_ascii_uppercase())).ok()
            };
            return Credentials::from_lookup(variable)
                .ok_or_else(|| SnapshotError::NoCredentials { address: address.to_string() });
        };
        let failed = |source| SnapshotError::File { operation: "read", path: path.to_owned(), source };
        let mode = path.metadata().map_err(failed)?.permissions().mode();
        if mode & GROUP_OTHER_MODE_BITS != 0 {
            return Err(SnapshotError::OpenCredentials { path: path.to_owned() });
        }
        let text = std::fs::read_to_string(path).map_err(failed)?;
        let found = Credentials::from_lookup(|name| value(&text, name));
        found.ok_or_else(|| SnapshotError::BadCredentials { path: path.to_owned() })
    }

    fn from_lookup(value: impl Fn(&str) -> Option<String>) -> Option<Credentials> {
        let value = |name| value(name).filter(|value| !value.is_empty());
        match (value("aws_access_key_id"), value("aws_secret_access_key")) {
            (None, None) => {}
            (id, secret) => {
                return Some(Credentials::Keys { id: id?, secret: secret?, session: value("aws_session_token") });
            }
        }
        if let Some(role) = value("role_arn") {
            let (token_file, sts_endpoint) = (value("web_identity_token_file")?, value("endpoint_url_sts"));
            return Some(Credentials::WebIdentity { role, token_file, sts_endpoint });
        }
        let endpoint = value("ec2_metadata_service_endpoint").map(|url| url.trim_end_matches('/').to_owned());
        let is_requested = endpoint.is_some() || value("credential_source").as_deref() == Some("Ec2InstanceMetadata");
        is_requested.then_some(Credentials::Instance { endpoint })
    }

    /// Whether credentials must be fetched without a proxy. A proxy would return the role of its own machine, or
    /// connect to its own loopback address.
    pub(super) fn bypasses_proxy(&self) -> bool {
        match self {
            Credentials::WebIdentity { sts_endpoint, .. } => {
                sts_endpoint.as_ref().and_then(|url| url.parse().ok()).is_some_and(|url| is_loopback(&url))
            }
            Credentials::Keys { .. } | Credentials::Instance { .. } => true,
        }
    }

    /// Converts the credentials to `object_store` settings.
    pub(super) fn settings(self) -> impl Iterator<Item = (Key, String)> {
        let settings = match self {
            Credentials::Keys { id, secret, session } => {
                vec![(Key::AccessKeyId, Some(id)), (Key::SecretAccessKey, Some(secret)), (Key::Token, session)]
            }
            Credentials::WebIdentity { role, token_file, sts_endpoint } => vec![
                (Key::RoleArn, Some(role)),
                (Key::WebIdentityTokenFile, Some(token_file)),
                (Key::StsEndpoint, sts_endpoint),
            ],
            Credentials::Instance { endpoint } => vec![(Key::MetadataEndpoint, endpoint)],
        };
        settings.into_iter().filter_map(|(key, value)| Some((key, value?)))
    }
}

fn value(text: &str, name: &str) -> Option<String> {
    let mut in_default_section = true;
    let lines = text.lines().map(str::trim).filter(|line| {
        if line.starts_with('[') {
            in_default_section = *line == SECTION;
        }
        in_default_section
    });
    let mut values = lines.filter_map(|line| line.split_once('='));
    values.find(|(found, _)| found.trim() == name).map(|(_, value)| value.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};

    use super::*;

    fn read(text: &str, mode: u32) -> Result<Credentials, SnapshotError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        set_permissions(file.path(), Permissions::from_mode(mode)).unwrap();
        Credentials::read(Some(file.path()), &"s3://backups")
    }

    #[test]
    fn parses_aws_credentials_file() {
        let plain = "aws_access_key_id = key\naws_secret_access_key=a=b\n";
        let several = "[other]\naws_access_key_id = no\naws_secret_access_key = no\n[default]\n# ours\naws_access_key_id = key\n\
                       aws_secret_access_key = a=b\naws_session_token = t\n[last]\naws_session_token = no\n";
        for (text, session) in [(plain, None), (several, Some("t".to_owned()))] {
            let expected = Credentials::Keys { id: "key".to_owned(), secret: "a=b".to_owned(), session };
            assert!(read(text, 0o600).unwrap_or_else(|error| panic!("{error}")) == expected, "{text}");
        }
    }

    #[test]
    fn rejects_incomplete_or_group_readable_credentials() {
        for text in ["", "aws_access_key_id = key\n", "aws_access_key_id = key\naws_secret_access_key =\n"] {
            assert!(matches!(read(text, 0o600), Err(SnapshotError::BadCredentials { .. })), "{text}");
        }
        let good = "aws_access_key_id = key\naws_secret_access_key = secret\n";
        assert!(matches!(read(good, 0o640), Err(SnapshotError::OpenCredentials { .. })));
    }

    #[test]
    fn instance_role_is_used_only_if_requested_and_no_keys_are_set() {
        let instance = "credential_source = Ec2InstanceMetadata\n";
        assert!(matches!(read(instance, 0o600), Ok(Credentials::Instance { endpoint: None })));
        for other in ["aws_access_key_id = key\n", "role_arn = arn:aws:iam::1:role/other\n"] {
            assert!(read(&format!("{instance}{other}"), 0o600).is_err(), "{other}");
        }
    }
}
