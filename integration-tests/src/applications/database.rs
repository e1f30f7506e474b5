//! Tests an operator-managed database: three members with a volume each, which retain their data when one member is
//! lost and are deleted with their custom resource.
//!
//! Published operators need images of databases that are not written in Go. This operator is our own, uses the library
//! that most operators use, and runs etcd as its database.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::AppRecipe;
use super::admin::AdminContext;
use super::build::BuiltApp;
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "database",
    module: "go.etcd.io/etcd/server/v3",
    commands: &[("", "localhost/etcd:1"), ("./operator", "localhost/operator:1")],
    install_and_verify,
};

/// The operator and its CRD.
const MANIFESTS: &str = include_str!("../../programs/database/manifests.yaml");
/// A database and a client pod.
const LEDGER: &str = include_str!("../../programs/database/ledger.yaml");
/// The DNS names of any ready member, and of the member that the test deletes.
const DATABASE: &str = "ledger-client";
const DELETED_MEMBER: &str = "ledger-0.ledger";
/// etcd takes keys and values in base64. This sets `ship` to `gull`.
const PUT_REQUEST: &str = r#"{"key":"c2hpcA==","value":"Z3VsbA=="}"#;
const RANGE_REQUEST: &str = r#"{"key":"c2hpcA=="}"#;
/// Time for the members to elect a new leader and for a new pod to get the old pod's volume.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);

fn install_and_verify(admin: &AdminContext, _: &BuiltApp) -> Result<()> {
    admin.apply(MANIFESTS)?;
    admin.run_kubectl("wait customresourcedefinitions --all --for=condition=Established --timeout=30s")?;
    admin.run_kubectl("rollout status deployment operator -n databases --timeout=120s")?;
    admin.apply(LEDGER)?;
    let (database, all_ready) = ("databases.databases.example.com ledger -n bank", "jsonpath={.status.readyMembers}=3");
    admin.run_kubectl(&format!("wait {database} --for={all_ready} --timeout=240s"))?;
    admin.run_kubectl("wait pod clerk -n bank --for=condition=Ready --timeout=60s")?;
    wait::until("a member to accept a write", RESPONSE_TIMEOUT, || call_etcd(admin, DATABASE, "put", PUT_REQUEST))?;

    admin.run_kubectl("delete pod ledger-0 -n bank")?;
    wait_for_value(admin, DATABASE)?;
    wait_for_value(admin, DELETED_MEMBER)?;

    admin.run_kubectl(&format!("delete {database}"))?;
    admin.run_kubectl("wait pod -n bank -l database=ledger --for=delete --timeout=120s").map(drop)
}

fn wait_for_value(admin: &AdminContext, host: &str) -> Result<()> {
    wait::until(&format!("{host} to return the written value"), RESPONSE_TIMEOUT, || {
        let response = call_etcd(admin, host, "range", RANGE_REQUEST)?;
        ensure!(response.contains("Z3VsbA=="), "unexpected response: {response}");
        Ok(())
    })
}

fn call_etcd(admin: &AdminContext, host: &str, method: &str, body: &str) -> Result<String> {
    let address = format!("http://{host}:2379/v3/kv/{method}");
    admin.run_kubectl(&format!("exec clerk -n bank -- timeout 5 wget -qO- --post-data={body} {address}"))
}
