//! The Corefile parser. It keeps a stack of open blocks and interprets each line according to the innermost one.

use std::net::IpAddr;

use xebec_model::names;

use super::rewrite::Rewrite;
use super::upstream::{Protocol, Upstream};
use super::{Corefile, normalize_name};

/// Directives that are ignored because they do not affect the answers of the node's DNS server.
const IGNORED_DIRECTIVES: [&str; 20] = [
    "autopath",
    "bind",
    "bufsize",
    "cache",
    "cancel",
    "debug",
    "dnstap",
    "errors",
    "health",
    "loadbalance",
    "log",
    "loop",
    "metadata",
    "minimal",
    "pprof",
    "prometheus",
    "ready",
    "reload",
    "timeouts",
    "trace",
];
/// Options of `kubernetes` that would change answers. The others only configure cluster access or caching.
const UNSUPPORTED_KUBERNETES_OPTIONS: [&str; 6] =
    ["endpoint_pod_names", "ignore", "labels", "namespace_labels", "namespaces", "noendpoints"];
/// Options of `forward` that do not affect answers.
const IGNORED_FORWARD_OPTIONS: [&str; 14] = [
    "doh_method",
    "expire",
    "failfast_all_unhealthy_upstreams",
    "health_check",
    "max_age",
    "max_concurrent",
    "max_connect_attempts",
    "max_fails",
    "max_idle_conns",
    "multi_conn_manager",
    "policy",
    "prefer_udp",
    "read_timeout",
    "resolver",
];
/// Response codes on which the next upstream is always tried, with or without `failover`.
const FAILOVER_RCODES: [&str; 3] = ["NOTIMP", "REFUSED", "SERVFAIL"];

const NO_ARGUMENTS: &[&str] = &[];

/// The block that contains a line.
enum Block<'a> {
    /// A server block for these zones.
    Zones(Vec<String>),
    /// A `hosts` block.
    Hosts(Hosts<'a>),
    /// A `rewrite` block, with the words read so far. Together they form one rule.
    Rewrite(Vec<&'a str>),
    /// A `forward` block for these zones.
    Forward(Vec<String>),
    /// The block of another directive, with the options that are unsupported because they would change answers.
    Options(&'static [&'static str]),
}

#[derive(Default)]
struct Hosts<'a> {
    entries: Vec<(IpAddr, &'a str)>,
    no_reverse: bool,
}

impl<'a> Hosts<'a> {
    /// Parses a line of a `hosts` block. A line without an address is an option.
    fn line(&mut self, words: &[&'a str]) {
        match words {
            ["no_reverse"] => self.no_reverse = true,
            [address, names @ ..] => {
                if let Ok(address) = address.parse::<IpAddr>() {
                    self.entries.extend(names.iter().map(|name| (address, *name)));
                }
            }
            [] => {}
        }
    }
}

pub(super) struct CorefileParser<'a> {
    pub(super) file: Corefile,
    /// All ConfigMap entries, because `hosts` may reference one as its file.
    entries: &'a [(&'a str, &'a str)],
    blocks: Vec<Block<'a>>,
}

impl<'a> CorefileParser<'a> {
    pub(super) fn new(entries: &'a [(&'a str, &'a str)]) -> CorefileParser<'a> {
        CorefileParser { file: Corefile::default(), entries, blocks: Vec::new() }
    }

    /// Parses text that consists of server blocks.
    pub(super) fn read(&mut self, text: &'a str) {
        self.blocks.clear();
        self.lines(text);
    }

    /// Parses text as the contents of the root zone's server block.
    pub(super) fn read_in_root_zone(&mut self, text: &'a str) {
        self.blocks = vec![Block::Zones(vec![String::new()])];
        self.lines(text);
    }

    fn lines(&mut self, text: &'a str) {
        for line in text.lines() {
            match words(line).as_slice() {
                [] => {}
                ["}"] => self.close(),
                [words @ .., "{"] => self.open(words),
                words => self.line(words),
            }
        }
    }

    /// Handles a line that ends with an opening brace.
    fn open(&mut self, words: &[&'a str]) {
        let block = match self.blocks.last() {
            None => self.zones(words),
            Some(Block::Zones(zones)) => {
                let zones = zones.clone();
                self.directive(words, &zones)
            }
            Some(_) => Block::Options(&[]),
        };
        self.blocks.push(block);
    }

    fn close(&mut self) {
        let Some(closed) = self.blocks.pop() else { return };
        let Some(Block::Zones(zones)) = self.blocks.last() else { return };
        let zones = zones.clone();
        self.finish(closed, &zones);
    }

    fn line(&mut self, words: &[&'a str]) {
        match self.blocks.last_mut() {
            None => match words {
                ["import", files @ ..] => self.import(files),
                _ => self.report_unsupported(words),
            },
            Some(Block::Zones(zones)) => {
                let zones = zones.clone();
                let block = self.directive(words, &zones);
                self.finish(block, &zones);
            }
            Some(Block::Hosts(hosts)) => hosts.line(words),
            Some(Block::Rewrite(rule)) => rule.extend(words),
            Some(Block::Forward(zones)) => {
                let zones = zones.clone();
                self.forward_option(words, &zones);
            }
            Some(Block::Options(unsupported)) => {
                if unsupported.contains(&words[0]) {
                    self.report_unsupported_option("kubernetes", words);
                }
            }
        }
    }

    /// Opens a server block. Snippet definitions are not supported.
    fn zones(&mut self, words: &[&str]) -> Block<'a> {
        if words.first().is_some_and(|name| name.starts_with('(')) {
            self.report_unsupported(words);
            return Block::Options(&[]);
        }
        let zones: Vec<String> = words.iter().filter_map(|zone| self.zone(zone)).collect();
        self.file.zones.extend(zones.iter().cloned());
        Block::Zones(zones)
    }

    /// Handles a directive and returns the block for its options, if it has any.
    fn directive(&mut self, words: &[&'a str], zones: &[String]) -> Block<'a> {
        match words {
            ["hosts", file @ ..] => Block::Hosts(self.hosts(words, file.first().copied())),
            ["rewrite", rule @ ..] => Block::Rewrite(rule.to_vec()),
            ["forward", from, to @ ..] => Block::Forward(self.forward(words, from, to, zones)),
            ["kubernetes", ..] => Block::Options(&UNSUPPORTED_KUBERNETES_OPTIONS),
            ["import", files @ ..] => {
                self.import(files);
                Block::Options(&[])
            }
            [name, ..] if IGNORED_DIRECTIVES.contains(name) => Block::Options(&[]),
            _ => {
                self.report_unsupported(words);
                Block::Options(&[])
            }
        }
    }

    /// Applies a directive once its block is complete.
    fn finish(&mut self, block: Block<'a>, zones: &[String]) {
        match block {
            Block::Hosts(hosts) => self.add_hosts(hosts),
            Block::Rewrite(rule) => self.rewrite(&rule, zones),
            Block::Zones(_) | Block::Forward(_) | Block::Options(_) => {}
        }
    }

    /// Ignores imports of `.override` and `.server` files: they come from the custom ConfigMap, which is always read.
    /// Reports other imports.
    fn import(&mut self, files: &[&str]) {
        if !files.iter().all(|file| file.ends_with(".override") || file.ends_with(".server")) {
            self.report_unsupported_arguments("import", files);
        }
    }

    /// Starts a `hosts` directive. Its file must be another ConfigMap entry, like `NodeHosts` in k3s.
    fn hosts(&mut self, directive: &[&'a str], file: Option<&'a str>) -> Hosts<'a> {
        let mut hosts = Hosts::default();
        let Some(path) = file else { return hosts };
        let name = path.rsplit('/').next();
        match self.entries.iter().find(|(key, _)| Some(*key) == name) {
            Some((_, text)) => text.lines().for_each(|line| hosts.line(&words(line))),
            None => self.report_unsupported(directive),
        }
        hosts
    }

    fn add_hosts(&mut self, hosts: Hosts<'_>) {
        for (address, name) in hosts.entries {
            let name = normalize_name(name);
            if !hosts.no_reverse && !name.starts_with('*') {
                self.file.pointers.entry(address).or_default().insert(name.clone());
            }
            self.file.hosts.entry(name).or_default().insert(address);
        }
    }

    /// Adds a `rewrite` rule. Responses always start with the queried name, regardless of `answer auto` and
    /// `answer name`.
    fn rewrite(&mut self, words: &[&str], zones: &[String]) {
        let (continues, rule) = match words {
            ["continue", rule @ ..] => (true, rule),
            ["stop", rule @ ..] => (false, rule),
            rule => (false, rule),
        };
        let (kind, from, to, answer) = match rule {
            ["name", from, to] => ("exact", *from, *to, NO_ARGUMENTS),
            ["name", kind, from, to, answer @ ..] => (*kind, *from, *to, answer),
            _ => return self.report_unsupported_arguments("rewrite", words),
        };
        let rules = zones.iter().map(|zone| Rewrite::read(zone, kind, (from, to), continues));
        match rules.collect::<Option<Vec<Rewrite>>>() {
            _ if kind == "exact" && !continues => {
                drop(self.file.aliases.insert(normalize_name(from), normalize_name(to)))
            }
            Some(rules) => self.file.rewrites.extend(rules),
            None => self.report_unsupported_arguments("rewrite", words),
        }
        if answer.windows(2).any(|words| words == ["answer", "value"]) {
            self.report_unsupported_option("rewrite", answer);
        }
    }

    /// Adds a `forward` directive and returns the zones that its options apply to.
    fn forward(&mut self, directive: &[&str], from: &str, to: &[&str], zones: &[String]) -> Vec<String> {
        let mut zones = if from == "." { zones.to_vec() } else { self.zone(from).into_iter().collect() };
        let servers: Option<Vec<Upstream>> = to.iter().map(|server| Upstream::parse(server)).collect();
        match servers {
            Some(servers) if !servers.is_empty() => {
                for zone in &zones {
                    self.file.forwards.insert(zone.clone(), servers.clone());
                    self.file.except.remove(zone);
                }
            }
            // The node's own resolvers. Servers configured elsewhere for the same zone take precedence.
            None if to.iter().all(|server| server.ends_with("/resolv.conf")) => {
                zones.retain(|zone| !self.file.forwards.contains_key(zone));
                self.file.forwards.extend(zones.iter().map(|zone| (zone.clone(), Vec::new())));
            }
            _ => {
                self.report_unsupported(directive);
                zones.clear();
            }
        }
        zones
    }

    fn forward_option(&mut self, words: &[&str], zones: &[String]) {
        match words {
            ["except", names @ ..] => {
                let names: Vec<String> = names.iter().filter_map(|name| self.zone(name)).collect();
                for zone in zones {
                    self.file.except.entry(zone.clone()).or_default().extend(names.iter().cloned());
                }
            }
            ["tls_servername", name] if names::dns_subdomain(&normalize_name(name)).is_ok() => {
                self.set_protocol(zones, |protocol| match protocol {
                    Protocol::Tls(_) => Protocol::Tls(normalize_name(name)),
                    other => other.clone(),
                });
            }
            ["force_tcp"] => self.set_protocol(zones, |protocol| match protocol {
                Protocol::Dns => Protocol::Tcp,
                other => other.clone(),
            }),
            // Without arguments, `tls` selects the system CAs, which are the default.
            ["tls"] => {}
            ["failover", codes @ ..] if codes.iter().all(|code| FAILOVER_RCODES.contains(code)) => {}
            [option, ..] if IGNORED_FORWARD_OPTIONS.contains(option) => {}
            _ => self.report_unsupported_option("forward", words),
        }
    }

    /// Changes the protocol used for the upstream servers of these zones.
    fn set_protocol(&mut self, zones: &[String], change: impl Fn(&Protocol) -> Protocol) {
        for zone in zones {
            for server in self.file.forwards.get_mut(zone).into_iter().flatten() {
                server.protocol = change(&server.protocol);
            }
        }
    }

    /// Parses `corp.example:53` or `dns://corp.example` to a zone name without port or trailing dot. Other ports and
    /// protocols are not supported.
    fn zone(&mut self, text: &str) -> Option<String> {
        let name = text.trim_end_matches(',');
        let name = name.strip_prefix("dns://").unwrap_or(name);
        let name = name.strip_suffix(":53").unwrap_or(name);
        if name.contains([':', '/']) {
            self.report_unsupported(&[text]);
            return None;
        }
        Some(normalize_name(name))
    }

    fn report_unsupported(&mut self, words: &[&str]) {
        self.file.unserved.insert(words.join(" "));
    }

    fn report_unsupported_arguments(&mut self, directive: &str, words: &[&str]) {
        self.file.unserved.insert(format!("{directive} {}", words.join(" ")));
    }

    fn report_unsupported_option(&mut self, directive: &str, words: &[&str]) {
        self.file.unserved.insert(format!("{directive} {{ {} }}", words.join(" ")));
    }
}

/// Splits a line into words, dropping any comment.
fn words(line: &str) -> Vec<&str> {
    let words = line.split_whitespace().take_while(|word| !word.starts_with('#'));
    words.map(|word| word.trim_matches('"')).collect()
}
