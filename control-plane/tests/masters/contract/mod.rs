//! API contract tests against a real master. Each case is a request with its expected response, and runs over both REST
//! and gRPC, each in its own namespace.
//!
//! A table is a function that returns cases in execution order; a later case may depend on an earlier one. REST-only
//! behaviour (headers, encodings, discovery) is tested in `encodings` and watches in `watches`; `lifecycle` takes an
//! object of each kind from creation to deletion, and `proxies` needs a node. Abusive requests are tested in `floods`.

mod apply;
pub(crate) mod clients;
mod encodings;
mod kinds;
mod lifecycle;
mod lists;
mod objects;
mod patches;
mod peer;
mod policies;
mod proxies;
mod request;
pub(crate) mod watches;
mod writes;

use serde_json::json;
use xebec_control_plane::server::Master;

use crate::compatibility;
use crate::support::*;
use clients::{ApiClient, Grpc, Rest};
use request::{Case, NAMESPACES, create};

/// A named list of cases.
type CaseTable = (&'static str, fn() -> Vec<Case>);

const TABLES: [CaseTable; 16] = [
    ("objects", objects::cases),
    ("refusals", objects::rejections),
    ("updates", writes::updates),
    ("patches", patches::merge_and_json),
    ("strategic merge patches", patches::strategic),
    ("server-side apply of map values", apply::values),
    ("server-side apply with force", apply::forced),
    ("server-side apply of lists", apply::lists),
    ("server-side apply of subresources", apply::subresources),
    ("migration from client-side apply", apply::from_client_side_apply),
    ("deletes", writes::deletes),
    ("lists", lists::cases),
    ("rejected lists", lists::rejections),
    ("delete collection", lists::deletes),
    ("every kind", kinds::cases),
    ("policies", policies::cases),
];

/// Runs cases over one protocol in one namespace.
struct CaseRunner {
    client: ApiClient,
    namespace: &'static str,
    count: usize,
    failures: Vec<String>,
}

impl CaseRunner {
    fn new(client: ApiClient, namespace: &'static str) -> CaseRunner {
        CaseRunner { client, namespace, count: 0, failures: Vec::new() }
    }

    async fn run_all(&mut self, table: &str, cases: &[Case]) {
        for case in cases {
            self.run(table, case).await;
        }
    }

    async fn run(&mut self, table: &str, case: &Case) {
        let request = case.request.in_namespace(self.namespace);
        let Some(response) = self.client.request(&request, self.namespace).await else { return };
        self.count += 1;
        if let Some(mismatch) = case.check(&response, self.namespace) {
            self.failures.push(format!("{table}, {}: {:?}\n    {mismatch}", self.namespace, case.request));
        }
    }
}

/// Minimum number of cases, so that an omitted table fails the test.
const MIN_CASES: usize = 300;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn api_contract_holds_over_rest_and_grpc() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let rest = Rest::new(&master).await;
    let grpc = Grpc::new(&master).await;
    let mut runners =
        [CaseRunner::new(ApiClient::Rest(rest.clone()), "by-rest"), CaseRunner::new(ApiClient::Grpc(grpc), "by-grpc")];
    for runner in &mut runners {
        let namespace = create(NAMESPACES, json!({"metadata": {"name": "{ns}"}})).succeeds();
        runner.run("namespace", &namespace).await;
        for (name, cases) in TABLES {
            runner.run_all(name, &cases()).await;
        }
    }
    let mut count: usize = runners.iter().map(|runner| runner.count).sum();
    let failures: Vec<String> = runners.into_iter().flat_map(|runner| runner.failures).collect();
    count += encodings::run(&rest).await;
    count += lifecycle::run(&rest).await;
    count += proxies::run(&master, &rest).await;
    println!("{count} cases run");
    assert!(failures.is_empty(), "{} cases failed:\n{}", failures.len(), failures.join("\n"));
    assert!(count >= MIN_CASES, "only {count} cases");
    compatibility::check(&rest, &dir.path().join("audit/audit.log")).await;
    master.shutdown().await;
}
