//! Runs the Gateway API conformance tests with the CRDs of the same release. The tests run on a worker, because some
//! Gateways have only a cluster-internal address. Sources and pinned versions are in
//! `integration-tests/gateway-conformance/`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::cluster::with_cluster;
use crate::artifacts::workspace;
use crate::binaries::peers;
use crate::clients::go;
use crate::cluster::Cluster;
use crate::command::run;
pub use crate::compat::deprecated_conformance_gateways_aliases::*;
use crate::images::{Image, Layer, image, read};
use crate::wait;

const API: &str = "sigs.k8s.io/gateway-api";
const TESTS: &str = "sigs.k8s.io/gateway-api/conformance";
/// The server that most test pods run.
const ECHO: &str = "echo-basic";
/// The UDP server. No test starts before it is ready.
const COREDNS: &str = "coredns";
const CLASS: &str = "xebec";
/// Longer than the whole suite takes.
const SUITE_TIMEOUT: &str = "2h";
const GATEWAY_CLASS_TIMEOUT: Duration = Duration::from_secs(60);

/// The test binary and its dependencies.
#[derive(Clone, Debug)]
pub struct GatewaySuite {
    tests: PathBuf,
    /// The server binaries that pods run, each with the base name of its images.
    servers: [(&'static str, PathBuf); 2],
    /// The directory of the CRDs.
    crd_dir: PathBuf,
    /// The images that the test pods reference.
    images: BTreeSet<String>,
}

impl GatewaySuite {
    /// Builds the test binary and the servers.
    pub fn build() -> Result<GatewaySuite> {
        let (module, dir) = (workspace().join("integration-tests/gateway-conformance"), super::run::dir());
        let bin = dir.join("bin");
        std::fs::create_dir_all(&bin).with_context(|| format!("create {}", bin.display()))?;
        let (go, tests, echo) = (go::compiler()?, bin.join("gateway.test"), bin.join(ECHO));
        go::compile_tests(&go, &module, "", &tests, ".")?;
        go::compile(&go, &module, "", &echo, &[&format!("{TESTS}/{ECHO}")])?;
        let source = |name: &str| {
            let (go, module) = (go.display().to_string(), module.display().to_string());
            let listed = run(&go, &["-C", &module, "list", "-mod=readonly", "-m", "-f", "{{.Dir}}", name])?;
            anyhow::Ok(PathBuf::from(listed.trim()))
        };
        Ok(GatewaySuite {
            tests,
            servers: [(ECHO, echo), (COREDNS, peers::coredns()?)],
            crd_dir: source(API)?.join("config/crd/standard"),
            images: images(&source(TESTS)?)?,
        })
    }

    /// Starts a cluster from the `xebec` binary, runs the tests on it, and stops it. If `focus` is not empty, runs only
    /// the tests whose names match one of its entries. Test output goes to standard error.
    pub fn run_on_new_cluster(&self, xebec: PathBuf, focus: &[String], log: &dyn Fn(&str)) -> Result<()> {
        with_cluster(xebec, self.build_images()?, log, |cluster| {
            self.install_crds(cluster)?;
            self.run(cluster, focus)
        })
    }

    fn build_images(&self) -> Result<Vec<Image>> {
        let mut build_images = Vec::new();
        for (server, binary) in &self.servers {
            let mut layer = Layer::new();
            layer.file(server, &read(binary)?, 0o755)?;
            let (layer, entrypoint) = (layer.finish()?, format!("/{server}"));
            let named = self.images.iter().filter(|name| server_of(name) == Some(*server));
            build_images.extend(named.map(|name| image(name, layer.clone(), &[entrypoint.as_str()], &[])));
        }
        Ok(build_images)
    }

    fn install_crds(&self, cluster: &Cluster) -> Result<()> {
        let client = cluster.client();
        for crd in yaml_files(&self.crd_dir)? {
            client.run(&["apply", "-f", &crd.display().to_string()])?;
        }
        wait::until("the GatewayClass to report its supported features", GATEWAY_CLASS_TIMEOUT, || {
            let class = client.get(&["gatewayclasses", CLASS])?;
            ensure!(class["status"]["supportedFeatures"].is_array(), "the GatewayClass status is {}", class["status"]);
            Ok(())
        })
    }

    fn run(&self, cluster: &Cluster, focus: &[String]) -> Result<()> {
        let worker = cluster.workers.first().context("the cluster has no worker")?;
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", worker.host.namespace_path().display())).arg("--").arg(&self.tests);
        command.args(["-test.v", &format!("-test.timeout={SUITE_TIMEOUT}"), &format!("-gateway-class={CLASS}")]);
        if !focus.is_empty() {
            command.arg(format!("-test.run=/({})", focus.join("|")));
        }
        command.env("KUBECONFIG", cluster.kubeconfig()).stdin(Stdio::null()).stdout(std::io::stderr());
        let status = command.status().context("start the tests")?;
        ensure!(status.success(), "some tests failed; look for `--- FAIL` in the output above");
        Ok(())
    }
}

/// Returns the server that an image runs, based on the last part of the image name.
fn server_of(image: &str) -> Option<&'static str> {
    let name = image.rsplit('/').next()?.split(':').next()?;
    [ECHO, COREDNS].into_iter().find(|server| *server == name)
}

/// Returns the images that the test manifests reference.
fn images(tests: &Path) -> Result<BTreeSet<String>> {
    let mut images = BTreeSet::new();
    for dir in ["base", "tests"] {
        for manifest in yaml_files(&tests.join(dir))? {
            let text = std::fs::read_to_string(&manifest).with_context(|| format!("read {}", manifest.display()))?;
            images.extend(images_in(&text)?);
        }
    }
    ensure!(!images.is_empty(), "no test manifest references an image");
    Ok(images)
}

/// Returns the images in a manifest. Fails on an image that is not built here, because it would block all tests.
fn images_in(manifest: &str) -> Result<Vec<String>> {
    let lines = manifest.lines().map(|line| line.trim().trim_start_matches("- "));
    let named = lines.filter_map(|line| line.strip_prefix("image: "));
    let known = |name: &str| server_of(name).with_context(|| format!("no server is built for the image {name}"));
    named.map(|name| known(name).map(|_| name.to_owned())).collect()
}

/// Returns the YAML files in a directory, sorted.
fn yaml_files(dir: &Path) -> Result<BTreeSet<PathBuf>> {
    let entries = std::fs::read_dir(dir).with_context(|| format!("read {}", dir.display()))?;
    let paths = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<PathBuf>>>()?;
    Ok(paths.into_iter().filter(|path| path.extension().is_some_and(|kind| kind == "yaml")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_image_in_a_manifest_must_have_a_known_server() {
        let manifest =
            "containers:\n- image: registry.k8s.io/coredns/coredns:v1\n- name: a\n  image: a/echo-basic:v2\n";
        let found = images_in(manifest).expect("known images");
        assert_eq!(found.iter().map(|name| server_of(name)).collect::<Vec<_>>(), [Some(COREDNS), Some(ECHO)]);
        let unknown = images_in("image: example.com/other:v1").expect_err("no server is built for this image");
        assert!(unknown.to_string().contains("example.com/other:v1"));
    }
}
