//! Generates `docs/kubernetes-compatibility.md`, which lists every operation of the Kubernetes API and whether it works
//! here. An operation counts as working only if a test exercises it.
//!
//! Four lists are combined: the operations of Kubernetes (`docs/compatibility/upstream.tsv`), those in a master's
//! discovery, those that the contract tests use (`contract.tsv`, read from that master's audit log), and those that
//! clients use on a full cluster (`clients.tsv`, which `integration-tests` checks against its audit logs).
//! `cargo xtask compatibility` regenerates the lists and the page.

mod actors;
mod operations;
mod page;

use std::path::Path;

use expect_test::expect_file;
use operations::{Operation, Operations};
use serde_json::Value;
use xebec_kinds::kinds;

use crate::contract::clients::Rest;
use crate::support::eventually;

const DISCOVERY: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
/// The final request. Once it is in the audit log, so are all others.
const LAST_REQUEST: &str = "/api/v1/namespaces?limit=1&labelSelector=the.last%3Drequest";

/// Checks `contract.tsv` and the page against a master's audit log and discovery.
pub(crate) async fn check(rest: &Rest, audit: &Path) {
    let served = served(rest).await;
    assert_eq!(rest.get(LAST_REQUEST).await.code, 200);
    let log = async || std::fs::read_to_string(audit).ok().filter(|log| log.contains(LAST_REQUEST));
    let log = eventually("the audit log is complete", log).await;
    let exercised: Operations = operations::from_audit_log(&log).intersection(&served).cloned().collect();
    expect_file!["../../../../docs/compatibility/contract.tsv"].assert_eq(&operations::text(&exercised));

    let upstream = operations::parse(&read("upstream.tsv"));
    let clients = operations::parse_by_client(&read("clients.tsv"));
    let page = page::page(&page::Coverage { upstream, served, exercised, clients });
    expect_file!["../../../../docs/kubernetes-compatibility.md"].assert_eq(&page);
}

fn read(name: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/compatibility").join(name);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the operations that discovery lists for the built-in kinds.
async fn served(rest: &Rest) -> Operations {
    let mut served = Operations::new();
    for root in ["/api", "/apis"] {
        let document = rest.send("GET", root, &[("accept", DISCOVERY)], "").await.json();
        for group in document["items"].as_array().unwrap() {
            let name = group["metadata"]["name"].as_str().unwrap_or_default();
            for version in group["versions"].as_array().unwrap() {
                add_version(name, version, &mut served);
            }
        }
    }
    served
}

fn add_version(group: &str, version: &Value, served: &mut Operations) {
    let number = version["version"].as_str().unwrap();
    let api_version = if group.is_empty() { number.to_owned() } else { format!("{group}/{number}") };
    for resource in version["resources"].as_array().unwrap() {
        let plural = resource["resource"].as_str().unwrap();
        if !kinds().iter().any(|kind| kind.api_version() == api_version && kind.plural == plural) {
            continue;
        }
        let mut add = |resource: String, verbs: &Value| {
            let verbs = verbs.as_array().unwrap().iter().map(|verb| verb.as_str().unwrap());
            served.extend(verbs.map(|verb| Operation::new(&api_version, &resource, verb)));
        };
        add(plural.to_owned(), &resource["verbs"]);
        for subresource in resource["subresources"].as_array().unwrap_or(&Vec::new()) {
            add(format!("{plural}/{}", subresource["subresource"].as_str().unwrap()), &subresource["verbs"]);
        }
    }
}
