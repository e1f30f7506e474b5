//! Hosts and paths, from Ingresses.

mod canary;
mod hosts;
mod names;
mod patterns;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::networking::v1::{HTTPIngressPath, IngressBackend, IngressRule, IngressSpec};
use xebec_api::gateway::host::closeness;
use xebec_api::gateway::rule::complaint;
use xebec_api::hosts::{Claimant, ClaimantKind, of_ingress};
use xebec_api::{Meta, StringMap};

use super::annotations::{self, FAMILY, Options};
use super::backends::{Protocol, ServicePortRef};
use super::filters::Filters;
use super::host_keys;
use super::ownership::HostAccess;
use super::passwords::{HASHES, Passwords};
use super::paths::{Matched, PathRule, Paths, is_pattern};
use super::problem::Problem;
use super::route::{Limits, Owner, Route, RuleMatch, Share};
use super::world::Name;
use hosts::HostSettings;
use patterns::Regexes;

/// An Ingress, as far as it matters.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Ingress {
    pub(super) name: Name,
    pub(super) uid: String,
    /// RFC 3339, so the older is the smaller.
    created: String,
    pub(super) annotations: StringMap,
    pub(super) spec: IngressSpec,
    pub(super) claimant: Claimant,
    /// All that it names.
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

    /// Its rules for the hosts that it may serve, each with its host in lower case.
    fn rules(&self, access: &HostAccess) -> Vec<(String, &IngressRule)> {
        let all = self.spec.rules.iter().flatten();
        let all = all.map(|rule| (rule.host.as_deref().unwrap_or_default().to_ascii_lowercase(), rule));
        all.filter(|(host, _)| access.permits(host, &self.name.namespace)).collect()
    }

    /// The paths of those rules.
    fn paths(&self, access: &HostAccess) -> Vec<(String, &HTTPIngressPath)> {
        let mut paths = Vec::new();
        for (host, rule) in self.rules(access) {
            paths.extend(rule.http.iter().flat_map(|http| &http.paths).map(|path| (host.clone(), path)));
        }
        paths
    }
}

fn text_of(path: &HTTPIngressPath) -> &str {
    path.path.as_deref().filter(|text| !text.is_empty()).unwrap_or("/")
}

/// That an Ingress has a certificate for these hosts.
#[derive(Debug)]
pub(super) struct TlsClaim {
    pub(super) secret: Name,
    /// An empty one is every host.
    pub(super) hosts: Vec<String>,
    /// They are other names of the Ingress' hosts, which the certificate need not be for.
    pub(super) is_for_names: bool,
    /// What to say if there is none, as far as that is known.
    pub(super) unsaid: Problem,
}

/// That an Ingress lets in who has a password.
#[derive(Debug)]
pub(super) struct LoginClaim {
    pub(super) secret: Name,
    are_keys: bool,
    unsaid: Problem,
}

impl LoginClaim {
    /// Why nobody comes in, or somebody does not, if so.
    pub(super) fn problem(&self, passwords: &BTreeMap<Name, Passwords>) -> Option<Problem> {
        let secret = &self.secret;
        let why = match passwords.get(secret) {
            _ if self.is_of_others() => format!("Secret {secret} is of another namespace"),
            None if secret.name.is_empty() => "auth-secret is missing".to_owned(),
            None => format!("there is no Secret {secret} with passwords"),
            Some(found) if !found.can_be_used(self.are_keys) => format!("Secret {secret} has no key auth"),
            Some(found) => return (!found.are_good(self.are_keys)).then(|| self.bad_hash()),
        };
        Some(self.unsaid.saying(format!("its Ingress is closed, since nobody can log in: {why}")))
    }

    /// Whether the Secret is of another namespace than the Ingress, which may not use it.
    pub(super) fn is_of_others(&self) -> bool {
        self.secret.namespace != self.unsaid.owner.name.namespace
    }

    fn bad_hash(&self) -> Problem {
        let effect = format!("nobody can log in by the others in Secret {}", self.secret);
        let message = format!("{FAMILY}auth-secret must have passwords hashed by {HASHES}: {effect}");
        Problem { reason: "BadAnnotation", ..self.unsaid.saying(message) }
    }
}

/// All rules of all Ingresses.
#[derive(Debug, Default)]
pub(super) struct Routes {
    /// A wildcard stands for one label, and nothing for every host.
    hosts: BTreeMap<String, Host>,
    /// Other names of hosts.
    aliases: BTreeMap<String, String>,
    /// For what no rule fits: the default backend of an Ingress without rules.
    fallback: Option<Arc<Route>>,
    /// Where there is none, for hosts that no rule names: that of an Ingress with rules for others.
    stranger: Option<Arc<Route>>,
    /// The backends, numbered from zero.
    pub(super) wanted: BTreeMap<ServicePortRef, usize>,
    /// For each of them, what to say to an Ingress that names it if it is not there.
    pub(super) naming: Vec<(usize, Problem)>,
    /// The oldest Ingress first.
    pub(super) tls: Vec<TlsClaim>,
    pub(super) logins: Vec<LoginClaim>,
    /// The hosts of `auth-url`, with what to say to the Ingress if one is refused.
    pub(super) auth_hosts: Vec<(String, Problem)>,
    pub(super) problems: Vec<Problem>,
    pub(super) access: HostAccess,
    settings: BTreeMap<String, HostSettings>,
}

#[derive(Debug, Default)]
struct Host {
    paths: Paths<Arc<Route>>,
    /// For paths that no rule fits: the default backend of an Ingress that has rules for this host.
    fallback: Option<Arc<Route>>,
    /// Those that have rules for it.
    namespaces: BTreeSet<String>,
}

impl Routes {
    /// The oldest Ingress has what several claim.
    pub(super) fn new(mut ingresses: Vec<&Ingress>, access: HostAccess) -> Routes {
        ingresses.sort_by_key(|ingress| (&ingress.created, &ingress.name));
        let mut routes = Routes { access, ..Routes::default() };
        let read = ingresses.into_iter().map(|ingress| (ingress, routes.read(ingress)));
        let (canaries, others): (Vec<_>, Vec<_>) = read.partition(|(_, options)| options.canary.is_canary);
        routes.settings = HostSettings::all(&others, &routes.access);
        for (ingress, options) in &others {
            let mut adding = Adding::new(&mut routes, ingress, options);
            adding.rules();
            adding.tls();
            adding.login();
        }
        others.iter().for_each(|(ingress, options)| Adding::new(&mut routes, ingress, options).widen_exact_paths());
        canaries.iter().for_each(|(ingress, options)| Adding::new(&mut routes, ingress, options).canary());
        others.iter().for_each(|(ingress, options)| Adding::new(&mut routes, ingress, options).names());
        routes.order_patterns(&others.iter().map(|(ingress, _)| (&ingress.name, *ingress)).collect());
        routes
    }

    fn order_patterns(&mut self, ingresses: &BTreeMap<&Name, &Ingress>) {
        for (name, host) in &mut self.hosts {
            for (path, route, by) in host.paths.order_patterns(|one, by| one.options.has_guard_beyond(&by.options)) {
                let message = format!("{name}{path} is hidden by a longer regular expression of {}", by.owner);
                let ingress = ingresses.get(&route.owner.name);
                self.problems.extend(ingress.map(|ingress| Problem::new(ingress, "PathHidden", message)));
            }
        }
    }

    /// Where a request goes.
    pub(super) fn find(&self, host: &str, path: &[u8]) -> Option<RuleMatch<'_>> {
        let is_permitted = |namespace: &String| self.access.permits_default(host, namespace);
        let mut hosts = host_keys(host).filter_map(|key| Some((self.host(&key)?, closeness(&key))));
        let found = hosts.find(|(rules, (is_exact, _))| *is_exact || rules.namespaces.iter().any(is_permitted));
        // Rules for the host itself were checked when they were added.
        let applies = |route: &Arc<Route>| is_permitted(&route.owner.name.namespace);
        let of_host = found.and_then(|(host, closeness)| {
            let fits = |route: &Arc<Route>| closeness.0 || applies(route);
            let fallback = || Some((host.fallback.as_ref().filter(|route| fits(route))?, Matched::Exact));
            let (route, matched) = host.paths.find(path, fits).or_else(fallback)?;
            Some(RuleMatch { route, matched, closeness: Some(closeness) })
        });
        of_host.or_else(|| {
            let stranger = self.stranger.iter().filter(|_| found.is_none());
            let route = self.fallback.iter().chain(stranger).find(|route| applies(route))?;
            Some(RuleMatch { route, matched: Matched::Exact, closeness: None })
        })
    }

    /// Whether requests for a host may go anywhere.
    pub(super) fn has(&self, host: &str) -> bool {
        let has_default = self.fallback.is_some() || self.stranger.is_some();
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

/// One Ingress on its way into the routes.
struct Adding<'a> {
    routes: &'a mut Routes,
    ingress: &'a Ingress,
    options: Arc<Options>,
    filters: Option<Arc<Filters>>,
}

impl<'a> Adding<'a> {
    fn new(routes: &'a mut Routes, ingress: &'a Ingress, options: &Arc<Options>) -> Adding<'a> {
        Adding { routes, ingress, options: options.clone(), filters: options.filters() }
    }
}

impl Adding<'_> {
    fn rules(&mut self) {
        let ingress = self.ingress;
        let default = ingress.spec.default_backend.as_ref();
        let fallback = default.and_then(|backend| self.route(backend, None, self.options.clone()));
        if ingress.spec.rules.as_deref().unwrap_or_default().is_empty() {
            self.routes.fallback = self.routes.fallback.take().or(fallback);
            return;
        }
        self.routes.stranger = self.routes.stranger.take().or(fallback);
        for (name, _) in ingress.rules(&self.routes.access) {
            let options = self.options_for(&name);
            let fallback = default.and_then(|backend| self.route(backend, None, options));
            let host = self.routes.hosts.entry(name).or_default();
            host.fallback = host.fallback.take().or(fallback);
            host.namespaces.insert(ingress.name.namespace.clone());
        }
        for (host, path) in ingress.paths(&self.routes.access) {
            self.path(&host, path);
        }
    }

    /// The Ingress' own options, closed if another Ingress closes the host.
    fn options_for(&mut self, host: &str) -> Arc<Options> {
        let closed_by =
            self.routes.settings.get(host).and_then(|all| all.closed_by(host, &self.ingress.name.namespace));
        let Some(by) = closed_by.filter(|_| !self.options.is_closed) else { return self.options.clone() };
        let message = format!("host {host:?} is closed: Ingress {by} has a guard for all of it that is not understood");
        self.tell("HostClosed", message);
        self.options.closed()
    }

    fn regexes(&self, host: &str, text: &str) -> Regexes {
        if self.options.uses_regex_for(text) {
            Regexes::OfIngress
        } else if self.routes.settings.get(host).is_some_and(|settings| settings.uses_regexes) {
            Regexes::OfHost
        } else {
            Regexes::Unused
        }
    }

    fn path(&mut self, host: &str, path: &HTTPIngressPath) {
        let (text, mut options) = (text_of(path), self.options_for(host));
        let (place, regexes) = (format!("{host}{text}"), self.regexes(host, text));
        let rule = if path.path_type == "Exact" {
            Ok(PathRule::Exact(text.to_owned()))
        } else {
            patterns::rule(text, regexes)
        };
        let rule = match rule.map_err(|error| complaint(&error)) {
            Ok(rule) => rule,
            // Without the rule, its requests would go to another one that may have no guard.
            Err(why) if options.is_guarded() => {
                let effect = "all paths that it could match are closed";
                self.tell("BadPath", format!("{place} is no regular expression ({why}) and has a guard: {effect}"));
                options = options.closed();
                PathRule::covering(text)
            }
            Err(_) if regexes == Regexes::OfHost => PathRule::Prefix(text.to_owned()),
            Err(why) => {
                return self
                    .tell("BadPath", format!("{place} leads nowhere, since it is no regular expression: {why}"));
            }
        };
        if let Some(route) = self.route(&path.backend, Some(text), options) {
            self.insert(host, &rule, route, &place);
        }
    }

    fn insert(&mut self, host: &str, rule: &PathRule, route: Arc<Route>, place: &str) {
        let routes = self.routes.hosts.entry(host.to_owned()).or_default().paths.at(rule);
        let Some(by) = routes.first_mut() else { return routes.push(route) };
        // Said twice, or with and without a slash at the end.
        if by.owner == route.owner && by.backends().eq(route.backends()) {
            return;
        }
        let older = by.owner.clone();
        let loses_guard =
            older.name.namespace == route.owner.name.namespace && route.options.has_guard_beyond(&by.options);
        let message = match Arc::get_mut(by).filter(|_| loses_guard) {
            Some(by) => {
                by.options = by.options.closed();
                format!("{place} is closed: {older}, which is older, has the same path without this Ingress' guard")
            }
            None => format!("{place} leads where {older} says, which is older"),
        };
        self.tell("PathTaken", message);
    }

    /// Where paths are patterns, ingress-nginx takes exact ones for patterns too. Only guards need that here, and only where no other
    /// rule has the path.
    fn widen_exact_paths(&mut self) {
        let ingress = self.ingress;
        let paths = if self.options.is_guarded() { ingress.paths(&self.routes.access) } else { Vec::new() };
        for (host, path) in paths.into_iter().filter(|(_, path)| path.path_type == "Exact") {
            let (text, options) = (text_of(path), self.options_for(&host));
            let (rule, options) = match patterns::rule(text, self.regexes(&host, text)) {
                Ok(rule @ PathRule::Pattern(..)) => (rule, options),
                Ok(_) => continue,
                Err(_) => (PathRule::covering(text), options.closed()),
            };
            let route = self.route(&path.backend, Some(text), options);
            let routes = self.routes.hosts.entry(host).or_default().paths.at(&rule);
            if routes.is_empty() {
                routes.extend(route);
            }
        }
    }

    /// Where a rule with this path leads; the default backend has none. A guarded rule stays even if it leads nowhere.
    fn route(&mut self, backend: &IngressBackend, path: Option<&str>, options: Arc<Options>) -> Option<Arc<Route>> {
        let number = self.number(backend, options.protocol);
        if number.is_none() && !options.is_guarded() {
            return None;
        }
        let rewrite = options.rewrite.clone().filter(|rewrite| path.is_some_and(|path| !rewrite.is_idle(path)));
        Some(Arc::new(Route {
            owner: Owner::ingress(&self.ingress.name),
            options,
            limits: Limits::default(),
            path: path.filter(|path| !is_pattern(path)).unwrap_or("/").to_owned(),
            rewrite,
            filters: self.filters.clone(),
            shares: vec![Share { backend: number, weight: 1, filters: self.filters.clone() }],
            canary: None,
        }))
    }

    fn number(&mut self, backend: &IngressBackend, protocol: Option<Protocol>) -> Option<usize> {
        let Some(service) = &backend.service else {
            self.tell("BadBackend", "a backend that is not a Service leads nowhere".to_owned());
            return None;
        };
        let wanted = ServicePortRef::new(&self.ingress.name.namespace, service, protocol);
        let number = wanted.number(&mut self.routes.wanted);
        self.routes.naming.push((number, Problem::new(self.ingress, "NoBackend", "")));
        Some(number)
    }

    /// An entry without hosts is for those of the rules.
    fn tls(&mut self) {
        let Ingress { spec, .. } = self.ingress;
        let of_rules = || spec.rules.iter().flatten().map(|rule| rule.host.clone().unwrap_or_default()).collect();
        for tls in spec.tls.iter().flatten() {
            let Some(secret) = tls.secret_name.as_deref().filter(|name| !name.is_empty()) else { continue };
            let mut hosts: Vec<String> = tls.hosts.clone().filter(|hosts| !hosts.is_empty()).unwrap_or_else(of_rules);
            if hosts.is_empty() {
                hosts.push(String::new());
            }
            hosts.iter_mut().for_each(|host| host.make_ascii_lowercase());
            hosts.retain(|host| self.routes.access.permits(host, &self.ingress.name.namespace));
            let secret = Name::new(&self.ingress.name.namespace, secret);
            let unsaid = Problem::new(self.ingress, "NoCertificate", "");
            self.routes.tls.push(TlsClaim { secret, hosts, is_for_names: false, unsaid });
        }
    }

    fn login(&mut self) {
        let login = &self.options.login;
        if login.is_wanted {
            let (secret, are_keys) = (login.secret(&self.ingress.name.namespace), login.are_keys);
            let unsaid = Problem::new(self.ingress, "NoPasswords", "");
            self.routes.logins.push(LoginClaim { secret, are_keys, unsaid });
        }
        let auth_host = self.options.external_auth.host();
        self.routes.auth_hosts.extend(auth_host.map(|host| (host, Problem::new(self.ingress, "", ""))));
    }

    fn tell(&mut self, reason: &'static str, message: String) {
        self.routes.problems.push(Problem::new(self.ingress, reason, message));
    }
}
