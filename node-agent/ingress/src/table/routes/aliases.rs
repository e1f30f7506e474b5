//! `server-alias` and `from-to-www-redirect`, which add names for the hosts of an Ingress. They never take over a host
//! that a rule names.

use std::sync::Arc;

use xebec_gateway::hosts::www_counterpart;

use super::{Host, IngressBuilder, TlsClaim};
use crate::table::annotations::{Options, Redirects};
use crate::table::ingress_path::IngressPath;
use crate::table::paths::PathRule;
use crate::table::problem::Problem;
use crate::table::route::{Limits, Owner, Route};
use crate::table::state::Name;

impl IngressBuilder<'_> {
    pub(super) fn aliases(&mut self) {
        let (access, namespace) = (&self.routes.access, &self.ingress.name.namespace);
        let rules = self.ingress.rules(access).into_iter();
        let hosts: Vec<String> = rules.map(|(host, _)| host).filter(|host| !host.is_empty()).collect();
        let mut extra_names = self.options.aliases.clone();
        extra_names.retain(|alias| access.permits(alias, namespace));
        if let Some(first) = hosts.first() {
            for alias in &extra_names {
                self.routes.aliases.entry(alias.clone()).or_insert_with(|| first.clone());
            }
        }
        if self.options.www_redirect {
            extra_names.extend(hosts.iter().filter_map(|host| self.redirect(host)));
        }
        self.add_alias_certificates(&extra_names);
    }

    /// Adds a redirect to `host` from its counterpart with or without `www.`, and returns the counterpart.
    fn redirect(&mut self, host: &str) -> Option<String> {
        let counterpart = www_counterpart(host)?;
        if self.routes.hosts.contains_key(&counterpart)
            || !self.routes.access.permits(&counterpart, &self.ingress.name.namespace)
        {
            return None;
        }
        let route = self.redirect_route(Redirects::to_host(host));
        let mut redirect_host = Host::default();
        redirect_host.paths.rules_mut(&PathRule::Prefix("/".to_owned())).push(Arc::new(route));
        self.routes.hosts.insert(counterpart.clone(), redirect_host);
        Some(counterpart)
    }

    pub(super) fn redirect_route(&self, redirects: Redirects) -> Route {
        Route {
            owner: Owner::ingress(&self.ingress.name),
            options: Arc::new(Options { redirects, ..Options::default() }),
            limits: Limits::default(),
            path: "/".to_owned(),
            rewrite: None,
            filters: None,
            weighted_backends: Vec::new(),
            canary: None,
            ingress_path: IngressPath::default(),
        }
    }

    /// Serves the Ingress' certificates for these names too, if they are valid for them.
    fn add_alias_certificates(&mut self, aliases: &[String]) {
        let secrets = self.ingress.spec.tls.iter().flatten().filter_map(|tls| tls.secret_name.as_deref());
        for secret in secrets.filter(|name| !name.is_empty() && !aliases.is_empty()) {
            self.routes.tls.push(TlsClaim {
                secret: Name::new(&self.ingress.name.namespace, secret),
                hosts: aliases.to_vec(),
                is_for_aliases: true,
                problem_template: Problem::new(self.ingress, "NoCertificate", ""),
            });
        }
    }
}
