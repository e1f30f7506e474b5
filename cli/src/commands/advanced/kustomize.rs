//! Implements `xebec kustomize`: builds a kustomization and prints the objects or writes them to files.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;
use xebec_kustomize::{BuildOptions, Helm, LoadRestriction, PluginOptions};

use crate::args::{KustomizeArguments, LoadRestrictor, Output};
use crate::print;

pub(crate) fn run(arguments: &KustomizeArguments) -> Result<()> {
    let load_restriction = match arguments.load_restrictor {
        LoadRestrictor::RootOnly => LoadRestriction::RootOnly,
        LoadRestrictor::None => LoadRestriction::Unrestricted,
    };
    let helm = &arguments.helm;
    let helm = helm.enable_helm.then(|| Helm {
        command: helm.helm_command.clone(),
        api_versions: helm.helm_api_versions.clone(),
        kube_version: helm.helm_kube_version.clone(),
        debug: helm.helm_debug,
    });
    let functions = &arguments.functions;
    let plugins = functions.enable_alpha_plugins.then(|| PluginOptions {
        network: functions.network.then(|| functions.network_name.clone()),
        mounts: functions.mount.clone(),
        env: functions.env.clone(),
        as_current_user: functions.as_current_user,
    });
    let objects = xebec_kustomize::build(&arguments.directory, &BuildOptions { load_restriction, helm, plugins })?;
    match &arguments.output {
        None => print::out(&yaml_stream(&objects)?),
        Some(dir) if dir.is_dir() => objects
            .iter()
            .try_for_each(|object| write(&dir.join(file_name(object)), &print::document(object, Output::Yaml)?)),
        Some(file) => write(file, &yaml_stream(&objects)?),
    }
}

fn yaml_stream(objects: &[Value]) -> Result<String> {
    let documents = objects.iter().map(|object| print::document(object, Output::Yaml)).collect::<Result<Vec<_>>>()?;
    Ok(documents.join("---\n"))
}

/// Returns kustomize's file name for an object, such as `apps_v1_deployment_web.yaml`.
fn file_name(object: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_lowercase().replace('/', "_");
    format!("{}_{}_{}.yaml", text(&object["apiVersion"]), text(&object["kind"]), text(&object["metadata"]["name"]))
}

fn write(path: &Path, text: &str) -> Result<()> {
    std::fs::write(path, text).with_context(|| format!("write {}", path.display()))
}
