//! Deprecated aliases that keep renamed and moved exports working.

use crate::hosts::{Claims, Conflict, OwnerRecord, Owners};
use crate::protocol::{ListenerProtocol, PortProtocol};
use crate::spec::Listener;
use crate::spec::TlsPolicySpec;
use crate::{Rejection, RouteKind};

impl RouteKind {
    #[deprecated(note = "use `rejection`")]
    pub fn refusal(self, number: usize, rule: &crate::spec::RouteRule) -> Option<Rejection> {
        self.rejection(number, rule)
    }
}

impl ListenerProtocol {
    #[deprecated(note = "use `terminates_tls`")]
    pub fn ends_tls(self) -> bool {
        self.terminates_tls()
    }
}

impl PortProtocol {
    #[deprecated(note = "use `carries_hostname`")]
    pub fn names_hosts(self) -> bool {
        self.carries_hostname()
    }
}

impl Listener {
    #[deprecated(note = "use `terminates_tls`")]
    pub fn ends_tls(&self) -> bool {
        self.terminates_tls()
    }
}

impl crate::spec::RouteRule {
    #[deprecated(note = "use `rejection`")]
    pub fn refusal(&self) -> Option<Rejection> {
        self.rejection()
    }
}

impl TlsPolicySpec {
    #[deprecated(note = "use `rejection`")]
    pub fn refusal(&self, service: &str) -> Option<Rejection> {
        self.rejection(service)
    }
}

impl<'a> Claims<'a> {
    #[deprecated(note = "use `resolve`")]
    pub fn decide(self, record: &OwnerRecord) -> (Owners, Vec<Conflict<'a>>) {
        self.resolve(record)
    }
}
