//! A program's module, and what is made of it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::{Recipe, text};
use crate::artifacts::workspace;
use crate::clients::go;
use crate::command::run;
use crate::images::{Image, Layer, applets, image, read};

/// Published images do not run as root either, and manifests count on that.
const USER: &str = "1000";
/// These do: they use the node's directories, which belong to root.
const AS_ROOT: [&str; 3] = ["secrets-store-csi-driver", "csi-node-driver-registrar", "livenessprobe"];
/// It mounts by commands that are in its published image too.
const MOUNTING: &str = "secrets-store-csi-driver";
/// A program whose image waits unless a pod says what to do, as the published one does.
const WAITING: (&str, &str) = ("agnhost", "pause");
/// Of the ways to find what it watches, which are much of its size, Prometheus gets those for Kubernetes.
const TAGS: &str = "-tags=remove_all_sd,enable_kubernetes_sd";

/// A program that is built.
pub(super) struct Built {
    /// As the module has it, and the tags of its images: `v1.2.3`.
    pub(super) version: String,
    /// What was published with it, such as manifests.
    pub(super) source: PathBuf,
    /// Where there is room for what is made of that.
    pub(super) folder: PathBuf,
    /// Its commands, each with the name of its image.
    commands: Vec<(PathBuf, String)>,
    pins: Pins,
}

impl Built {
    pub(super) fn new(recipe: &Recipe) -> Result<Built> {
        let pins = Pins { folder: pins(recipe.name), go: go::compiler()? };
        let version = pins.module("{{.Version}}", recipe.module)?;
        let folder = folder().join(recipe.name);
        let bin = folder.join("bin");
        std::fs::create_dir_all(&bin).with_context(|| format!("make {}", bin.display()))?;
        let packages: Vec<String> = recipe.commands.iter().map(|(below, _)| package(recipe.module, below)).collect();
        let mut together: BTreeMap<PathBuf, Vec<&str>> = BTreeMap::new();
        for package in &packages {
            together.entry(pins.of(package).folder).or_insert_with(|| vec![TAGS]).push(package);
        }
        for (pinned, arguments) in &together {
            go::compile(&pins.go, pinned, &version, &bin, arguments)?;
        }
        // Once it is compiled, its source is here.
        let source = pins.module("{{.Dir}}", recipe.module)?.into();
        let command = |(package, (_, image)): (&String, &(&str, &str))| {
            anyhow::Ok((bin.join(program(package)), tagged(image, || pins.of(package).version_of(package))?))
        };
        let commands = packages.iter().zip(recipe.commands).map(command).collect::<Result<_>>()?;
        Ok(Built { version, source, folder, commands, pins })
    }

    /// What was published with another module that it is built of, or with any `MODULE@VERSION`.
    pub(super) fn source_of(&self, module: &str) -> Result<PathBuf> {
        if module.contains('@') {
            // Outside of all pins, which it would be added to.
            run(&text(&self.pins.go), &["-C", "/", "mod", "download", module])?;
        }
        self.pins.module("{{.Dir}}", module).map(PathBuf::from)
    }

    /// These manifests with the tags of its images, which are `VERSION` there.
    pub(super) fn with_tags(&self, manifests: &str) -> String {
        self.commands.iter().fold(manifests.to_owned(), |text, (_, image)| match image.rsplit_once(':') {
            Some((name, _)) => text.replace(&format!("{name}:VERSION"), image),
            None => text,
        })
    }

    /// One for each command.
    pub(super) fn images(&self) -> Result<Vec<Image>> {
        self.commands.iter().map(|(program, name)| image_of(program, name)).collect()
    }
}

/// What Go knows of what is pinned in a folder.
struct Pins {
    folder: PathBuf,
    go: PathBuf,
}

impl Pins {
    /// Those for a package. A program that needs other versions than the rest has them in a folder that is called like it.
    fn of(&self, package: &str) -> Pins {
        let own = self.folder.join(program(package));
        let folder = if own.join("go.mod").is_file() { own } else { self.folder.clone() };
        Pins { folder, go: self.go.clone() }
    }

    fn module(&self, what: &str, module: &str) -> Result<String> {
        self.list(&["-m", "-f", what, module])
    }

    /// The version of the module that a package is of.
    fn version_of(&self, package: &str) -> Result<String> {
        self.list(&["-find", "-f", "{{.Module.Version}}", package])
    }

    fn list(&self, arguments: &[&str]) -> Result<String> {
        let folder = text(&self.folder);
        let said = run(&text(&self.go), &[&["-C", &folder, "list", "-mod=readonly"], arguments].concat())?;
        Ok(said.trim().to_owned())
    }
}

/// Its own, or those of the clients: with them are programs of Kubernetes itself.
fn pins(name: &str) -> PathBuf {
    let own = workspace().join("integration-tests/programs").join(name);
    if own.join("go.mod").is_file() { own } else { go::module() }
}

/// As in Go, a path whose first part has a dot stands for itself.
fn package(module: &str, below: &str) -> String {
    let is_whole = below.split('/').next().is_some_and(|first| first.contains('.'));
    match below {
        "" => module.to_owned(),
        _ if is_whole => below.to_owned(),
        _ => format!("{module}/{below}"),
    }
}

/// An image's name with its tag, if it has none yet.
fn tagged(image: &str, version: impl FnOnce() -> Result<String>) -> Result<String> {
    let has_tag = image.rsplit('/').next().is_some_and(|last| last.contains(':'));
    if has_tag { Ok(image.to_owned()) } else { Ok(format!("{image}:{}", version()?)) }
}

/// As Go calls what it makes of a package: by the last part of its path that is no version.
fn program(package: &str) -> &str {
    let is_version = |part: &str| part.strip_prefix('v').is_some_and(|number| number.parse::<u32>().is_ok());
    package.rsplit('/').find(|part| !is_version(part)).unwrap_or(package)
}

fn image_of(program: &Path, name: &str) -> Result<Image> {
    let mut layer = Layer::new();
    layer.file("program", &read(program)?, 0o755)?;
    // Some manifests call it by the path that the published image has.
    layer.folder("bin", 0o755)?;
    layer.link(&format!("bin/{}", program.file_name().unwrap_or_default().display()), "../program")?;
    if program.ends_with(MOUNTING) {
        applets(&mut layer, &[])?;
    }
    let command = program.ends_with(WAITING.0).then_some(WAITING.1);
    let user = if AS_ROOT.iter().any(|one| program.ends_with(one)) { "" } else { USER };
    Ok(Image { user: user.to_owned(), ..image(name, layer.finish()?, &["/program"], command.as_slice()) })
}

/// kubectl and helm, in the folder that is returned. They are those of the scenarios.
pub(super) fn clients() -> Result<PathBuf> {
    let bin = folder().join("bin");
    std::fs::create_dir_all(&bin).with_context(|| format!("make {}", bin.display()))?;
    go::compile(&go::compiler()?, &go::module(), go::RELEASE, &bin, &["./kubectl", "helm.sh/helm/v3/cmd/helm"])?;
    Ok(bin)
}

/// Where everything of them lies.
fn folder() -> PathBuf {
    workspace().join("target/programs")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_called_like_its_package_and_not_like_a_version() {
        assert_eq!(program(&package("example.com/beacon/v2", "")), "beacon");
        assert_eq!(program(&package("example.com/beacon", "cmd/lamp")), "lamp");
        assert_eq!(package("example.com/beacon", "example.org/buoy/cmd/bell"), "example.org/buoy/cmd/bell");
        assert_eq!(program(&package("example.com/beacon", "./keeper")), "keeper");
    }

    #[test]
    fn a_program_that_needs_other_versions_has_pins_of_its_own() {
        let pins = Pins { folder: pins("secrets-store"), go: PathBuf::from("go") };
        let of = |package| pins.of(package).folder;
        assert_eq!(of("example.com/probe/cmd/livenessprobe"), pins.folder.join("livenessprobe"));
        assert_eq!(of("example.com/store/cmd/secrets-store-csi-driver"), pins.folder);
    }

    #[test]
    fn an_image_has_the_tag_that_it_is_named_with_or_the_version_of_its_program() {
        let named = |image| tagged(image, || Ok("v2".to_owned())).unwrap();
        assert_eq!(
            ["example.com:5000/lamp", "example.com:5000/lamp:v1"].map(named),
            ["example.com:5000/lamp:v2", "example.com:5000/lamp:v1"]
        );
    }
}
