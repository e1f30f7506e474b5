//! Implements `xebec image`: manages the local node's images through its container runtime, without contacting a
//! master.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use xebec_node_agent::Layout;
use xebec_node_agent::local_images::{LocalImage, LocalImages};

use crate::args::{ImageCommand, NodeLocation, Output};
use crate::commands::cluster::snapshot::size;
use crate::commands::tally::Tally;
use crate::commands::wants_document;
use crate::daemon::agent::DATA_DIR;
use crate::install::{self, InstallRoot, Role, Settings};
use crate::print::{self, Table};
use crate::settings;

/// Default data directory of the `xebec dev` node.
const DEV_AGENT_DIR: &str = "/var/lib/xebec/dev/agent";
/// Length of the abbreviated image ID.
const SHORT_ID_LENGTH: usize = 12;

pub(crate) async fn run(command: ImageCommand) -> Result<()> {
    ensure!(
        nix::unistd::geteuid().is_root(),
        "managing a node's images requires root: run `sudo xebec image …` on the node"
    );
    match command {
        ImageCommand::Load { archives, node } => load(&open(&node).await?, &archives).await,
        ImageCommand::List { output, node } => list(&open(&node).await?, output).await,
        ImageCommand::Rm { images, force, node } => remove(&open(&node).await?, &images, force).await,
    }
}

/// Connects to the node that runs on this machine.
async fn open(location: &NodeLocation) -> Result<LocalImages> {
    let root = InstallRoot::new(None);
    let installed: Settings = settings::read(&root.at(install::settings_file(&root, Role::Agent))).unwrap_or_default();
    let data_dir = setting(&installed, "data-dir").map(Path::to_owned);
    let mut open_error = None;
    for directory in directories(location.data_dir.as_deref(), data_dir) {
        // Skip the data directories of masters.
        if !Layout::new(&directory).images().is_dir() {
            continue;
        }
        let containerd = location.containerd_address.as_deref().or_else(|| shared_containerd(&directory, &installed));
        match LocalImages::open(&directory, containerd).await {
            Ok(images) => return Ok(images),
            Err(error) => {
                open_error = Some(anyhow::Error::new(error).context(format!("the node in {}", directory.display())))
            }
        }
    }
    let no_node = "no node is running on this machine: run `xebec image` where `xebec agent` or `xebec dev` runs, and \
         pass --data-dir if it uses a non-default data directory";
    match open_error {
        Some(open_error) => Err(open_error.context(no_node)),
        None => bail!(no_node),
    }
}

fn setting<'a>(installed: &'a Settings, key: &str) -> Option<&'a Path> {
    installed.get(key).and_then(Value::as_str).map(Path::new)
}

/// Returns the external containerd of the installed agent, if `directory` is that agent's. `xebec dev` always runs its
/// own.
fn shared_containerd<'a>(directory: &Path, installed: &'a Settings) -> Option<&'a Path> {
    let is_installed = directory == setting(installed, "data-dir").unwrap_or(Path::new(DATA_DIR));
    setting(installed, "containerd-address").filter(|_| is_installed)
}

/// Returns the candidate data directories. `xebec dev` keeps the node's data in a subdirectory.
fn directories(explicit: Option<&Path>, installed: Option<PathBuf>) -> Vec<PathBuf> {
    match explicit {
        Some(directory) => vec![directory.to_owned(), directory.join("agent")],
        None => installed.into_iter().chain([DATA_DIR, DEV_AGENT_DIR].map(PathBuf::from)).collect(),
    }
}

async fn load(node: &LocalImages, archives: &[PathBuf]) -> Result<()> {
    let mut tally = Tally::default();
    for archive in archives {
        let is_stdin = archive.as_os_str() == "-";
        let loaded = if is_stdin { receive(node).await } else { node.load(archive).await.map_err(Into::into) };
        let origin = if is_stdin { "standard input".to_owned() } else { archive.display().to_string() };
        let loaded = loaded.with_context(|| format!("load {origin}"));
        for name in tally.count_value("loaded", loaded)?.into_iter().flatten() {
            print::line(&print::escape(&format!("{name} loaded and available to pods on this node")))?;
        }
    }
    tally.finish()
}

async fn receive(node: &LocalImages) -> Result<Vec<String>> {
    let input = std::io::stdin();
    ensure!(
        !input.is_terminal(),
        "standard input is a terminal; pipe in an archive: docker save NAME | xebec image load -"
    );
    Ok(node.receive(input).await?)
}

async fn list(node: &LocalImages, output: Output) -> Result<()> {
    let images = node.list().await?;
    if wants_document(output) {
        let documents: Vec<Value> = images.iter().map(document).collect();
        return print::out(&print::document(&json!(documents), output)?);
    }
    if matches!(output, Output::Name) {
        return images.iter().try_for_each(|image| print::line(&print::escape(&image.name)));
    }
    let mut table = Table::new(&["IMAGE", "ID", "SIZE", "FROM"]);
    images.iter().for_each(|image| table.push(row(image)));
    print::out(&table.render_with_header())
}

fn row(image: &LocalImage) -> Vec<String> {
    let id = image.id.trim_start_matches("sha256:").chars().take(SHORT_ID_LENGTH).collect();
    vec![image.name.clone(), id, size(image.size), origin(image).to_owned()]
}

fn origin(image: &LocalImage) -> &'static str {
    if image.is_pulled { "registry" } else { "archive" }
}

fn document(image: &LocalImage) -> Value {
    json!({"name": image.name, "id": image.id, "bytes": image.size, "from": origin(image)})
}

async fn remove(node: &LocalImages, images: &[String], force: bool) -> Result<()> {
    let mut tally = Tally::default();
    for image in images {
        let removed = node.remove(image, force).await.map_err(Into::into);
        if let Some(name) = tally.count_value("removed", removed)? {
            print::line(&print::escape(&format!("{name} removed")))?;
        }
    }
    tally.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidate_directories_cover_given_installed_and_default() {
        let check = |explicit: Option<&str>, installed: Option<&str>, expect: &[&str]| {
            let found = directories(explicit.map(Path::new), installed.map(PathBuf::from));
            assert_eq!(found, expect.iter().map(PathBuf::from).collect::<Vec<_>>());
        };
        check(None, None, &[DATA_DIR, DEV_AGENT_DIR]);
        check(None, Some("/srv"), &["/srv", DATA_DIR, DEV_AGENT_DIR]);
        check(Some("/tmp/dev"), Some("/srv"), &["/tmp/dev", "/tmp/dev/agent"]);
    }

    #[test]
    fn images_of_xebec_dev_do_not_go_to_the_containerd_of_the_installed_agent() {
        let socket = "/run/containerd/containerd.sock";
        let check = |installed: Value, directory: &str, expect: Option<&str>| {
            let installed = installed.as_object().unwrap();
            assert_eq!(shared_containerd(Path::new(directory), installed), expect.map(Path::new), "{directory}");
        };
        check(json!({"containerd-address": socket}), DATA_DIR, Some(socket));
        check(json!({"containerd-address": socket}), DEV_AGENT_DIR, None);
        check(json!({"containerd-address": socket, "data-dir": "/srv"}), "/srv", Some(socket));
        check(json!({}), DATA_DIR, None);
    }
}
