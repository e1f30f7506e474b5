//! Deprecated aliases that keep renamed and moved exports working.

use std::net::{IpAddr, SocketAddr};

use http::HeaderValue;

use crate::proxy::Proxy;
use crate::table::{Affinity, Backend, ExternalAuth, IngressState, Options, Table};

pub(crate) mod deprecated_table_aliases {
    #[deprecated(note = "use `BasicAuth`")]
    pub use crate::table::BasicAuth as Login;
    #[deprecated(note = "use `IngressState`")]
    pub use crate::table::IngressState as World;
    #[deprecated(note = "use `OwnerKind`")]
    pub use crate::table::OwnerKind as Kind;
    #[deprecated(note = "use `WatchedKind`")]
    pub use crate::table::WatchedKind as Source;
    #[deprecated(note = "use `normalize`")]
    pub use crate::table::normalize as normal;
}

impl Proxy {
    #[deprecated(note = "use `set_endpoints_revision`")]
    pub fn knows_endpoints(&self, revision: u64) {
        self.set_endpoints_revision(revision)
    }
}

impl Affinity {
    #[deprecated(note = "use `set_cookie`")]
    pub fn remember(
        &self,
        pinned: Option<SocketAddr>,
        pod: SocketAddr,
        path: &str,
        is_secure: bool,
    ) -> Option<HeaderValue> {
        self.set_cookie(pinned, pod, path, is_secure)
    }
}

impl Backend {
    #[deprecated(note = "use `has_targets`")]
    pub fn is_there(&self) -> bool {
        self.has_targets()
    }
}

impl ExternalAuth {
    #[deprecated(note = "use `is_enabled`")]
    pub fn is_wanted(&self) -> bool {
        self.is_enabled()
    }
}

impl IngressState {
    #[deprecated(note = "use `clear_gateways`")]
    pub fn forget_gateways(&mut self) {
        self.clear_gateways()
    }
}

impl Options {
    #[deprecated(note = "use `allows`")]
    pub fn lets_in(&self, client: IpAddr) -> bool {
        self.allows(client)
    }
}

impl Table {
    #[deprecated(note = "use `acme_response`")]
    pub fn answer(&self, path: &str) -> Option<&str> {
        self.acme_response(path)
    }
}
