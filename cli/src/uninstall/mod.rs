//! `xebec uninstall`: this machine as it was before Xebec came.

mod plan;

use std::collections::BTreeSet;
use std::io::{ErrorKind, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use xebec_node_agent::Layout;
use xebec_node_agent::cgroups::Cgroups;
use xebec_node_agent::uninstall::{Marks, remove_directory, uninstall};

use crate::args::{RoleName, UninstallArguments};
use crate::daemon::admin::has_other_clusters;
use crate::daemon::host;
use crate::install::{self, Init, PACKAGED, PROGRAM, Role, Root, Settings};
use crate::print;
use crate::settings::read;
use plan::{Daemon, Scope};

const ONLY_MASTER: &str =
    "This is the only master: the cluster's state goes, with the snapshots and manifests in its data directory.\n";

/// Runs it.
pub(crate) async fn run(arguments: &UninstallArguments) -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "uninstalling needs root: sudo xebec uninstall");
    let root = Root::new(None);
    let mut scope = scope(&root, arguments.role)?;
    scope.daemons.iter_mut().for_each(|daemon| spare_kubeconfig(&mut daemon.settings));
    let found: Vec<PathBuf> = plan::places(&scope).iter().flat_map(|place| entries(place)).collect();
    let link = clients_link(&root, &scope);
    let mut removals: Vec<PathBuf> = link.iter().cloned().collect();
    removals.extend(plan::removals(&found, &scope, arguments.keep_data));
    let marks = plan::marks(&scope, &entries(Path::new(plan::DATA)));
    let pods = scope.has_node().then(|| Cgroups::new(&marks.root_cgroup).pods().len());
    let volumes = volumes(&marks.data_dirs, &removals);
    let ends_cluster = !arguments.keep_data && scope.daemons.iter().any(is_only_master);
    let warning = if ends_cluster { ONLY_MASTER } else { "" };
    if !arguments.yes && !agreed(&format!("{warning}{}", question(&removals, pods, volumes)))? {
        return print::line("Nothing was removed.");
    }
    // Where the cluster goes too, there is no Node to delete.
    let is_news = |daemon: &&Daemon| !ends_cluster || daemon.role == Role::Server;
    let installed = scope.daemons.iter().filter(|daemon| install::is_installed(&root, daemon.role)).filter(is_news);
    // They depend on files that are about to go.
    let next_steps = installed.map(next_step).collect::<Result<Vec<_>>>()?;
    take_away(&root, &scope, &marks, &removals).await?;
    if let Some(folder) = link.as_deref().and_then(Path::parent) {
        std::fs::remove_dir(folder).unwrap_or_default(); // Unless something else is in it.
    }
    if arguments.keep_data {
        return print_next_steps(&root, scope.stays, &[]);
    }
    let given: BTreeSet<&Path> = scope.named("data-dir").collect();
    for left in given.into_iter().filter(|path| is_left(path)) {
        print::line(&format!("{} stays: something else is in it, or mounted there", left.display()))?;
    }
    for path in plan::operator_files(&found, &scope) {
        print::line(&format!("{} stays: this installation did not write it", path.display()))?;
    }
    if scope.stays.is_none() {
        std::fs::remove_dir(plan::DATA).unwrap_or_default(); // If only a given data directory was in it.
    }
    print_next_steps(&root, scope.stays, &next_steps)
}

async fn take_away(root: &Root, scope: &Scope, marks: &Marks, removals: &[PathBuf]) -> Result<()> {
    // Where nothing starts services, there are none to stop.
    let init = Init::of(root).filter(|init| init.runs(root));
    if let Some(init) = init {
        stop(root, init, scope).await?;
    }
    if scope.has_node() {
        uninstall(marks, scope.named("containerd-address").next()).await?;
    }
    removals.iter().try_for_each(|path| remove(path))?;
    if let Some(init) = init { install::reload(init).await } else { Ok(()) }
}

/// All of this machine's, unless one role is named. The other's data then stays, even if its service is gone.
fn scope(root: &Root, only: Option<RoleName>) -> Result<Scope> {
    let only = only.map(Role::from);
    if let Some(role) = only {
        ensure!(install::is_installed(root, role), "this machine has no service {}", role.service());
    }
    let stays = only.map(Role::other).filter(|other| install::is_installed(root, *other));
    let going = Role::ALL.into_iter().filter(|role| only.is_none_or(|only| only == *role));
    let daemon = |role: Role| {
        let config = install::settings_file(root, role);
        Daemon { role, config, settings: settings(&root.at(config)) }
    };
    Ok(Scope { daemons: going.map(daemon).collect(), stays })
}

/// What a daemon was told. Where that cannot be read, it is looked for at the usual places.
fn settings(path: &Path) -> Settings {
    if !path.exists() {
        return Settings::new();
    }
    read(path).unwrap_or_else(|error| {
        print::note(&format!("{error}; only the usual places are looked at"));
        Settings::new()
    })
}

/// By which root's clients find a kubeconfig that goes, or is of no use without its master.
fn clients_link(root: &Root, scope: &Scope) -> Option<PathBuf> {
    let link = root.at(&root.clients()?);
    let to = std::fs::read_link(&link).ok()?;
    scope.named(plan::KUBECONFIG).any(|copy| copy == to).then_some(link)
}

/// What lies in a directory; nothing if it is none.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

async fn stop(root: &Root, init: Init, scope: &Scope) -> Result<()> {
    let is_there = |role: Role| {
        let own = init.service(role, PROGRAM).path;
        root.has(&own) || init.packaged(role, PACKAGED).is_some_and(|unit| root.has(&unit))
    };
    for daemon in scope.daemons.iter().filter(|daemon| is_there(daemon.role)) {
        install::stop(init, daemon.role).await?;
    }
    Ok(())
}

/// A kubeconfig that a master has copied for people stays if it is theirs by now.
fn spare_kubeconfig(settings: &mut Settings) {
    let changed = plan::kubeconfigs(settings).filter(|(copy, own)| is_changed(copy, own)).map(|(copy, _)| copy);
    // Tools add clusters to the one in /etc/xebec too, through root's link to it.
    let extended = plan::path(settings, plan::KUBECONFIG).filter(|copy| has_other_clusters(copy)).map(Path::to_owned);
    if let Some(copy) = changed.or(extended) {
        print::note(&format!("{} stays: somebody has changed it", copy.display()));
        settings.remove(plan::KUBECONFIG);
    }
}

fn is_changed(copy: &Path, own: &Path) -> bool {
    std::fs::read(copy).is_ok_and(|copy| std::fs::read(own).ok() != Some(copy))
}

/// How many volumes of claims would go.
fn volumes(data_dirs: &[PathBuf], removals: &[PathBuf]) -> usize {
    let all: BTreeSet<PathBuf> =
        data_dirs.iter().flat_map(|directory| entries(&Layout::new(directory).kept())).collect();
    all.iter().filter(|volume| removals.iter().any(|path| volume.starts_with(path))).count()
}

/// `pods` are those that end; absent where the node stays.
fn question(removals: &[PathBuf], pods: Option<usize>, volumes: usize) -> String {
    let paths: String = removals.iter().map(|path| format!("  {}\n", path.display())).collect();
    let data = match volumes {
        0 => String::new(),
        volumes => format!("The data of volumes goes too ({volumes}), unless you say --keep-data. "),
    };
    let ends = pods.map(|pods| format!("ends all pods of this machine ({pods}), and ")).unwrap_or_default();
    format!("This {ends}removes\n{paths}{data}Go on? [y/N] ")
}

fn agreed(question: &str) -> Result<bool> {
    ensure!(std::io::stdin().is_terminal(), "nobody can be asked here: --yes uninstalls without asking");
    print::agreed(question)
}

fn remove(path: &Path) -> Result<()> {
    if path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        return Ok(remove_directory(path)?);
    }
    if path.is_dir() {
        let place = std::fs::read_link(path).unwrap_or_default();
        print::note(&format!("{} is a link; what is in {} stays", path.display(), place.display()));
    }
    install::remove(path)
}

/// Whether a data directory that was given is still there when what Xebec made in it is gone.
fn is_left(directory: &Path) -> bool {
    if is_of_the_system(directory) {
        return !entries(directory).is_empty();
    }
    std::fs::remove_dir(directory).is_err_and(|error| error.kind() != ErrorKind::NotFound)
}

/// `/srv` and its like were there before, and are missed when they are gone.
fn is_of_the_system(directory: &Path) -> bool {
    directory.components().count() <= 2
}

/// What is left to do elsewhere, of the daemons that are gone.
fn print_next_steps(root: &Root, stays: Option<Role>, steps: &[String]) -> Result<()> {
    print::line(&match stays {
        None => "Xebec is off this machine.".to_owned(),
        Some(role) => format!("{} is off this machine, and {} goes on.", role.other().service(), role.service()),
    })?;
    steps.iter().try_for_each(|step| print::line(step))?;
    if stays.is_none() && root.has(PACKAGED) {
        print::line("The package stays; `apt-get purge xebec` removes it.")?;
    }
    Ok(())
}

fn is_only_master(daemon: &Daemon) -> bool {
    let data_dir = plan::path(&daemon.settings, "data-dir").unwrap_or(Path::new(daemon.role.data_dir()));
    let known = std::fs::read(data_dir.join("masters.json")).unwrap_or_default();
    daemon.role == Role::Server && serde_json::from_slice::<Vec<String>>(&known).is_ok_and(|masters| masters.len() == 1)
}

fn next_step(daemon: &Daemon) -> Result<String> {
    let named = |key: &str| daemon.settings.get(key).and_then(serde_json::Value::as_str).map(str::to_owned);
    let name = |key: &str| named(key).map_or_else(host::name, Ok);
    Ok(match daemon.role {
        Role::Server if is_only_master(daemon) => "It was the only master, so its cluster is gone.".to_owned(),
        Role::Server => format!(
            "If its cluster goes on: `xebec cluster remove-member {}` on another master takes it out there.",
            name("name")?
        ),
        Role::Agent => {
            format!("`xebec delete node {}` on a master takes it out of its cluster.", name("node-name")?)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kubeconfig_that_people_have_changed_is_theirs() {
        let folder = tempfile::tempdir().expect("a folder");
        let (copy, own) = (folder.path().join("copy"), folder.path().join("own"));
        assert!(!is_changed(&copy, &own), "there is none");
        std::fs::write(&copy, "a").expect("written");
        assert!(is_changed(&copy, &own), "nobody knows");
        std::fs::write(&own, "a").expect("written");
        assert!(!is_changed(&copy, &own));
        std::fs::write(&copy, "a and b").expect("written");
        assert!(is_changed(&copy, &own));
    }

    #[test]
    fn who_is_asked_learns_of_peoples_data() {
        let folder = tempfile::tempdir().expect("a folder");
        let data_dirs = ["one", "other", "one"].map(|name| folder.path().join(name));
        data_dirs.iter().for_each(|path| std::fs::create_dir_all(path.join("storage/pvc-1")).expect("made"));
        assert_eq!(volumes(&data_dirs, &[]), 0);
        let removals = [data_dirs[0].clone()];
        assert_eq!(volumes(&data_dirs, &removals), 1);
        let asked = question(&removals, Some(3), 1);
        assert!(asked.contains("machine (3)") && asked.contains("volumes goes too (1)"), "{asked}");
        assert!(!question(&removals, Some(3), 0).contains("volumes"));
        assert!(question(&removals, None, 0).starts_with("This removes\n"), "the node stays");
    }

    #[test]
    fn an_empty_directory_goes_unless_it_is_the_systems() {
        let folder = tempfile::tempdir().expect("a folder");
        let (empty, full) = (folder.path().join("a"), folder.path().join("b"));
        std::fs::create_dir_all(full.join("photos")).expect("made");
        std::fs::create_dir(&empty).expect("made");
        assert!(!is_left(&empty) && !empty.exists() && is_left(&full));
        assert_eq!(["/", "/srv", "/srv/xebec"].map(|path| is_of_the_system(Path::new(path))), [true, true, false]);
    }

    #[test]
    fn what_a_link_leads_to_stays() {
        let folder = tempfile::tempdir().expect("a folder");
        let (disk, link) = (folder.path().join("disk"), folder.path().join("xebec"));
        std::fs::create_dir_all(disk.join("photos")).expect("made");
        std::os::unix::fs::symlink(&disk, &link).expect("a link");
        remove(&link).expect("it goes");
        assert!(!link.is_symlink() && disk.join("photos").exists());
    }

    #[test]
    fn the_only_master_is_not_told_to_ask_another() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = Settings::from_iter([("data-dir".to_owned(), folder.path().display().to_string().into())]);
        let daemon = Daemon { role: Role::Server, config: Role::Server.config(), settings };
        let advises_removal = |masters: &str| {
            std::fs::write(folder.path().join("masters.json"), masters).expect("written");
            next_step(&daemon).expect("the host has a name").contains("remove-member")
        };
        assert_eq!([r#"["m1:6443"]"#, r#"["m1:6443", "m2:6443"]"#, ""].map(advises_removal), [false, true, true]);
    }

    #[test]
    fn a_kubeconfig_with_other_clusters_is_spared() {
        let folder = tempfile::tempdir().expect("a folder");
        let own = folder.path().join("admin.kubeconfig");
        std::fs::write(&own, "clusters: [{name: xebec}, {name: work}]").expect("written");
        let paths = [("data-dir", folder.path()), (plan::KUBECONFIG, own.as_path())];
        let mut settings =
            Settings::from_iter(paths.map(|(key, path)| (key.to_owned(), path.display().to_string().into())));
        spare_kubeconfig(&mut settings);
        assert!(!settings.contains_key(plan::KUBECONFIG));
    }
}
