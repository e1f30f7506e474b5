//! What people deploy, as it is published: programs built from their Go modules, installed by the manifests or the chart that are in these
//! modules, and then asked for their work. Where that cannot be built, others stand for it under manifests of the same shape.
//!
//! ```text
//! module ─┬─► programs ─► images by the names that the manifests have ─► cluster ─► does it do its work?
//!         └─► manifests, charts ───────────────────────────────────────────┘
//! ```
//!
//! Masters are also shown the definitions of kinds that lie in these modules (`definitions`).
//!
//! Versions are pinned in `integration-tests/programs/`; what is built goes to `target/programs/`.

mod build;
mod cert_manager;
mod coredns;
mod csi;
mod database;
mod definitions;
mod flux;
mod kube_state_metrics;
mod mesh;
mod metrics_server;
mod prometheus_operator;
mod secrets_store;
mod shop;
mod stage;
mod traefik;
mod watcher;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::conformance::with_a_cluster;
use crate::images::Image;
use build::Built;
use stage::Stage;

/// How a program is built and tried.
struct Recipe {
    /// Also the folder of its pins.
    name: &'static str,
    module: &'static str,
    /// Packages below the module, the module itself, or whole packages of others that are pinned with it, each with the image that it is
    /// started from. That has the version of its module, unless it is named with a tag.
    commands: &'static [(&'static str, &'static str)],
    /// Installs it and fails if it does not do its work.
    play: fn(&Stage, &Built) -> Result<()>,
}

/// Kubernetes itself, and the program of its tests that can be nearly anything: it stands for what cannot be built.
const KUBERNETES: &str = "k8s.io/kubernetes";
const AGNHOST: (&str, &str) = ("test/images/agnhost", "registry.k8s.io/e2e-test-images/agnhost");

static RECIPES: [Recipe; 13] = [
    metrics_server::RECIPE,
    cert_manager::RECIPE,
    kube_state_metrics::RECIPE,
    coredns::RECIPE,
    traefik::RECIPE,
    csi::RECIPE,
    secrets_store::RECIPE,
    prometheus_operator::RECIPE,
    flux::RECIPE,
    database::RECIPE,
    shop::RECIPE,
    mesh::RECIPE,
    watcher::RECIPE,
];

/// By which they are asked for.
pub fn names() -> impl Iterator<Item = &'static str> {
    RECIPES.iter().map(|recipe| recipe.name)
}

/// Programs that are built, and what installs them.
pub struct Programs {
    clients: PathBuf,
    all: Vec<(&'static Recipe, Built)>,
}

impl Programs {
    /// Builds those of these names; all, if there is none.
    pub fn build(names: &[String], say: &dyn Fn(&str)) -> Result<Programs> {
        let wanted = |recipe: &&Recipe| names.is_empty() || names.iter().any(|name| name == recipe.name);
        let build = |recipe: &'static Recipe| {
            say(&format!("building {}; the first time takes long", recipe.name));
            anyhow::Ok((recipe, Built::new(recipe).with_context(|| recipe.name.to_owned())?))
        };
        let all = RECIPES.iter().filter(wanted).map(build).collect::<Result<Vec<_>>>()?;
        ensure!(!all.is_empty(), "there is no such program");
        Ok(Programs { clients: build::clients()?, all })
    }

    /// Starts a cluster of this `xebec`, shows it the definitions in the modules, installs and tries one program after the other, and ends
    /// it. Names what is refused, and those that do not do their work.
    pub fn on_a_cluster(&self, xebec: PathBuf, say: &dyn Fn(&str)) -> Result<()> {
        let images = self.all.iter().map(|(_, built)| built.images()).collect::<Result<Vec<Vec<Image>>>>()?;
        // Some run the same.
        let images: BTreeMap<String, Image> = images.concat().into_iter().map(|one| (one.name.clone(), one)).collect();
        with_a_cluster(xebec, images.into_values().collect(), say, |cluster| {
            let stage = Stage::new(&self.clients, cluster)?;
            // Before any is installed: a definition that is there already would be refused for that.
            say("checking the definitions in their modules");
            let mut failures: Vec<String> = self.all.iter().filter_map(|one| refusal(&stage, one)).collect();
            failures.extend(self.all.iter().filter_map(|one| attempt(&stage, one, say)));
            ensure!(failures.is_empty(), "not everything works:\n{}", failures.join("\n"));
            Ok(())
        })
    }
}

/// What masters have against the definitions in its modules.
fn refusal(stage: &Stage, (recipe, built): &(&Recipe, Built)) -> Option<String> {
    let error = definitions::check(stage, recipe.name, built).err()?;
    Some(format!("{} {}: {error:#}", recipe.name, built.version))
}

/// Why it does not work, if it does not.
fn attempt(stage: &Stage, (recipe, built): &(&Recipe, Built), say: &dyn Fn(&str)) -> Option<String> {
    let name = format!("{} {}", recipe.name, built.version);
    say(&format!("installing {name}"));
    match (recipe.play)(stage, built) {
        Ok(()) => {
            say(&format!("{name} does its work"));
            None
        }
        Err(error) => Some(format!("{name}: {error:#}\n{}", stage.situation())),
    }
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
