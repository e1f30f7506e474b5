//! Tests a cache of the whole cluster, as Argo CD maintains. Our own binary, built on the same library, watches every
//! resource type, including those of previously installed applications and one that is added later.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::admin::AdminContext;
use super::build::BuiltApp;
use super::{AppRecipe, KUBERNETES};
use crate::wait;

pub(super) const RECIPE: AppRecipe = AppRecipe {
    name: "watcher",
    module: KUBERNETES,
    commands: &[("./watcher", "localhost/watcher:1")],
    install_and_verify,
};

const MANIFESTS: &str = include_str!("../../programs/watcher/manifests.yaml");
const SAIL_CRD: &str = include_str!("../../programs/watcher/sails.yaml");
const SAIL: &str = "{apiVersion: lookout.example/v1, kind: Sail, metadata: {name: main}}";
const LOG_TIMEOUT: Duration = Duration::from_secs(60);

fn install_and_verify(admin: &AdminContext, _: &BuiltApp) -> Result<()> {
    let wait_for_log = |line: &str| {
        wait::until(&format!("the watcher to log `{line}`"), LOG_TIMEOUT, || {
            let logs = admin.run_kubectl("logs watcher -n lookout")?;
            ensure!(logs.lines().any(|logged| logged == line), "the last log line is {:?}", logs.lines().last());
            Ok(())
        })
    };
    admin.apply(MANIFESTS)?;
    let resources = admin.run_kubectl("api-resources --verbs=list,watch -o name")?.lines().count();
    wait_for_log(&format!("synced {resources} resources"))?;
    admin.apply(SAIL_CRD)?;
    wait_for_log(&format!("synced {} resources", resources + 1))?;
    admin.kubectl.run_with_input(&["apply", "--server-side", "-f", "-"], &format!("---\n{SAIL}"))?;
    wait_for_log("added sails.lookout.example main")?;
    admin.run_kubectl("delete sail main")?;
    wait_for_log("deleted sails.lookout.example main")
}
