//! A database by an operator: three members with a volume each, which keep what is written when one of them is lost, and go with the object
//! that asked for them.
//!
//! Published operators need images of databases that are not written in Go. This one is ours, on the library that most are written with, and
//! its databases are etcd's.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::Recipe;
use super::build::Built;
use super::stage::Stage;
use crate::wait;

pub(super) const RECIPE: Recipe = Recipe {
    name: "database",
    module: "go.etcd.io/etcd/server/v3",
    commands: &[("", "localhost/etcd:1"), ("./operator", "localhost/operator:1")],
    play,
};

/// The operator, and its kind.
const MANIFESTS: &str = include_str!("../../programs/database/manifests.yaml");
/// A database, and who asks it.
const LEDGER: &str = include_str!("../../programs/database/ledger.yaml");
/// By which any member that is ready answers, and one alone.
const DATABASE: &str = "ledger-client";
const LOST: &str = "ledger-0.ledger";
/// etcd takes keys and values in base64: `ship` is `gull`.
const WRITTEN: &str = r#"{"key":"c2hpcA==","value":"Z3VsbA=="}"#;
const ASKED: &str = r#"{"key":"c2hpcA=="}"#;
/// The members may have to elect another leader, and a new pod gets the volume of the old one.
const ANSWERED: Duration = Duration::from_secs(90);

fn play(stage: &Stage, _: &Built) -> Result<()> {
    stage.apply(MANIFESTS)?;
    stage.says("wait customresourcedefinitions --all --for=condition=Established --timeout=30s")?;
    stage.says("rollout status deployment operator -n databases --timeout=120s")?;
    stage.apply(LEDGER)?;
    let (database, whole) = ("databases.databases.example.com ledger -n bank", "jsonpath={.status.readyMembers}=3");
    stage.says(&format!("wait {database} --for={whole} --timeout=240s"))?;
    stage.says("wait pod clerk -n bank --for=condition=Ready --timeout=60s")?;
    wait::until("a member to write", ANSWERED, || ask(stage, DATABASE, "put", WRITTEN))?;

    stage.says("delete pod ledger-0 -n bank")?;
    is_kept(stage, DATABASE)?;
    is_kept(stage, LOST)?;

    stage.says(&format!("delete {database}"))?;
    stage.says("wait pod -n bank -l database=ledger --for=delete --timeout=120s").map(drop)
}

fn is_kept(stage: &Stage, host: &str) -> Result<()> {
    wait::until(&format!("{host} to have what was written"), ANSWERED, || {
        let said = ask(stage, host, "range", ASKED)?;
        ensure!(said.contains("Z3VsbA=="), "the answer is {said}");
        Ok(())
    })
}

fn ask(stage: &Stage, host: &str, what: &str, question: &str) -> Result<String> {
    let address = format!("http://{host}:2379/v3/kv/{what}");
    stage.says(&format!("exec clerk -n bank -- timeout 5 wget -qO- --post-data={question} {address}"))
}
