//! Container functions, run with `docker`. An annotation on the function's configuration names the image.

use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::process::Command;

use anyhow::{Context, bail, ensure};
use nix::unistd::{getgid, getuid};
use serde::Deserialize;
use serde_json::{Value, json};
use xebec_cli_input::executables;
use xebec_cli_input::yaml;
use xebec_cli_input::yaml::or_default;

use super::{KustomizationRoot, LOCAL_CONFIG_ANNOTATION, PluginOptions, pipe};

const ANNOTATIONS: [&str; 2] = ["config.kubernetes.io/function", "config.k8s.io/function"];
const RESOURCE_LIST_VERSION: &str = "config.kubernetes.io/v1";
/// The mount type for host files.
const BIND: &str = "bind";
/// Environment variables that every function gets.
const DEFAULT_ENV: [&str; 2] = ["LOG_TO_STDERR=true", "STRUCTURED_RESULTS=true"];

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct FunctionSpec {
    container: Option<Function>,
    /// An executable that comes with the kustomization; never run.
    exec: Option<Value>,
}

/// The `container` section of the function annotation.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Function {
    image: String,
    network: bool,
    #[serde(deserialize_with = "or_default")]
    mounts: Vec<Mount>,
    #[serde(deserialize_with = "or_default")]
    envs: Vec<String>,
}

/// A mount of a function's container.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Mount {
    #[serde(rename = "type")]
    kind: String,
    src: String,
    dst: String,
    rw: bool,
}

/// Returns the function that `config` declares, if any.
pub(super) fn from_config(config: &Value) -> anyhow::Result<Option<Function>> {
    let annotations = &config["metadata"]["annotations"];
    let Some(text) = ANNOTATIONS.iter().find_map(|name| annotations[*name].as_str()) else { return Ok(None) };
    let spec: FunctionSpec =
        yaml::parse_single(text).with_context(|| format!("invalid annotation {}", ANNOTATIONS[0]))?;
    ensure!(spec.exec.is_none(), "`exec` functions are not run, as in kubectl; use a `container` function");
    let function = spec.container.filter(|function| !function.image.is_empty());
    Ok(Some(function.context("its function has no container with an image")?))
}

impl Function {
    pub(super) fn run(
        &self,
        root: &KustomizationRoot<'_>,
        config: &Value,
        plugins: &PluginOptions,
        objects: Option<&[Value]>,
    ) -> anyhow::Result<Vec<Value>> {
        let mut config = config.clone();
        config["metadata"]["annotations"][LOCAL_CONFIG_ANNOTATION] = json!("true");
        // Many functions do nothing if the list is empty.
        let items = objects.map_or_else(|| vec![config.clone()], <[Value]>::to_vec);
        let list = json!({"apiVersion": RESOURCE_LIST_VERSION, "kind": "ResourceList", "functionConfig": config, "items": items});
        let docker = executables::find(Path::new("docker"), &executables::search_dirs());
        let mut command = Command::new(docker.context("docker executable not found")?);
        command.args(self.docker_args(root, plugins)?);
        let mut output: Value =
            yaml::parse_single(&pipe(command, &list.to_string())?).context("invalid function output")?;
        let Some(Value::Array(mut items)) = output.get_mut("items").map(Value::take) else {
            bail!("the function did not return a ResourceList")
        };
        items.retain(|item| objects.is_some() || item["metadata"]["annotations"][LOCAL_CONFIG_ANNOTATION] != "true");
        Ok(items)
    }

    /// Returns the arguments for `docker`.
    fn docker_args(&self, root: &KustomizationRoot<'_>, plugins: &PluginOptions) -> anyhow::Result<Vec<String>> {
        ensure!(!self.image.starts_with('-'), "invalid image {:?}", self.image);
        let is_given = |name: &str| plugins.env.iter().any(|entry| entry.split('=').next() == Some(name));
        if let Some(name) = self.envs.iter().find(|text| !text.contains('=') && !is_given(text)) {
            bail!("the function requests the environment variable {name}; allow it with --env {name}");
        }
        let network = match (self.network, &plugins.network) {
            (false, _) => "none",
            (true, Some(network)) => network.as_str(),
            (true, None) => bail!("the function requests network access; allow it with --network"),
        };
        let user = if plugins.as_current_user { format!("{}:{}", getuid(), getgid()) } else { "nobody".to_owned() };
        let fixed = ["run", "--rm", "-i", "-a", "STDIN", "-a", "STDOUT", "-a", "STDERR", "--network", network];
        let mut docker_args: Vec<String> = fixed.map(str::to_owned).into();
        docker_args.extend(["--user".to_owned(), user, "--security-opt=no-new-privileges".to_owned()]);
        for mount in &self.mounts {
            docker_args.extend(["--mount".to_owned(), mount.resolve_in(root)?.to_arg()?]);
        }
        for text in &plugins.mounts {
            docker_args.extend(["--mount".to_owned(), Mount::parse(text)?.to_arg()?]);
        }
        docker_args.extend(variables(self.envs.iter().chain(&plugins.env)));
        docker_args.push(self.image.clone());
        Ok(docker_args)
    }
}

/// Returns the `-e` arguments. `KEY` alone passes on the current value; for duplicates, the last wins.
fn variables<'a>(entry: impl Iterator<Item = &'a String>) -> Vec<String> {
    let variables = DEFAULT_ENV.into_iter().chain(entry.map(String::as_str));
    let named = variables.map(|text| (text.split('=').next().unwrap_or_default(), text));
    let named: BTreeMap<&str, &str> = named.collect();
    named.into_values().flat_map(|text| ["-e".to_owned(), text.to_owned()]).collect()
}

impl Mount {
    /// Parses a `--mount` value.
    fn parse(text: &str) -> anyhow::Result<Mount> {
        let mut mount = Mount::default();
        for part in text.split(',') {
            let (name, value) = part.split_once('=').with_context(|| format!("--mount: {part:?} is not KEY=VALUE"))?;
            match name {
                "type" => value.clone_into(&mut mount.kind),
                "src" | "source" => value.clone_into(&mut mount.src),
                "dst" | "target" => value.clone_into(&mut mount.dst),
                "rw" => mount.rw = value == "true",
                other => bail!("--mount: unknown key {other:?}; expected type, src, dst or rw"),
            }
        }
        if mount.kind == BIND {
            mount.src = absolute(Path::new(&mount.src))?;
        }
        Ok(mount)
    }

    /// Resolves a mount that the function declares. An untrusted function may mount only files of its kustomization.
    fn resolve_in(&self, root: &KustomizationRoot<'_>) -> anyhow::Result<Mount> {
        let is_below =
            Path::new(&self.src).components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
        ensure!(self.kind == BIND && is_below, "a function may only mount files of its kustomization, with type: bind");
        let src = absolute(&root.file(&self.src)?)?;
        Ok(Mount { kind: self.kind.clone(), src, dst: self.dst.clone(), rw: self.rw })
    }

    fn to_arg(&self) -> anyhow::Result<String> {
        let Mount { kind, src, dst, rw } = self;
        ensure!(
            ![kind, src, dst].iter().any(|text| text.contains(',')),
            "a mount must not contain a comma: {src} at {dst}"
        );
        Ok(format!("type={kind},source={src},target={dst}{}", if *rw { "" } else { ",readonly" }))
    }
}

fn absolute(path: &Path) -> anyhow::Result<String> {
    Ok(std::path::absolute(path).with_context(|| format!("find {}", path.display()))?.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::root::LoadRestriction;

    fn docker_args(function: &str, plugins: &PluginOptions) -> Result<String, String> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        std::fs::write(dir.path().join("data"), "").unwrap();
        let path = dir.path().join("kustomization.yaml");
        let root = KustomizationRoot { dir: dir.path(), path: &path, load_restriction: LoadRestriction::RootOnly };
        let config = json!({"kind": "Sail", "metadata": {"annotations": {ANNOTATIONS[0]: function}}});
        let docker_args = from_config(&config)
            .and_then(|function| function.expect("the config declares a function").docker_args(&root, plugins));
        let docker_args = docker_args.map_err(|error| format!("{error:#}"))?.join(" ");
        let docker_args = docker_args.split_once("--network ").expect("the arguments include --network").1.to_owned();
        Ok(docker_args.replace(&dir.path().display().to_string(), "."))
    }

    #[test]
    fn function_gets_options_from_its_config_and_from_flags() {
        let security_args = "--user nobody --security-opt=no-new-privileges";
        let variables = "-e LOG_TO_STDERR=true -e STRUCTURED_RESULTS=true";
        let plain = docker_args("container: {image: x}", &PluginOptions::default());
        assert_eq!(plain, Ok(format!("none {security_args} {variables} x")));
        let plugins = PluginOptions {
            network: Some("bridge".to_owned()),
            mounts: vec!["type=bind,src=/a,dst=/b,rw=true".to_owned()],
            env: vec!["A=2".to_owned(), "B".to_owned()],
            as_current_user: false,
        };
        let function = "container: {image: x, network: true, envs: [A=1], mounts: [{type: bind, src: data, dst: /d}]}";
        let mounts = "--mount type=bind,source=./data,target=/d,readonly --mount type=bind,source=/a,target=/b";
        let expected = format!("bridge {security_args} {mounts} -e A=2 -e B {variables} x");
        assert_eq!(docker_args(function, &plugins), Ok(expected));
    }

    #[test]
    fn function_gets_no_access_that_flags_did_not_grant() {
        for (function, named) in [
            ("container: {image: x, network: true}", "--network"),
            ("container: {image: x, envs: [TOKEN]}", "--env TOKEN"),
            ("container: {image: x, mounts: [{type: bind, src: /etc, dst: /d}]}", "of its kustomization"),
            ("container: {image: x, mounts: [{type: bind, src: data, dst: '/d,source=/etc'}]}", "comma"),
            ("container: {image: --privileged}", "invalid image"),
            ("container: {}", "no container"),
            ("exec: {path: ./run}", "not run"),
            ("container: {image: x, privileged: true}", "privileged"),
        ] {
            let error = docker_args(function, &PluginOptions::default()).expect_err(function);
            assert!(error.contains(named), "{error}");
        }
        assert!(Mount::parse("type=bind,colour=red").is_err() && Mount::parse("/a").is_err());
    }

    #[test]
    fn config_without_annotation_is_not_a_function() {
        assert!(from_config(&json!({"kind": "Sail"})).expect("a missing annotation is not an error").is_none());
    }
}
