//! Regenerates the compatibility page and its lists: the operations of upstream Kubernetes (extracted from the Python
//! client, which is generated from the OpenAPI spec), and those exercised by the client and contract tests.

mod kubectl;
pub(crate) mod tokens;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::binaries::peers::Peers;
use xebec_integration_tests::clients::Clients;

use crate::cargo;

/// Regenerates the page and all its lists.
pub(crate) fn run() -> Result<()> {
    let clients = Clients::build()?;
    kubectl::write(&clients.binary("kubectl"))?;
    let operations = upstream_operations(&python_api_dir(&clients)?)?;
    let text: String = operations.iter().map(|columns| format!("{}\n", columns.join("\t"))).collect();
    let path = workspace().join("docs/compatibility/upstream.tsv");
    std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
    let scenarios = ["test", "--workspace", "--test", "cluster"];
    cargo::step_with_env("operations used by clients", &scenarios, &cargo::UPDATE_EXPECT)?;
    let contract = ["test", "--workspace", "--test", "masters", "api_contract_holds_over_rest_and_grpc"];
    cargo::filtered_test_step("contract operations and compatibility page", &contract, &cargo::UPDATE_EXPECT).map(drop)
}

/// Runs the API contract against a master and kube-apiserver, and records where their responses differ.
pub(crate) fn compare_with_kube_apiserver() -> Result<()> {
    let Peers { apiserver, etcd } = Peers::build()?;
    let wrapper = ["run", "--quiet", "--package", "xebec-bench", "--bin", "with-kube-apiserver", "--"];
    let peers = [format!("--kube-apiserver={}", apiserver.display()), format!("--etcd={}", etcd.display())];
    let contract = ["--", "cargo", "test", "--package", "xebec-control-plane", "--test", "masters"];
    let test_filter = ["report_differences_from_kube_apiserver", "--", "--ignored", "--nocapture"];
    let peers = peers.iter().map(String::as_str);
    let arguments = wrapper.into_iter().chain(peers).chain(contract).chain(test_filter);
    cargo::filtered_test_step("differences from kube-apiserver", &arguments.collect::<Vec<_>>(), &[]).map(drop)
}

/// Returns the directory of the Python client that has one file per API group and version.
fn python_api_dir(clients: &Clients) -> Result<PathBuf> {
    let packages = clients.python().with_file_name("../lib");
    let pythons = std::fs::read_dir(&packages).with_context(|| format!("list {}", packages.display()))?;
    let candidates = pythons.filter_map(|entry| Some(entry.ok()?.path().join("site-packages/kubernetes/client/api")));
    candidates.into_iter().find(|dir| dir.is_dir()).context("the Python client is not installed")
}

/// The client offers a watch for every resource that can be listed, but kube-apiserver returns 405 for this one.
const UNSUPPORTED_UPSTREAM: [&str; 3] = ["v1", "componentstatuses", "watch"];

/// Returns the API version, resource and verb of each upstream operation.
fn upstream_operations(dir: &Path) -> Result<BTreeSet<[String; 3]>> {
    let mut operations = BTreeSet::new();
    for entry in std::fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
        let path = entry.context("list the client's files")?.path();
        if path.extension().is_some_and(|extension| extension == "py") {
            let text = std::fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
            operations
                .extend(text.lines().filter_map(parse_call).flat_map(|(path, method)| operations_of(path, method)));
        }
    }
    operations.retain(|operation| !operation.iter().eq(UNSUPPORTED_UPSTREAM));
    ensure!(
        operations.len() > 500,
        "found only {} operations: the format of the Python client's source has changed",
        operations.len()
    );
    Ok(operations)
}

/// Parses the path and method from a line such as `'/api/v1/nodes', 'GET',`.
fn parse_call(line: &str) -> Option<(&str, &str)> {
    let (path, method) = line.trim().strip_prefix('\'')?.strip_suffix("',")?.split_once("', '")?;
    path.starts_with("/api").then_some((path, method))
}

/// Converts a path and method to API version, resource and authorization verbs.
fn operations_of(path: &str, method: &str) -> Vec<[String; 3]> {
    let segments: Vec<&str> = path.split('/').filter(|segment| !segment.is_empty()).collect();
    let (version, rest) = match segments.as_slice() {
        ["api", version, rest @ ..] => ((*version).to_owned(), rest),
        ["apis", group, version, rest @ ..] => (format!("{group}/{version}"), rest),
        _ => return Vec::new(),
    };
    if version.contains('{') {
        return Vec::new(); // generic custom resource path, not a specific kind
    }
    let rest = match rest {
        ["namespaces", "{namespace}", rest @ ..] => rest,
        rest => rest,
    };
    let (resource, is_collection) = match rest {
        [resource] => ((*resource).to_owned(), true),
        [resource, "{name}"] => ((*resource).to_owned(), false),
        [resource, "{name}", subresource, ..] => (format!("{resource}/{subresource}"), false),
        _ => return Vec::new(),
    };
    verbs(method, is_collection).iter().map(|verb| [version.clone(), resource.clone(), (*verb).to_owned()]).collect()
}

fn verbs(method: &str, is_collection: bool) -> &'static [&'static str] {
    match (method, is_collection) {
        ("GET", true) => &["list", "watch"],
        ("GET", false) => &["get"],
        ("POST", _) => &["create"],
        ("PUT", _) => &["update"],
        ("PATCH", _) => &["patch"],
        ("DELETE", true) => &["deletecollection"],
        ("DELETE", false) => &["delete"],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str, expected: &[&str]) {
        let (path, method) = parse_call(line).expect("the line contains a call");
        let words: Vec<String> = operations_of(path, method).iter().map(|columns| columns.join(" ")).collect();
        assert_eq!(words, expected, "{line}");
    }

    #[test]
    fn client_calls_map_to_operations() {
        check("            '/api/v1/namespaces/{namespace}/pods', 'GET',", &["v1 pods list", "v1 pods watch"]);
        check(
            "'/apis/apps/v1/namespaces/{namespace}/deployments/{name}/scale', 'PUT',",
            &["apps/v1 deployments/scale update"],
        );
        check("'/api/v1/namespaces/{name}', 'DELETE',", &["v1 namespaces delete"]);
        check("'/api/v1/namespaces/{namespace}/pods/{name}/proxy/{path}', 'POST',", &["v1 pods/proxy create"]);
        check("'/api/v1/', 'GET',", &[]);
        check("'/apis/{group}/{version}/{plural}', 'GET',", &[]);
        assert_eq!(parse_call("x = 1"), None);
    }
}
