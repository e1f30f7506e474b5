//! GitOps as Argo CD does it keeps a copy of the whole cluster. A program of our own on the same library watches every resource there is,
//! those of the programs before it too, and one that comes later.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::build::Built;
use super::stage::Stage;
use super::{KUBERNETES, Recipe};
use crate::wait;

pub(super) const RECIPE: Recipe =
    Recipe { name: "watcher", module: KUBERNETES, commands: &[("./watcher", "localhost/watcher:1")], play };

const MANIFESTS: &str = include_str!("../../programs/watcher/manifests.yaml");
const SAILS: &str = include_str!("../../programs/watcher/sails.yaml");
const SAIL: &str = "{apiVersion: lookout.example/v1, kind: Sail, metadata: {name: main}}";
const SOON: Duration = Duration::from_secs(60);

fn play(stage: &Stage, _: &Built) -> Result<()> {
    let says = |line: &str| {
        wait::until(&format!("the watcher to say `{line}`"), SOON, || {
            let said = stage.says("logs watcher -n lookout")?;
            ensure!(said.lines().any(|own| own == line), "it ends with {:?}", said.lines().last());
            Ok(())
        })
    };
    stage.apply(MANIFESTS)?;
    let resources = stage.says("api-resources --verbs=list,watch -o name")?.lines().count();
    says(&format!("has all of {resources} resources"))?;
    stage.apply(SAILS)?;
    says(&format!("has all of {} resources", resources + 1))?;
    stage.kubectl.run_with_input(&["apply", "--server-side", "-f", "-"], &format!("---\n{SAIL}"))?;
    says("came sails.lookout.example main")?;
    stage.says("delete sail main")?;
    says("went sails.lookout.example main")
}
