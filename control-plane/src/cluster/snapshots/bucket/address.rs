//! Where a store is, and what in it: `s3://BUCKET/PREFIX`, and the server that has it.

use std::fmt;
use std::str::FromStr;

use object_store::path::Path;
use reqwest::Url;

use crate::outbound::web::is_here;

const SCHEME: &str = "s3://";

/// An object of a store, or the folder of many.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    pub(super) bucket: String,
    pub(super) path: Path,
}

/// A text that is no address in a store.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not s3://BUCKET or s3://BUCKET/PREFIX")]
pub struct AddressError(String);

impl Address {
    /// Whether a text is meant as one.
    pub fn is_meant(text: &str) -> bool {
        text.starts_with(SCHEME)
    }

    /// What is below it under this name.
    pub(super) fn join(&self, name: &str) -> Address {
        Address { bucket: self.bucket.clone(), path: self.path.clone().join(name) }
    }

    /// The last part of its path.
    pub fn name(&self) -> Option<&str> {
        self.path.filename()
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Address, AddressError> {
        let refused = || AddressError(text.to_owned());
        let rest = text.strip_prefix(SCHEME).ok_or_else(refused)?;
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        let is_name = |letter: u8| letter.is_ascii_alphanumeric() || b".-_".contains(&letter);
        if bucket.is_empty() || !bucket.bytes().all(is_name) {
            return Err(refused());
        }
        Ok(Address { bucket: bucket.to_owned(), path: Path::parse(path).map_err(|_| refused())? })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.path.is_root() { "" } else { "/" };
        write!(f, "{SCHEME}{}{slash}{}", self.bucket, self.path)
    }
}

/// A server that speaks S3: `https://minio.example:9000`, without a scheme by HTTPS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    url: Url,
    /// Whether a bucket is a part of the host name, and not of the path.
    is_virtual_hosted: bool,
}

/// A text that is no such server.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not https://HOST:PORT")]
pub struct EndpointError(String);

impl Endpoint {
    /// Whether what goes there can be read on the way.
    pub fn is_plain(&self) -> bool {
        self.url.scheme() == "http"
    }

    /// Whether it is on this machine.
    pub(super) fn is_loopback(&self) -> bool {
        is_here(&self.url)
    }

    /// The same server, whose buckets are addressed as `BUCKET.HOST`. `None` if it has an IP address and no name.
    pub fn virtual_hosted(self) -> Option<Endpoint> {
        self.url.domain().is_some().then_some(Endpoint { is_virtual_hosted: true, ..self })
    }

    /// The URL of a bucket, if it has a host name of its own.
    pub(super) fn host_of(&self, bucket: &str) -> Option<String> {
        self.is_virtual_hosted.then(|| self.to_string().replacen("://", &format!("://{bucket}."), 1))
    }
}

impl FromStr for Endpoint {
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Endpoint, EndpointError> {
        let whole = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
        let url = Url::parse(&whole).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        // Credentials have a place of their own, and a path would become a part of each object's.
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
    fn an_address_is_read_as_it_is_written() {
        for text in ["s3://backups", "s3://backups/xebec/prod", "s3://my.old_Bucket/a-b"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        let folder: Address = "s3://backups/xebec/".parse().unwrap();
        assert_eq!((folder.to_string().as_str(), folder.name()), ("s3://backups/xebec", Some("xebec")));
        assert_eq!(folder.join("a.snap").to_string(), "s3://backups/xebec/a.snap");
        for text in ["", "backups", "s3://", "s3:///x", "https://backups/x", "s3://a b/x", "s3://a/x//y", "s3://a/../b"]
        {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

    #[test]
    fn an_endpoint_is_a_server_and_nothing_more() {
        for (text, expect, is_loopback) in [
            ("https://minio.example:9000", "https://minio.example:9000", false),
            ("minio:9000", "https://minio:9000", false),
            ("http://127.0.0.1:9000/", "http://127.0.0.1:9000", true),
            ("http://[::1]:9000", "http://[::1]:9000", true),
        ] {
            let endpoint: Endpoint = text.parse().unwrap();
            assert_eq!((endpoint.to_string().as_str(), endpoint.is_loopback()), (expect, is_loopback), "{text}");
        }
        for text in ["", "ftp://minio", "https://key:secret@minio", "https://minio/bucket", "https://minio/?x=1"] {
            assert!(text.parse::<Endpoint>().is_err(), "{text}");
        }
    }
}
