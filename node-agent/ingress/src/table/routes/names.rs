//! `server-alias` and `from-to-www-redirect`: more names for the hosts of an Ingress. A host that rules name is not taken by them.

use std::sync::Arc;

use xebec_api::hosts::www_counterpart;

use super::{Adding, Host, TlsClaim};
use crate::table::annotations::{Options, Redirects};
use crate::table::paths::PathRule;
use crate::table::problem::Problem;
use crate::table::route::{Limits, Owner, Route};
use crate::table::world::Name;

impl Adding<'_> {
    pub(super) fn names(&mut self) {
        let (access, namespace) = (&self.routes.access, &self.ingress.name.namespace);
        let rules = self.ingress.rules(access).into_iter();
        let hosts: Vec<String> = rules.map(|(host, _)| host).filter(|host| !host.is_empty()).collect();
        let mut more = self.options.aliases.clone();
        more.retain(|alias| access.permits(alias, namespace));
        if let Some(first) = hosts.first() {
            for alias in &more {
                self.routes.aliases.entry(alias.clone()).or_insert_with(|| first.clone());
            }
        }
        if self.options.has_www {
            more.extend(hosts.iter().filter_map(|host| self.redirect(host)));
        }
        self.show_certificates(&more);
    }

    /// Sends those who ask for the other form of a host here. Gives that form.
    fn redirect(&mut self, host: &str) -> Option<String> {
        let other = www_counterpart(host)?;
        if self.routes.hosts.contains_key(&other) || !self.routes.access.permits(&other, &self.ingress.name.namespace) {
            return None;
        }
        let route = Route {
            owner: Owner::ingress(&self.ingress.name),
            options: Arc::new(Options { redirects: Redirects::to_host(host), ..Options::default() }),
            limits: Limits::default(),
            path: "/".to_owned(),
            rewrite: None,
            filters: None,
            shares: Vec::new(),
            canary: None,
        };
        let mut all = Host::default();
        all.paths.at(&PathRule::Prefix("/".to_owned())).push(Arc::new(route));
        self.routes.hosts.insert(other.clone(), all);
        Some(other)
    }

    /// The certificates of the Ingress are shown for these names too, where they are for them.
    fn show_certificates(&mut self, names: &[String]) {
        let secrets = self.ingress.spec.tls.iter().flatten().filter_map(|tls| tls.secret_name.as_deref());
        for secret in secrets.filter(|name| !name.is_empty() && !names.is_empty()) {
            self.routes.tls.push(TlsClaim {
                secret: Name::new(&self.ingress.name.namespace, secret),
                hosts: names.to_vec(),
                is_for_names: true,
                unsaid: Problem::new(self.ingress, "NoCertificate", ""),
            });
        }
    }
}
