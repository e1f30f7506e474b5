//! Exec plugins in kustomize's plugin directory. A configuration of kind `Sail` and version `shop.example/v1` runs
//! `shop.example/v1/sail/Sail` there.

use std::ffi::OsString;
use std::io::Write;
use std::path::{Component, Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use serde_json::Value;
use xebec_cli_input::executables::is_executable;
use xebec_cli_input::{text, yaml};

use super::{KustomizationRoot, pipe};
use crate::manifest;

/// Linux's limit on the size of one environment variable, in bytes.
const MAX_ENV_VAR_SIZE: usize = 131_071;

pub(super) fn run(
    root: &KustomizationRoot<'_>,
    config: &Value,
    objects: Option<&[Value]>,
) -> anyhow::Result<Vec<Value>> {
    let home = home(|name| std::env::var_os(name).filter(|value| !value.is_empty()))
        .context("the plugin directory ~/.config/kustomize/plugin does not exist")?;
    let executable = home.join(plugin_path(config)?);
    ensure!(is_executable(&executable), "plugin executable {} not found", executable.display());
    let config_yaml = yaml::to_string_single_line(config)?;
    let mut file = tempfile::NamedTempFile::new().context("write the plugin's configuration to a temporary file")?;
    file.write_all(config_yaml.as_bytes()).context("write the plugin's configuration to a temporary file")?;
    let dir = std::path::absolute(root.dir).context("resolve the kustomization's directory")?;
    let mut command = Command::new(&executable);
    command.arg(file.path()).args(arguments(root, config)?).current_dir(&dir);
    command.env("KUSTOMIZE_PLUGIN_CONFIG_ROOT", &dir);
    let variable = format!("KUSTOMIZE_PLUGIN_CONFIG_STRING={config_yaml}");
    if variable.len() <= MAX_ENV_VAR_SIZE {
        command.env("KUSTOMIZE_PLUGIN_CONFIG_STRING", &config_yaml);
    }
    let documents =
        objects.unwrap_or_default().iter().map(yaml::to_string_single_line).collect::<Result<Vec<_>, _>>()?;
    let output = manifest::parse(&pipe(command, &documents.join("\n---\n"))?, "plugin output")?;
    Ok(output.into_iter().map(|manifest| manifest.object).collect())
}

/// Returns the first plugin directory that exists.
fn home(variable: impl Fn(&str) -> Option<OsString>) -> Option<PathBuf> {
    let path_under = |name: &str, path: &str| Some(PathBuf::from(variable(name)?).join(path));
    let homes = [
        path_under("KUSTOMIZE_PLUGIN_HOME", ""),
        path_under("XDG_CONFIG_HOME", "kustomize/plugin"),
        path_under("HOME", ".config/kustomize/plugin"),
        path_under("HOME", "kustomize/plugin"),
    ];
    homes.into_iter().flatten().find(|home| home.is_dir())
}

/// Returns the plugin's path relative to the plugin directory.
fn plugin_path(config: &Value) -> anyhow::Result<PathBuf> {
    let text = |field: &str| config[field].as_str().unwrap_or_default();
    let (version, kind) = (text("apiVersion"), text("kind"));
    let path = Path::new(version).join(kind.to_lowercase()).join(kind);
    let is_below = path.components().all(|part| matches!(part, Component::Normal(_)));
    ensure!(is_below, "{version} {kind} is not a valid plugin name");
    Ok(path)
}

/// Returns the arguments from `argsOneLiner` and `argsFromFile`, for plugins that do not parse YAML.
fn arguments(root: &KustomizationRoot<'_>, config: &Value) -> anyhow::Result<Vec<String>> {
    let mut words = Vec::new();
    if let Some(line) = config["argsOneLiner"].as_str() {
        words.extend(shlex::split(line).context("argsOneLiner has an unclosed quote")?);
    }
    if let Some(name) = config["argsFromFile"].as_str() {
        let path = root.file(name)?;
        let text = text::read(&path).with_context(|| format!("read {}", path.display()))?;
        words.extend(text.lines().map(|line| line.trim_start_matches(' ').to_owned()).filter(|line| !line.is_empty()));
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::root::LoadRestriction;

    #[test]
    fn plugin_path_follows_from_api_version_and_kind() {
        let found = |version: &str, kind: &str| plugin_path(&json!({"apiVersion": version, "kind": kind})).ok();
        assert_eq!(found("shop.example/v1", "Sail"), Some("shop.example/v1/sail/Sail".into()));
        assert_eq!((found("../../bin", "Sail"), found("v1", "/bin/sh")), (None, None));
    }

    #[test]
    fn first_existing_plugin_directory_is_used() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let plugin_dir = dir.path().join(".config/kustomize/plugin");
        let found = || home(|name| (name == "HOME").then(|| dir.path().into()));
        assert_eq!(found(), None);
        std::fs::create_dir_all(&plugin_dir).unwrap();
        assert_eq!(found(), Some(plugin_dir));
    }

    #[test]
    fn arguments_come_from_a_line_and_from_a_file() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        std::fs::write(dir.path().join("more"), "  c d\n\ne\n").unwrap();
        let path = dir.path().join("kustomization.yaml");
        let root = KustomizationRoot { dir: dir.path(), path: &path, load_restriction: LoadRestriction::RootOnly };
        let read = |config: Value| arguments(&root, &config).ok();
        let both = json!({"argsOneLiner": "a 'b c'", "argsFromFile": "more"});
        assert_eq!(read(both), Some(["a", "b c", "c d", "e"].map(str::to_owned).into()));
        assert_eq!(read(json!({"argsOneLiner": "'a"})), None);
    }
}
