//! `ssl-passthrough`, which gives the TLS connections for a host to the backend of its path `/`.

use std::sync::Arc;

use super::{Host, IngressBuilder, Routes};
use crate::table::annotations::Options;
use crate::table::route::Route;

impl Routes {
    pub(in crate::table) fn passthrough(&self, host: &str) -> Option<&Arc<Route>> {
        self.host(host)?.passthrough.as_ref()
    }
}

impl IngressBuilder<'_> {
    pub(super) fn passthrough(&mut self) {
        if !self.options.ssl_passthrough {
            return;
        }
        for (name, _) in self.ingress.rules(&self.routes.access) {
            let Some(host) = self.routes.hosts.get_mut(&name) else { continue };
            let message = match passthrough_route(&name, host) {
                Ok(route) => {
                    let hides_paths = host.paths.rules().any(|other| other.backends().ne(route.backends()));
                    host.passthrough = Some(route);
                    hides_paths
                        .then(|| format!("with ssl-passthrough, all HTTPS requests for {name} go to the backend of /"))
                }
                Err(reason) => Some(format!("ssl-passthrough is off for host {name:?}, because {reason}")),
            };
            if let Some(message) = message {
                self.report("BadPassthrough", message);
            }
        }
    }
}

fn passthrough_route(name: &str, host: &Host) -> Result<Arc<Route>, String> {
    if name.is_empty() || name.starts_with('*') {
        return Err("it needs a host without a wildcard".to_owned());
    }
    let root = host.paths.find(b"/", |_| true).map(|(route, _)| route).or(host.fallback.as_ref());
    let root = root.filter(|root| root.options.ssl_passthrough).ok_or("the Ingress does not serve its path /")?;
    // Only the client address can be checked without reading requests.
    let needs_requests = |options: &Options| {
        let has_other_sources = options.sources.is_some() && options.sources != root.options.sources;
        has_other_sources || options.is_closed || options.login.is_wanted || options.external_auth.is_enabled()
    };
    match host.paths.rules().chain(&host.fallback).find(|route| needs_requests(&route.options)) {
        Some(route) => Err(format!("it would bypass the access control of {}", route.owner)),
        None => Ok(root.clone()),
    }
}
