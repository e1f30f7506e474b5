//! Tests popular third-party applications as they are published. Each is built from its Go module, installed with the
//! manifests or chart in that module, and checked for its function. Where an application cannot be built, a stand-in
//! runs with manifests of the same shape.
//!
//! ```text
//! module ─┬─► binaries ─► images named as in the manifests ─► cluster ─► functional check
//!         └─► manifests, charts ───────────────────────────────┘
//! ```
//!
//! The CRDs in these modules are also validated against the control plane (`definitions`).
//!
//! Versions are pinned in `integration-tests/programs/`; build output is written to `target/programs/`.

mod admin;
mod build;
mod cert_manager;
mod coredns;
mod crds;
mod csi;
mod database;
mod flux;
mod kube_state_metrics;
mod mesh;
mod metrics_server;
mod prometheus_operator;
mod secrets_store;
mod shop;
mod traefik;
mod watcher;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use admin::AdminContext;
use anyhow::{Context, Result, ensure};
use build::BuiltApp;

use crate::conformance::with_cluster;
use crate::images::Image;

/// Describes how to build and test an application.
struct AppRecipe {
    /// Also the name of the directory that pins its versions.
    name: &'static str,
    module: &'static str,
    /// The packages to build, each with its image name. A package is a path within the module, the module itself, or
    /// the full path of a package in another pinned module. An image without a tag gets the version of its module.
    commands: &'static [(&'static str, &'static str)],
    /// Installs the application and fails if it does not work.
    install_and_verify: fn(&AdminContext, &BuiltApp) -> Result<()>,
}

/// The Kubernetes module and its multi-purpose test binary, agnhost, which stands in for applications that cannot be
/// built.
const KUBERNETES: &str = "k8s.io/kubernetes";
const AGNHOST: (&str, &str) = ("test/images/agnhost", "registry.k8s.io/e2e-test-images/agnhost");

static RECIPES: [AppRecipe; 13] = [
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

/// Returns the names by which applications are selected.
pub fn names() -> impl Iterator<Item = &'static str> {
    RECIPES.iter().map(|recipe| recipe.name)
}

/// The built applications and the clients that install them.
pub struct Applications {
    clients_dir: PathBuf,
    apps: Vec<(&'static AppRecipe, BuiltApp)>,
}

impl Applications {
    /// Builds the named applications, or all of them if `names` is empty.
    pub fn build(names: &[String], log: &dyn Fn(&str)) -> Result<Applications> {
        let is_selected = |recipe: &&AppRecipe| names.is_empty() || names.iter().any(|name| name == recipe.name);
        let build = |recipe: &'static AppRecipe| {
            log(&format!("building {}; the first build is slow", recipe.name));
            anyhow::Ok((recipe, BuiltApp::new(recipe).with_context(|| recipe.name.to_owned())?))
        };
        let apps = RECIPES.iter().filter(is_selected).map(build).collect::<Result<Vec<_>>>()?;
        ensure!(!apps.is_empty(), "no application matches the given names");
        Ok(Applications { clients_dir: build::build_clients()?, apps })
    }

    /// Starts a cluster from the `xebec` binary, validates the modules' CRDs, installs and tests each application in
    /// turn, and stops the cluster. The error lists the rejected CRDs and the applications that failed.
    pub fn run_on_new_cluster(&self, xebec: PathBuf, log: &dyn Fn(&str)) -> Result<()> {
        let images = self.apps.iter().map(|(_, built)| built.images()).collect::<Result<Vec<Vec<Image>>>>()?;
        // Some applications share an image.
        let images: BTreeMap<String, Image> =
            images.concat().into_iter().map(|item| (item.name.clone(), item)).collect();
        with_cluster(xebec, images.into_values().collect(), log, |cluster| {
            let admin = AdminContext::new(&self.clients_dir, cluster)?;
            // This runs before any installation, because a CRD that already exists would be rejected as a duplicate.
            log("validating the CRDs in the modules");
            let mut failures: Vec<String> = self.apps.iter().filter_map(|item| crd_errors(&admin, item)).collect();
            failures.extend(self.apps.iter().filter_map(|item| test_app(&admin, item, log)));
            ensure!(failures.is_empty(), "some checks failed:\n{}", failures.join("\n"));
            Ok(())
        })
    }
}

/// Returns the control plane's errors for the CRDs in an application's modules, if any.
fn crd_errors(admin: &AdminContext, (recipe, built): &(&AppRecipe, BuiltApp)) -> Option<String> {
    let error = crds::check(admin, recipe.name, built).err()?;
    Some(format!("{} {}: {error:#}", recipe.name, built.version))
}

/// Installs and tests an application. Returns the failure message, if any.
fn test_app(admin: &AdminContext, (recipe, built): &(&AppRecipe, BuiltApp), log: &dyn Fn(&str)) -> Option<String> {
    let name = format!("{} {}", recipe.name, built.version);
    log(&format!("installing {name}"));
    match (recipe.install_and_verify)(admin, built) {
        Ok(()) => {
            log(&format!("{name} works"));
            None
        }
        Err(error) => Some(format!("{name}: {error:#}\n{}", admin.diagnostics())),
    }
}

fn path_string(path: &Path) -> String {
    path.display().to_string()
}
