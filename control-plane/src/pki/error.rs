//! Errors of certificates, keys and their files.

use std::io;
use std::path::PathBuf;

use xebec_proto::tls::TlsError;

/// A certificate or key could not be generated, read or stored.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A key or certificate could not be generated or parsed.
    #[error("cannot generate or parse the {what}")]
    Certificate {
        /// The affected object, such as `CA certificate`.
        what: &'static str,
        #[source]
        source: rcgen::Error,
    },
    /// A file could not be read or written.
    #[error("cannot {operation} {}", path.display())]
    File {
        /// `read`, `write`, `create`, `remove`.
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A name is neither an IP address nor a DNS name.
    #[error("{name:?} is neither an IP address nor a DNS name")]
    Name { name: String },
    /// rustls rejected one of our certificates or keys.
    #[error("TLS cannot use the {what}")]
    Tls {
        /// The affected object, such as `CA certificate`.
        what: &'static str,
        #[source]
        source: rustls::Error,
    },
    /// The PEM text is invalid.
    #[error("the {what} is not valid PEM")]
    Pem {
        /// The affected object, such as `CA certificate`.
        what: &'static str,
        #[source]
        source: TlsError,
    },
    /// A ServiceAccount token key is corrupt or of the wrong type.
    #[error("the service account key (pki/service-account.key) is not an ECDSA P-256 key in PKCS#8 and PEM")]
    TokenKey,
    /// A certificate's dates or names cannot be read.
    #[error("the {what} is not X.509")]
    Unreadable {
        /// The affected object, such as `CA certificate`.
        what: &'static str,
    },
}

impl PkiError {
    pub(crate) fn certificate(description: &'static str) -> impl FnOnce(rcgen::Error) -> Self {
        move |source| Self::Certificate { what: description, source }
    }

    pub(crate) fn tls(description: &'static str) -> impl FnOnce(rustls::Error) -> Self {
        move |source| Self::Tls { what: description, source }
    }

    pub(crate) fn pem(description: &'static str) -> impl FnOnce(TlsError) -> Self {
        move |source| Self::Pem { what: description, source }
    }
}
