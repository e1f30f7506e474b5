//! Negative answers from records that may be stale: while the agent is down, and until a new agent has synced with the
//! control plane.
//!
//! A Service that is missing from the records may have been created since, so its name gets SERVFAIL instead of
//! NXDOMAIN. But resolvers also query such names while they walk their search list (`example.com.svc.cluster.local`),
//! and musl gives up on SERVFAIL. So the name still gets NXDOMAIN if a later step of that walk would succeed.

use super::{Names, Question, Target, Zone};

impl Zone {
    /// For a query that `names` answers with NXDOMAIN, returns `None` if that answer is reliable. Otherwise returns the
    /// names that the client may really be resolving; NXDOMAIN stands only if one of them exists. `search` is the
    /// node's own search list.
    pub fn search_alternatives(&self, names: &Names, question: &Question, search: &[String]) -> Option<Vec<String>> {
        if names.is_current() {
            return None;
        }
        let labels = question.labels.iter().map(String::as_str).skip_while(|label| label.starts_with('_'));
        let (labels, domain): (Vec<&str>, Vec<&str>) = (labels.collect(), self.domain.split('.').collect());
        let is_headless =
            |namespace, name| names.service(namespace, name).is_some_and(|service| service.target == Target::Endpoints);
        let relative = match *labels.strip_suffix(domain.as_slice())? {
            [name, namespace, "svc"] if names.has_namespace(namespace) => vec![name.to_owned()],
            [name, namespace, "svc"] => vec![name.to_owned(), format!("{name}.{namespace}")],
            [host, name, namespace, "svc"] if is_headless(namespace, name) && names.service(name, host).is_none() => {
                vec![format!("{host}.{name}")]
            }
            _ => return None,
        };
        let searched = relative.iter().flat_map(|name| search.iter().map(move |domain| format!("{name}.{domain}")));
        Some(relative.iter().cloned().chain(searched).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::dns::{QueryType, Service};
    use crate::network::service::ServiceName;

    #[test]
    fn stale_nxdomain_is_unreliable_only_for_possible_service_or_endpoint_names() {
        let [pods, services] = ["10.42.0.0/16", "10.43.0.0/16"].map(|range| range.parse().unwrap());
        let zone = Zone { domain: "cluster.local".into(), pods, services };
        let mut names = Names::default();
        let db = ServiceName { namespace: "shop".into(), name: "db".into() };
        names.set(db, Service::new(Target::Endpoints, vec![], []));
        let alternatives = |names: &Names, name: &str| {
            let labels = format!("{name}.cluster.local").split('.').map(str::to_owned).collect();
            let found = zone.search_alternatives(names, &Question { labels, kind: QueryType::A }, &["corp".to_owned()]);
            found.map(|found| found.join(" "))
        };
        for (name, expected) in [
            ("new.shop.svc", Some("new new.corp")),
            ("_http._tcp.new.shop.svc", Some("new new.corp")),
            ("example.com.svc", Some("example example.com example.corp example.com.corp")),
            ("db-3.db.shop.svc", Some("db-3.db db-3.db.corp")),
            ("example.com.shop.svc", None),
            ("example.com", None),
            ("new.svc", None),
        ] {
            assert_eq!(alternatives(&names, name).as_deref(), expected, "{name}");
        }
        names.complete(1);
        assert_eq!(alternatives(&names, "new.shop.svc"), None);
    }
}
