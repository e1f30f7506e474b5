//! Builds the host and path rules from Ingresses.

mod aliases;
mod canary;
mod error_pages;
mod guards;
mod host_rules;
mod hosts;
mod passthrough;
mod patterns;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host_rules::Host;
use hosts::HostSettings;
use k8s_openapi::api::networking::v1::{HTTPIngressPath, IngressBackend, IngressRule, IngressSpec};
use patterns::RegexMode;
use xebec_gateway::host::specificity;
use xebec_gateway::hosts::{Claimant, ClaimantKind, of_ingress};
use xebec_gateway::rule::regex_error_summary;
use xebec_model::{Meta, StringMap};

use super::annotations::{self, NGINX_PREFIX, Options};
use super::backends::{Protocol, ServicePortRef};
use super::filters::Filters;
use super::host_keys;
use super::ingress_path::IngressPath;
use super::ownership::HostAccess;
use super::passwords::{Passwords, SUPPORTED_HASHES};
use super::paths::{Matched, PathRule, is_pattern};
use super::problem::Problem;
use super::route::{Limits, Owner, Route, RuleMatch, WeightedBackend};
use super::state::Name;

/// The fields of an Ingress that routing needs.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Ingress {
    pub(super) name: Name,
    pub(super) uid: String,
    /// RFC 3339 timestamp, so string order is chronological.
    created: String,
    pub(super) annotations: StringMap,
    pub(super) spec: IngressSpec,
    pub(super) claimant: Claimant,
    /// All hosts that the Ingress claims.
    pub(super) hosts: BTreeSet<String>,
}

impl Ingress {
    pub(super) fn new(name: &Name, meta: &Meta, spec: IngressSpec) -> Ingress {
        Ingress {
            name: name.clone(),
            uid: meta.uid.clone(),
            created: meta.creation_timestamp.clone().unwrap_or_default(),
            annotations: meta.annotations.clone(),
            claimant: Claimant::new(ClaimantKind::Ingress, meta),
            hosts: of_ingress(&meta.annotations, &spec),
            spec,
        }
    }

    /// Whether the class or an annotation shows that the Ingress was written for ingress-nginx.
    fn is_for_nginx(&self) -> bool {
        let class =
            self.spec.ingress_class_name.as_ref().or_else(|| self.annotations.get("kubernetes.io/ingress.class"));
        class.is_some_and(|class| class.contains("nginx"))
            || self.annotations.iter().any(|(key, _)| key.starts_with(NGINX_PREFIX))
    }

    /// Returns the rules for hosts that the Ingress may serve, each with its host in lower case.
    fn rules(&self, access: &HostAccess) -> Vec<(String, &IngressRule)> {
        let rules = self.spec.rules.iter().flatten();
        let rules = rules.map(|rule| (rule.host.as_deref().unwrap_or_default().to_ascii_lowercase(), rule));
        rules.filter(|(host, _)| access.permits(host, &self.name.namespace)).collect()
    }

    /// Returns the paths of `rules`.
    fn paths(&self, access: &HostAccess) -> Vec<(String, &HTTPIngressPath)> {
        let mut paths = Vec::new();
        for (host, rule) in self.rules(access) {
            paths.extend(rule.http.iter().flat_map(|http| &http.paths).map(|path| (host.clone(), path)));
        }
        paths
    }
}

fn path_text(path: &HTTPIngressPath) -> &str {
    path.path.as_deref().filter(|text| !text.is_empty()).unwrap_or("/")
}

/// A certificate Secret that an Ingress provides for a list of hosts.
#[derive(Debug)]
pub(super) struct TlsClaim {
    pub(super) secret: Name,
    /// An empty string matches every host.
    pub(super) hosts: Vec<String>,
    /// Whether `hosts` are aliases of the Ingress' hosts, which the certificate does not have to cover.
    pub(super) is_for_aliases: bool,
    /// The problem to report if the certificate is unusable, with the message left empty.
    pub(super) problem_template: Problem,
}

/// A password Secret that an Ingress uses for basic authentication.
#[derive(Debug)]
pub(super) struct BasicAuthClaim {
    pub(super) secret: Name,
    is_auth_map: bool,
    problem_template: Problem,
}

impl BasicAuthClaim {
    /// Returns the problem, if any, that prevents some or all users from logging in.
    pub(super) fn problem(&self, passwords: &BTreeMap<Name, Passwords>) -> Option<Problem> {
        let secret = &self.secret;
        let reason = match passwords.get(secret) {
            _ if self.is_cross_namespace() => format!("Secret {secret} is in another namespace"),
            None if secret.name.is_empty() => "auth-secret is missing".to_owned(),
            None => format!("password Secret {secret} not found"),
            Some(found) if !found.is_usable(self.is_auth_map) => format!("Secret {secret} has no key auth"),
            Some(found) => return (!found.all_hashes_supported(self.is_auth_map)).then(|| self.bad_hash()),
        };
        Some(
            self.problem_template
                .with_message(format!("the Ingress rejects all requests, because no user can log in: {reason}")),
        )
    }

    /// Whether the Secret is in a different namespace from the Ingress, which is not allowed.
    pub(super) fn is_cross_namespace(&self) -> bool {
        self.secret.namespace != self.problem_template.owner.name.namespace
    }

    fn bad_hash(&self) -> Problem {
        let effect = format!("users with other hashes in Secret {} cannot log in", self.secret);
        let message = format!("{NGINX_PREFIX}auth-secret must have passwords hashed with {SUPPORTED_HASHES}: {effect}");
        Problem { reason: "BadAnnotation", ..self.problem_template.with_message(message) }
    }
}

/// The rules of all Ingresses.
#[derive(Debug, Default)]
pub(super) struct Routes {
    /// A wildcard key matches one label, and the empty key matches every host.
    hosts: BTreeMap<String, Host>,
    /// Maps aliases to hosts.
    aliases: BTreeMap<String, String>,
    /// For requests that match no rule: the default backend of an Ingress without rules.
    fallback: Option<Arc<Route>>,
    /// For hosts that no rule names, if there is no `fallback`: the default backend of an Ingress with rules for other
    /// hosts.
    unknown_host_fallback: Option<Arc<Route>>,
    /// The referenced backends, indexed from zero.
    pub(super) backend_refs: BTreeMap<ServicePortRef, usize>,
    /// Backend indexes, each with the problem to report on a referencing Ingress if the backend is missing.
    pub(super) backend_problems: Vec<(usize, Problem)>,
    /// The options of the oldest Ingress that sets affinity or hashing for a backend, by its index.
    pub(super) sticky_backends: BTreeMap<usize, Arc<Options>>,
    /// Oldest Ingress first.
    pub(super) tls: Vec<TlsClaim>,
    pub(super) basic_auth: Vec<BasicAuthClaim>,
    /// The hosts of `auth-url` annotations, each with the problem to report if it is not allowed.
    pub(super) auth_hosts: Vec<(String, Problem)>,
    pub(super) problems: Vec<Problem>,
    pub(super) access: HostAccess,
    settings: BTreeMap<String, HostSettings>,
}

impl Routes {
    /// In a conflict, the oldest Ingress wins.
    pub(super) fn new(mut ingresses: Vec<&Ingress>, access: HostAccess) -> Routes {
        ingresses.sort_by_key(|ingress| (&ingress.created, &ingress.name));
        let mut routes = Routes { access, ..Routes::default() };
        let read = ingresses.into_iter().map(|ingress| (ingress, routes.read(ingress)));
        let (canaries, others): (Vec<_>, Vec<_>) = read.partition(|(_, options)| options.canary.is_canary);
        routes.settings = HostSettings::by_host(&others, &routes.access);
        for (ingress, options) in &others {
            let mut builder = IngressBuilder::new(&mut routes, ingress, options);
            builder.rules();
            builder.tls();
            builder.login();
            builder.app_root();
        }
        for (ingress, options) in &others {
            let mut builder = IngressBuilder::new(&mut routes, ingress, options);
            builder.widen_exact_paths();
            builder.widen_patterns();
        }
        canaries.iter().for_each(|(ingress, options)| IngressBuilder::new(&mut routes, ingress, options).canary());
        for (ingress, options) in &others {
            let mut builder = IngressBuilder::new(&mut routes, ingress, options);
            builder.aliases();
            builder.passthrough();
            builder.check_error_pages();
        }
        routes.order_patterns(&others.iter().map(|(ingress, _)| (&ingress.name, *ingress)).collect());
        routes
    }

    fn order_patterns(&mut self, ingresses: &BTreeMap<&Name, &Ingress>) {
        for (name, host) in &mut self.hosts {
            for (path, route, shadowing) in host
                .paths
                .order_patterns(|candidate, shadowing| candidate.options.is_more_restricted_than(&shadowing.options))
            {
                let message = format!("{name}{path} is shadowed by a longer regular expression of {}", shadowing.owner);
                let ingress = ingresses.get(&route.owner.name);
                self.problems.extend(ingress.map(|ingress| Problem::new(ingress, "PathHidden", message)));
            }
        }
    }

    /// Finds the rule for a request.
    pub(super) fn find(&self, host: &str, path: &[u8]) -> Option<RuleMatch<'_>> {
        let is_permitted = |namespace: &String| self.access.permits_default(host, namespace);
        let mut hosts = host_keys(host).filter_map(|key| Some((self.host(&key)?, specificity(&key))));
        let found = hosts.find(|(rules, (is_exact, _))| *is_exact || rules.namespaces.iter().any(is_permitted));
        // Rules for the exact host were checked when they were added.
        let applies = |route: &Arc<Route>| is_permitted(&route.owner.name.namespace);
        let host_match = found.and_then(|(host, specificity)| {
            let is_allowed = |route: &Arc<Route>| specificity.0 || applies(route);
            let (route, matched) = host.find(path, is_allowed)?;
            Some(RuleMatch { route, matched, specificity: Some(specificity) })
        });
        host_match.or_else(|| {
            let unknown_host_fallback = self.unknown_host_fallback.iter().filter(|_| found.is_none());
            let route = self.fallback.iter().chain(unknown_host_fallback).find(|route| applies(route))?;
            Some(RuleMatch { route, matched: Matched::Exact, specificity: None })
        })
    }

    /// Whether any rule or default backend may apply to this host.
    pub(super) fn has(&self, host: &str) -> bool {
        let has_default = self.fallback.is_some() || self.unknown_host_fallback.is_some();
        has_default || host_keys(host).any(|key| self.host(&key).is_some())
    }

    fn host(&self, key: &str) -> Option<&Host> {
        self.hosts.get(key).or_else(|| self.hosts.get(self.aliases.get(key)?))
    }

    fn read(&mut self, ingress: &Ingress) -> Arc<Options> {
        let (options, problems) = annotations::read(&ingress.annotations);
        self.problems.extend(problems.into_iter().map(|(reason, message)| Problem::new(ingress, reason, message)));
        Arc::new(options)
    }
}

/// Adds one Ingress to the routes.
struct IngressBuilder<'a> {
    routes: &'a mut Routes,
    ingress: &'a Ingress,
    options: Arc<Options>,
    filters: Option<Arc<Filters>>,
}

impl<'a> IngressBuilder<'a> {
    fn new(routes: &'a mut Routes, ingress: &'a Ingress, options: &Arc<Options>) -> IngressBuilder<'a> {
        IngressBuilder { routes, ingress, options: options.clone(), filters: options.filters() }
    }
}

impl IngressBuilder<'_> {
    fn rules(&mut self) {
        let ingress = self.ingress;
        let default = ingress.spec.default_backend.as_ref();
        let fallback = default.and_then(|backend| self.route("", backend, None, self.options.clone()));
        if ingress.spec.rules.as_deref().unwrap_or_default().is_empty() {
            self.routes.fallback = self.routes.fallback.take().or(fallback);
            return;
        }
        self.routes.unknown_host_fallback = self.routes.unknown_host_fallback.take().or(fallback);
        for (name, _) in ingress.rules(&self.routes.access) {
            let options = self.options_for(&name);
            let fallback = default.and_then(|backend| self.route(&name, backend, None, options));
            let host = self.routes.hosts.entry(name).or_default();
            host.fallback = host.fallback.take().or(fallback);
            host.namespaces.insert(ingress.name.namespace.clone());
        }
        for (host, path) in ingress.paths(&self.routes.access) {
            self.path(&host, path);
        }
    }

    /// Returns the Ingress' options, set to fail closed if another Ingress makes the host fail closed.
    fn options_for(&mut self, host: &str) -> Arc<Options> {
        let closed_by = self
            .routes
            .settings
            .get(host)
            .and_then(|host_settings| host_settings.closed_by(host, &self.ingress.name.namespace));
        let Some(closing_ingress) = closed_by.filter(|_| !self.options.is_closed) else { return self.options.clone() };
        let message = format!(
            "host {host:?} rejects all requests: Ingress {closing_ingress} has an unsupported access control annotation \
             for the whole host"
        );
        self.report("HostClosed", message);
        self.options.failing_closed()
    }

    fn regexes(&self, host: &str, text: &str) -> RegexMode {
        if self.options.uses_regex_for(text) {
            RegexMode::EnabledByIngress
        } else if self.routes.settings.get(host).is_some_and(|settings| settings.uses_regexes) {
            RegexMode::EnabledByHost
        } else {
            RegexMode::Unused
        }
    }

    fn path(&mut self, host: &str, path: &HTTPIngressPath) {
        let (text, mut options) = (path_text(path), self.options_for(host));
        let (host_path, regexes) = (format!("{host}{text}"), self.regexes(host, text));
        let rule = if path.path_type == "Exact" {
            Ok(PathRule::Exact(text.to_owned()))
        } else {
            patterns::rule(text, regexes)
        };
        let rule = match rule.map_err(|error| regex_error_summary(&error)) {
            Ok(rule) => rule,
            // If the rule were dropped, its requests would fall through to one that may be unrestricted.
            Err(reason) if options.is_restricted() => {
                let effect = "requests for all paths that it could match are rejected";
                self.report(
                    "BadPath",
                    format!(
                        "{host_path} is not a valid regular expression ({reason}) and has access control: {effect}"
                    ),
                );
                options = options.failing_closed();
                PathRule::covering(text)
            }
            Err(_) if regexes == RegexMode::EnabledByHost => PathRule::Prefix(text.to_owned()),
            Err(reason) => {
                return self.report(
                    "BadPath",
                    format!("{host_path} is ignored, because it is not a valid regular expression: {reason}"),
                );
            }
        };
        if let Some(route) = self.route(host, &path.backend, Some((path, &rule)), options) {
            self.insert(host, &rule, route, &host_path);
        }
    }

    fn insert(&mut self, host: &str, rule: &PathRule, route: Arc<Route>, host_path: &str) {
        let routes = self.routes.hosts.entry(host.to_owned()).or_default().paths.rules_mut(rule);
        let Some(existing) = routes.first_mut() else { return routes.push(route) };
        let is_same_namespace = existing.owner.name.namespace == route.owner.name.namespace;
        // The dropped rule may guard more paths than the one that stays.
        if is_same_namespace
            && route.ingress_path.is_string_prefix
            && let Some(existing) = Arc::get_mut(existing)
        {
            existing.ingress_path.is_string_prefix = true;
        }
        // A duplicate, possibly differing in a trailing slash.
        if existing.owner == route.owner && existing.backends().eq(route.backends()) {
            return;
        }
        let existing_owner = existing.owner.clone();
        let bypasses_access_control = is_same_namespace && route.options.is_more_restricted_than(&existing.options);
        let message = match Arc::get_mut(existing).filter(|_| bypasses_access_control) {
            Some(existing) => {
                existing.options = existing.options.failing_closed();
                format!(
                    "{host_path} rejects all requests: the older {existing_owner} has the same path without \
                     the access control of this Ingress"
                )
            }
            None => format!("{host_path} is already served by the older {existing_owner}"),
        };
        self.report("PathTaken", message);
    }

    /// Builds the route for a rule; `path` is `None` for the default backend. An access-restricted rule is retained
    /// even without a valid backend.
    fn route(
        &mut self,
        host: &str,
        backend: &IngressBackend,
        path: Option<(&HTTPIngressPath, &PathRule)>,
        options: Arc<Options>,
    ) -> Option<Arc<Route>> {
        let is_acme_challenge = path.is_some_and(|(path, _)| patterns::is_acme_challenge(path_text(path)));
        let options = if is_acme_challenge { options.for_acme_challenge() } else { options };
        // Plain HTTP requests go to the same port as the TLS connections.
        let has_tls_port = options.ssl_passthrough && path.is_none_or(|(path, _)| path_text(path) == "/");
        let index = self.backend_index(backend, options.protocol.or(has_tls_port.then_some(Protocol::Https)));
        if index.is_none() && !options.is_restricted() {
            return None;
        }
        if let Some(index) = index.filter(|_| options.is_sticky()) {
            self.routes.sticky_backends.entry(index).or_insert_with(|| options.clone());
        }
        let service = options.error_pages.service.as_ref().map(|name| Name::new(&self.ingress.name.namespace, name));
        let default_backend = service.map(|service| self.reference(ServicePortRef::first_port(service)));
        let mut ingress_path =
            IngressPath { default_backend, ..IngressPath::new(host, backend, path.map(|(_, rule)| rule)) };
        if let Some((path, PathRule::Prefix(text))) = path
            && path.path_type == "ImplementationSpecific"
        {
            ingress_path.is_string_prefix = options.is_restricted() && !text.ends_with('/');
            ingress_path.adds_slash = self.ingress.is_for_nginx();
        }
        let path = path.map(|(path, _)| path_text(path));
        let rewrite = options.rewrite.clone().filter(|rewrite| path.is_some_and(|path| !rewrite.is_noop(path)));
        Some(Arc::new(Route {
            owner: Owner::ingress(&self.ingress.name),
            options,
            limits: Limits::default(),
            path: path.filter(|path| !is_pattern(path)).unwrap_or("/").to_owned(),
            rewrite,
            filters: self.filters.clone(),
            weighted_backends: vec![WeightedBackend { backend: index, weight: 1, filters: self.filters.clone() }],
            canary: None,
            ingress_path,
        }))
    }

    fn backend_index(&mut self, backend: &IngressBackend, protocol: Option<Protocol>) -> Option<usize> {
        let Some(service) = &backend.service else {
            self.report("BadBackend", "a backend that is not a Service is not supported".to_owned());
            return None;
        };
        Some(self.reference(ServicePortRef::new(&self.ingress.name.namespace, service, protocol)))
    }

    fn reference(&mut self, port: ServicePortRef) -> usize {
        let backend_index = port.backend_index(&mut self.routes.backend_refs);
        self.routes.backend_problems.push((backend_index, Problem::new(self.ingress, "NoBackend", "")));
        backend_index
    }

    /// A TLS entry without hosts applies to the hosts of the rules.
    fn tls(&mut self) {
        let Ingress { spec, .. } = self.ingress;
        let rule_hosts = || spec.rules.iter().flatten().map(|rule| rule.host.clone().unwrap_or_default()).collect();
        for tls in spec.tls.iter().flatten() {
            let Some(secret) = tls.secret_name.as_deref().filter(|name| !name.is_empty()) else { continue };
            let mut hosts: Vec<String> = tls.hosts.clone().filter(|hosts| !hosts.is_empty()).unwrap_or_else(rule_hosts);
            if hosts.is_empty() {
                hosts.push(String::new());
            }
            hosts.iter_mut().for_each(|host| host.make_ascii_lowercase());
            hosts.retain(|host| self.routes.access.permits(host, &self.ingress.name.namespace));
            let secret = Name::new(&self.ingress.name.namespace, secret);
            let problem_template = Problem::new(self.ingress, "NoCertificate", "");
            self.routes.tls.push(TlsClaim { secret, hosts, is_for_aliases: false, problem_template });
        }
    }

    fn login(&mut self) {
        let login = &self.options.login;
        if login.is_wanted {
            let (secret, is_auth_map) = (login.secret(&self.ingress.name.namespace), login.is_auth_map);
            let problem_template = Problem::new(self.ingress, "NoPasswords", "");
            self.routes.basic_auth.push(BasicAuthClaim { secret, is_auth_map, problem_template });
        }
        let auth_host = self.options.external_auth.host();
        self.routes.auth_hosts.extend(auth_host.map(|host| (host, Problem::new(self.ingress, "", ""))));
    }

    fn report(&mut self, reason: &'static str, message: String) {
        self.routes.problems.push(Problem::new(self.ingress, reason, message));
    }
}
