//! Builds an application's binaries and images from its Go module.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::{AppRecipe, path_string};
use crate::artifacts::workspace;
use crate::clients::go;
use crate::command::run;
use crate::images::{Image, Layer, applets, image, read};

/// The published images do not run as root either, and the manifests rely on that.
const USER: &str = "1000";
/// These binaries run as root, because they use node directories that root owns.
const AS_ROOT: [&str; 3] = ["secrets-store-csi-driver", "csi-node-driver-registrar", "livenessprobe"];
/// This binary runs mount commands, which its published image also contains.
const NEEDS_MOUNT_TOOLS: &str = "secrets-store-csi-driver";
/// A binary and its default argument. Like the published image, it pauses unless the pod specifies other arguments.
const DEFAULT_ARGUMENT: (&str, &str) = ("agnhost", "pause");
/// Builds Prometheus with Kubernetes service discovery only, because the other mechanisms account for much of its size.
const TAGS: &str = "-tags=remove_all_sd,enable_kubernetes_sd";

/// A built application.
pub(super) struct BuiltApp {
    /// The module version, such as `v1.2.3`. Also the tag of its images.
    pub(super) version: String,
    /// The module's source directory, which contains its manifests.
    pub(super) source: PathBuf,
    /// The directory for build output and generated files.
    pub(super) dir: PathBuf,
    /// The binaries, each with its image name.
    commands: Vec<(PathBuf, String)>,
    pins: PinnedModules,
}

impl BuiltApp {
    pub(super) fn new(recipe: &AppRecipe) -> Result<BuiltApp> {
        let pins = PinnedModules { dir: pins(recipe.name), go: go::compiler()? };
        let version = pins.module("{{.Version}}", recipe.module)?;
        let dir = dir().join(recipe.name);
        let bin = dir.join("bin");
        std::fs::create_dir_all(&bin).with_context(|| format!("create {}", bin.display()))?;
        let packages: Vec<String> =
            recipe.commands.iter().map(|(subpath, _)| package(recipe.module, subpath)).collect();
        let mut packages_by_dir: BTreeMap<PathBuf, Vec<&str>> = BTreeMap::new();
        for package in &packages {
            packages_by_dir.entry(pins.for_package(package).dir).or_insert_with(|| vec![TAGS]).push(package);
        }
        for (pinned, arguments) in &packages_by_dir {
            go::compile(&pins.go, pinned, &version, &bin, arguments)?;
        }
        // Compiling has downloaded the source.
        let source = pins.module("{{.Dir}}", recipe.module)?.into();
        let command = |(package, (_, image)): (&String, &(&str, &str))| {
            anyhow::Ok((
                bin.join(binary_name(package)),
                tagged(image, || pins.for_package(package).version_of(package))?,
            ))
        };
        let commands = packages.iter().zip(recipe.commands).map(command).collect::<Result<_>>()?;
        Ok(BuiltApp { version, source, dir, commands, pins })
    }

    /// Returns the source directory of another module that the application depends on, or of any `MODULE@VERSION`.
    pub(super) fn source_of(&self, module: &str) -> Result<PathBuf> {
        if module.contains('@') {
            // Run outside any module, so that it is not added to the pinned versions.
            run(&path_string(&self.pins.go), &["-C", "/", "mod", "download", module])?;
        }
        self.pins.module("{{.Dir}}", module).map(PathBuf::from)
    }

    /// Replaces the `VERSION` placeholder in the manifests with the tags of the application's images.
    pub(super) fn with_tags(&self, manifests: &str) -> String {
        self.commands.iter().fold(manifests.to_owned(), |text, (_, image)| match image.rsplit_once(':') {
            Some((name, _)) => text.replace(&format!("{name}:VERSION"), image),
            None => text,
        })
    }

    /// Builds one image per binary.
    pub(super) fn images(&self) -> Result<Vec<Image>> {
        self.commands.iter().map(|(binary, name)| image_of(binary, name)).collect()
    }
}

/// Queries Go about the versions pinned in a directory.
struct PinnedModules {
    dir: PathBuf,
    go: PathBuf,
}

impl PinnedModules {
    /// Returns the pinned versions for a package. A binary that needs different versions from the rest has a
    /// subdirectory named after it.
    fn for_package(&self, package: &str) -> PinnedModules {
        let package_dir = self.dir.join(binary_name(package));
        let dir = if package_dir.join("go.mod").is_file() { package_dir } else { self.dir.clone() };
        PinnedModules { dir, go: self.go.clone() }
    }

    fn module(&self, template: &str, module: &str) -> Result<String> {
        self.list(&["-m", "-f", template, module])
    }

    /// Returns the version of the module that contains a package.
    fn version_of(&self, package: &str) -> Result<String> {
        self.list(&["-find", "-f", "{{.Module.Version}}", package])
    }

    fn list(&self, arguments: &[&str]) -> Result<String> {
        let dir = path_string(&self.dir);
        let output = run(&path_string(&self.go), &[&["-C", &dir, "list", "-mod=readonly"], arguments].concat())?;
        Ok(output.trim().to_owned())
    }
}

/// Returns the directory that pins an application's versions. Falls back to the Go clients' module, which also pins
/// Kubernetes' own binaries.
fn pins(name: &str) -> PathBuf {
    let pins_dir = workspace().join("integration-tests/programs").join(name);
    if pins_dir.join("go.mod").is_file() { pins_dir } else { go::module() }
}

/// Resolves a package path against `module`. As in Go, a path whose first element contains a dot is already complete.
fn package(module: &str, subpath: &str) -> String {
    let is_full_path = subpath.split('/').next().is_some_and(|first| first.contains('.'));
    match subpath {
        "" => module.to_owned(),
        _ if is_full_path => subpath.to_owned(),
        _ => format!("{module}/{subpath}"),
    }
}

/// Appends the version as tag, unless the image name already has one.
fn tagged(image: &str, version: impl FnOnce() -> Result<String>) -> Result<String> {
    let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
    if has_tag { Ok(image.to_owned()) } else { Ok(format!("{image}:{}", version()?)) }
}

/// Returns the name that Go gives a package's binary: the last path element that is not a version.
fn binary_name(package: &str) -> &str {
    let is_version = |part: &str| part.strip_prefix('v').is_some_and(|number| number.parse::<u32>().is_ok());
    package.rsplit('/').find(|part| !is_version(part)).unwrap_or(package)
}

fn image_of(binary: &Path, name: &str) -> Result<Image> {
    let mut layer = Layer::new();
    layer.file("program", &read(binary)?, 0o755)?;
    // Some manifests invoke the binary by its path in the published image.
    layer.dir("bin", 0o755)?;
    layer.link(&format!("bin/{}", binary.file_name().unwrap_or_default().display()), "../program")?;
    if binary.ends_with(NEEDS_MOUNT_TOOLS) {
        applets(&mut layer, &[])?;
    }
    let command = binary.ends_with(DEFAULT_ARGUMENT.0).then_some(DEFAULT_ARGUMENT.1);
    let user = if AS_ROOT.iter().any(|root_binary| binary.ends_with(root_binary)) { "" } else { USER };
    Ok(Image { user: user.to_owned(), ..image(name, layer.finish()?, &["/program"], command.as_slice()) })
}

/// Builds kubectl and helm, in the versions that the scenarios use, and returns their directory.
pub(super) fn build_clients() -> Result<PathBuf> {
    let bin = dir().join("bin");
    std::fs::create_dir_all(&bin).with_context(|| format!("create {}", bin.display()))?;
    go::compile(&go::compiler()?, &go::module(), go::RELEASE, &bin, &["./kubectl", "helm.sh/helm/v3/cmd/helm"])?;
    Ok(bin)
}

/// Returns the root directory of the build output.
fn dir() -> PathBuf {
    workspace().join("target/programs")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_is_named_after_package_ignoring_version_suffix() {
        assert_eq!(binary_name(&package("example.com/beacon/v2", "")), "beacon");
        assert_eq!(binary_name(&package("example.com/beacon", "cmd/lamp")), "lamp");
        assert_eq!(package("example.com/beacon", "example.org/buoy/cmd/bell"), "example.org/buoy/cmd/bell");
        assert_eq!(binary_name(&package("example.com/beacon", "./keeper")), "keeper");
    }

    #[test]
    fn binary_with_own_go_mod_uses_its_own_versions() {
        let pins = PinnedModules { dir: pins("secrets-store"), go: PathBuf::from("go") };
        let dir_of = |package| pins.for_package(package).dir;
        assert_eq!(dir_of("example.com/probe/cmd/livenessprobe"), pins.dir.join("livenessprobe"));
        assert_eq!(dir_of("example.com/store/cmd/secrets-store-csi-driver"), pins.dir);
    }

    #[test]
    fn image_tag_defaults_to_module_version() {
        let named = |image| tagged(image, || Ok("v2".to_owned())).unwrap();
        assert_eq!(
            ["example.com:5000/lamp", "example.com:5000/lamp:v1"].map(named),
            ["example.com:5000/lamp:v2", "example.com:5000/lamp:v1"]
        );
    }
}
