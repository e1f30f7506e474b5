//! Deprecated aliases that keep renamed and moved exports working.

use std::time::Duration;

use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;

use crate::connection_limit::{ConnectionLimiter, FirstRequest};
use crate::member::PeerIdentity;
use crate::metrics::Histogram;
use crate::node_tls::NodeKey;
use crate::session::HeartbeatInterval;
use crate::token::JoinToken;
use crate::v1::Certificate;
use crate::validity::{ExpiryStatus, Validity};

#[deprecated(note = "use `xebec_proto::connection_limit`")]
pub mod callers {
    pub use crate::connection_limit::ConnectionLimiter as Callers;
    pub use crate::connection_limit::*;
}
#[deprecated(note = "use `xebec_proto::node_tls`")]
pub mod neighbour {
    pub use crate::node_tls::IMAGES_ALPN as IMAGES;
    pub use crate::node_tls::*;
}

pub(crate) mod deprecated_datagrams_aliases {
    #[deprecated(note = "use `ReceiveBatch`")]
    pub use crate::datagrams::ReceiveBatch as Inbox;
}

pub(crate) mod deprecated_dial_aliases {
    #[deprecated(note = "use `CertificateCheck`")]
    pub use crate::dial::CertificateCheck as Check;
    #[deprecated(note = "use `dial_via`")]
    pub use crate::dial::dial_via as dial_by;
}

pub(crate) mod deprecated_endpoint_aliases {
    #[deprecated(note = "use `bracket_ipv6`")]
    pub use crate::endpoint::bracket_ipv6 as before_port;
}

pub(crate) mod deprecated_headers_aliases {
    #[deprecated(note = "use `list_items`")]
    pub use crate::headers::list_items as words;
    #[deprecated(note = "use `remove_hop_by_hop`")]
    pub use crate::headers::remove_hop_by_hop as drop_of_one_connection;
}

pub(crate) mod deprecated_join_aliases {
    #[deprecated(note = "use `ChainAndKey`")]
    pub use crate::join::ChainAndKey as KeyedChain;
    #[deprecated(note = "use `JoinClient`")]
    pub use crate::join::JoinClient as Joiner;
    #[deprecated(note = "use `JoinCredentials`")]
    pub use crate::join::JoinCredentials as Joined;
    #[deprecated(note = "use `JoinIdentity`")]
    pub use crate::join::JoinIdentity as Applicant;
}

pub(crate) mod deprecated_member_aliases {
    #[deprecated(note = "use `PeerIdentity`")]
    pub use crate::member::PeerIdentity as Holder;
}

pub(crate) mod deprecated_metrics_aliases {
    #[deprecated(note = "use `write_header`")]
    pub use crate::metrics::write_header as head;
}

pub(crate) mod deprecated_session_aliases {
    #[deprecated(note = "use `DEAD_TIMEOUT`")]
    pub use crate::session::DEAD_TIMEOUT as GONE;
    #[deprecated(note = "use `LATE_TIMEOUT`")]
    pub use crate::session::LATE_TIMEOUT as LATE;
    #[deprecated(note = "use `POLL_TIMEOUT`")]
    pub use crate::session::POLL_TIMEOUT as LOOK;
}

pub(crate) mod deprecated_status_aliases {
    #[deprecated(note = "use `is_connect_failure`")]
    pub use crate::status::is_connect_failure as is_unheard;
}

pub(crate) mod deprecated_tls_aliases {
    #[deprecated(note = "use `issuer_fingerprint`")]
    pub use crate::tls::issuer_fingerprint as signer_of;
}

pub(crate) mod deprecated_validity_aliases {
    #[deprecated(note = "use `ExpiryStatus`")]
    pub use crate::validity::ExpiryStatus as Stage;
}

pub(crate) mod deprecated_verifier_aliases {
    #[deprecated(note = "use `TrustAny`")]
    pub use crate::verifier::TrustAny as Anybody;
    #[deprecated(note = "use `TrustPolicy`")]
    pub use crate::verifier::TrustPolicy as Judge;
    #[deprecated(note = "use `policy_verifier`")]
    pub use crate::verifier::policy_verifier as judged;
    #[deprecated(note = "use `verifier_trusting`")]
    pub use crate::verifier::verifier_trusting as trusting;
}

pub(crate) mod deprecated_warnings_aliases {
    #[deprecated(note = "use `append`")]
    pub use crate::warnings::append as put;
    #[deprecated(note = "use `from_metadata`")]
    pub use crate::warnings::from_metadata as of;
}

impl ConnectionLimiter {
    #[deprecated(note = "use `with_limit`")]
    pub fn at_most(limit: usize) -> ConnectionLimiter {
        Self::with_limit(limit)
    }

    #[deprecated(note = "use `spawn`")]
    pub async fn take<F>(&mut self, serve: impl FnOnce(FirstRequest) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn(serve).await
    }
}

impl FirstRequest {
    #[deprecated(note = "use `mark_received`")]
    pub fn note(&self) {
        self.mark_received()
    }
}

impl PeerIdentity {
    #[deprecated(note = "use `from_certificate`")]
    pub fn of(certificate: &CertificateDer<'_>) -> Self {
        Self::from_certificate(certificate)
    }
}

impl Histogram {
    #[deprecated(note = "use `observe`")]
    pub fn add(&mut self, time: Duration) {
        self.observe(time)
    }

    #[deprecated(note = "use `with_bounds`")]
    pub fn of(bounds: Vec<Duration>) -> Histogram {
        Self::with_bounds(bounds)
    }
}

impl NodeKey {
    #[deprecated(note = "use `from_client_config`")]
    pub fn of(tls: &ClientConfig) -> Option<NodeKey> {
        Self::from_client_config(tls)
    }
}

impl HeartbeatInterval {
    #[deprecated(note = "use `late_timeout`")]
    pub fn late(self) -> Duration {
        self.late_timeout()
    }

    #[deprecated(note = "use `poll_timeout`")]
    pub fn look(self) -> Duration {
        self.poll_timeout()
    }
}

impl JoinToken {
    #[deprecated(note = "use `matches_ca`")]
    pub fn names(&self, ca_der: &[u8]) -> bool {
        self.matches_ca(ca_der)
    }
}

impl Certificate {
    #[deprecated(note = "use `expiry_status`")]
    pub fn stage(&self, now: i64) -> Option<ExpiryStatus> {
        self.expiry_status(now)
    }
}

impl Validity {
    #[deprecated(note = "use `renewal_time`")]
    pub fn due(&self) -> i64 {
        self.renewal_time()
    }

    #[deprecated(note = "use `time_until_renewal`")]
    pub fn until_due(&self, now: i64) -> Duration {
        self.time_until_renewal(now)
    }
}
