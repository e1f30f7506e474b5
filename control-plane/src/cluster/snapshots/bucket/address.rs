//! Parses S3 addresses (`s3://BUCKET/PREFIX`) and server endpoints.

use std::fmt;
use std::str::FromStr;

use object_store::path::Path;
use reqwest::Url;
use xebec_apiserver::outbound::web::is_loopback;

const SCHEME: &str = "s3://";

/// The address of an object, or of a prefix, in a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub(super) bucket: String,
    pub(super) path: Path,
}

#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not s3://BUCKET or s3://BUCKET/PREFIX")]
pub struct AddressError(String);

impl Address {
    /// Whether `text` starts with `s3://`. It may still be invalid.
    pub fn has_s3_scheme(text: &str) -> bool {
        text.starts_with(SCHEME)
    }

    /// Appends a path segment.
    pub(super) fn join(&self, name: &str) -> Address {
        Address { bucket: self.bucket.clone(), path: self.path.clone().join(name) }
    }

    /// Returns the last path segment.
    pub fn name(&self) -> Option<&str> {
        self.path.filename()
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Address, AddressError> {
        let invalid = || AddressError(text.to_owned());
        let rest = text.strip_prefix(SCHEME).ok_or_else(invalid)?;
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        let is_bucket_char = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        if bucket.is_empty() || !bucket.bytes().all(is_bucket_char) {
            return Err(invalid());
        }
        Ok(Address { bucket: bucket.to_owned(), path: Path::parse(path).map_err(|_| invalid())? })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.path.is_root() { "" } else { "/" };
        write!(f, "{SCHEME}{}{slash}{}", self.bucket, self.path)
    }
}

/// An S3-compatible server, such as `https://minio.example:9000`. The scheme defaults to HTTPS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    url: Url,
    /// Whether the bucket name is part of the host name instead of the path.
    is_virtual_hosted: bool,
}

#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not https://HOST:PORT")]
pub struct EndpointError(String);

impl Endpoint {
    /// Whether the endpoint uses unencrypted HTTP.
    pub fn is_plaintext(&self) -> bool {
        self.url.scheme() == "http"
    }

    pub(super) fn is_loopback(&self) -> bool {
        is_loopback(&self.url)
    }

    /// Switches to virtual-hosted addressing (`BUCKET.HOST`). Returns `None` if the host is an IP address.
    pub fn virtual_hosted(self) -> Option<Endpoint> {
        self.url.domain().is_some().then_some(Endpoint { is_virtual_hosted: true, ..self })
    }

    /// Returns the bucket's URL if virtual-hosted addressing is used.
    pub(super) fn virtual_host_url(&self, bucket: &str) -> Option<String> {
        self.is_virtual_hosted.then(|| self.to_string().replacen("://", &format!("://{bucket}."), 1))
    }
}

impl FromStr for Endpoint {
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Endpoint, EndpointError> {
        let with_scheme = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
        let url = Url::parse(&with_scheme).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        // Credentials are configured separately, and a path would be prepended to every object's path.
        let is_anonymous = |url: &Url| url.username().is_empty() && url.password().is_none();
        let is_server = |url: &Url| is_anonymous(url) && url.path() == "/" && url.query().is_none();
        url.filter(is_server)
            .map(|url| Endpoint { url, is_virtual_hosted: false })
            .ok_or_else(|| EndpointError(text.to_owned()))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.url.as_str().trim_end_matches('/'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_round_trips_and_rejects_invalid_input() {
        for text in ["s3://backups", "s3://backups/xebec/prod", "s3://my.old_Bucket/a-b"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        let prefix: Address = "s3://backups/xebec/".parse().unwrap();
        assert_eq!((prefix.to_string().as_str(), prefix.name()), ("s3://backups/xebec", Some("xebec")));
        assert_eq!(prefix.join("a.snap").to_string(), "s3://backups/xebec/a.snap");
        for text in ["", "backups", "s3://", "s3:///x", "https://backups/x", "s3://a b/x", "s3://a/x//y", "s3://a/../b"]
        {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

    #[test]
    fn endpoint_accepts_only_scheme_host_and_port() {
        for (text, expected, is_loopback) in [
            ("https://minio.example:9000", "https://minio.example:9000", false),
            ("minio:9000", "https://minio:9000", false),
            ("http://127.0.0.1:9000/", "http://127.0.0.1:9000", true),
            ("http://[::1]:9000", "http://[::1]:9000", true),
        ] {
            let endpoint: Endpoint = text.parse().unwrap();
            assert_eq!((endpoint.to_string().as_str(), endpoint.is_loopback()), (expected, is_loopback), "{text}");
        }
        for text in ["", "ftp://minio", "https://key:secret@minio", "https://minio/bucket", "https://minio/?x=1"] {
            assert!(text.parse::<Endpoint>().is_err(), "{text}");
        }
    }
}
