//! Who we are to a store: from a file that only its owner may read, or from the environment. Both have the names that AWS' tools use.
//!
//! Besides fixed keys they may name a role. The instance metadata service is asked only if they say so: a master whose keys were
//! forgotten reports that at once, and does not wait for an address that may not exist.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use object_store::aws::AmazonS3ConfigKey as Key;

use super::super::error::SnapshotError;
use crate::outbound::web::is_here;

/// The section of the file that counts, as what stands before any section does.
const SECTION: &str = "[default]";
const FOR_OTHERS: u32 = 0o077;

/// No Debug: it would show secrets.
#[derive(PartialEq, Eq)]
pub(super) enum Credentials {
    /// An access key. One that expires has a session token.
    Keys { id: String, secret: String, session: Option<String> },
    /// A role that STS grants for the OpenID Connect token in a file.
    WebIdentity { role: String, token_file: String, sts_endpoint: Option<String> },
    /// The role of this EC2 instance, from the metadata service (IMDSv2).
    Instance { endpoint: Option<String> },
}

impl Credentials {
    /// From the file if there is one. Read each time that they are needed, so that new ones take effect at once.
    pub(super) fn read(file: Option<&Path>, address: &impl ToString) -> Result<Credentials, SnapshotError> {
        let Some(path) = file else {
            let variable = |name: &str| {
                std::env::var(format!("AWS_{}", name.trim_start_matches("aws_").to_ascii_uppercase())).ok()
            };
            return Credentials::of(variable)
                .ok_or_else(|| SnapshotError::NoCredentials { address: address.to_string() });
        };
        let failed = |source| SnapshotError::File { operation: "read", path: path.to_owned(), source };
        let mode = path.metadata().map_err(failed)?.permissions().mode();
        if mode & FOR_OTHERS != 0 {
            return Err(SnapshotError::OpenCredentials { path: path.to_owned() });
        }
        let text = std::fs::read_to_string(path).map_err(failed)?;
        let found = Credentials::of(|name| value(&text, name));
        found.ok_or_else(|| SnapshotError::BadCredentials { path: path.to_owned() })
    }

    fn of(value: impl Fn(&str) -> Option<String>) -> Option<Credentials> {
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
        let is_wanted = endpoint.is_some() || value("credential_source").as_deref() == Some("Ec2InstanceMetadata");
        is_wanted.then_some(Credentials::Instance { endpoint })
    }

    /// Whether they are fetched without a proxy: that would answer with its own machine's role, or reach its own loopback.
    pub(super) fn is_local(&self) -> bool {
        match self {
            Credentials::WebIdentity { sts_endpoint, .. } => {
                sts_endpoint.as_ref().and_then(|url| url.parse().ok()).is_some_and(|url| is_here(&url))
            }
            Credentials::Keys { .. } | Credentials::Instance { .. } => true,
        }
    }

    /// As the library's settings.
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
    let mut counts = true;
    let lines = text.lines().map(str::trim).filter(|line| {
        if line.starts_with('[') {
            counts = *line == SECTION;
        }
        counts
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
    fn a_file_of_aws_tools_is_understood() {
        let plain = "aws_access_key_id = key\naws_secret_access_key=a=b\n";
        let several = "[other]\naws_access_key_id = no\naws_secret_access_key = no\n[default]\n# ours\naws_access_key_id = key\n\
                       aws_secret_access_key = a=b\naws_session_token = t\n[last]\naws_session_token = no\n";
        for (text, session) in [(plain, None), (several, Some("t".to_owned()))] {
            let expect = Credentials::Keys { id: "key".to_owned(), secret: "a=b".to_owned(), session };
            assert!(read(text, 0o600).unwrap_or_else(|error| panic!("{error}")) == expect, "{text}");
        }
    }

    #[test]
    fn half_of_them_and_what_others_may_read_is_refused() {
        for text in ["", "aws_access_key_id = key\n", "aws_access_key_id = key\naws_secret_access_key =\n"] {
            assert!(matches!(read(text, 0o600), Err(SnapshotError::BadCredentials { .. })), "{text}");
        }
        let good = "aws_access_key_id = key\naws_secret_access_key = secret\n";
        assert!(matches!(read(good, 0o640), Err(SnapshotError::OpenCredentials { .. })));
    }

    #[test]
    fn a_role_is_used_only_where_it_is_named_and_there_are_no_keys() {
        let instance = "credential_source = Ec2InstanceMetadata\n";
        assert!(matches!(read(instance, 0o600), Ok(Credentials::Instance { endpoint: None })));
        for other in ["aws_access_key_id = key\n", "role_arn = arn:aws:iam::1:role/other\n"] {
            assert!(read(&format!("{instance}{other}"), 0o600).is_err(), "{other}");
        }
    }
}
