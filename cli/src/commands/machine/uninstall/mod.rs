//! Implements `xebec uninstall`: removes Xebec's services, pods and files from this machine.

mod plan;

use std::collections::BTreeSet;
use std::io::{ErrorKind, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use plan::{Daemon, UninstallScope};
use xebec_node_agent::Layout;
use xebec_node_agent::resources::cgroups::Cgroups;
use xebec_node_agent::uninstall::{Installation, remove_directory, uninstall};

use crate::args::{RoleName, UninstallArguments};
use crate::commands::machine::install::start;
use crate::install::{self, INSTALLED_BINARY, InitSystem, InstallRoot, PACKAGED_BINARY, Role, Settings};
use crate::kubeconfig::admin_copy::has_other_clusters;
use crate::print;
use crate::settings::host;
use crate::settings::read;

const ONLY_MASTER_WARNING: &str = "This is the only master: the cluster's state will be deleted, including the snapshots and manifests in \
     its data directory.\n";

pub(crate) async fn run(arguments: &UninstallArguments) -> Result<()> {
    ensure!(nix::unistd::geteuid().is_root(), "uninstalling requires root: sudo xebec uninstall");
    let root = InstallRoot::new(None);
    let mut scope = scope(&root, arguments.role)?;
    scope.daemons.iter_mut().for_each(|daemon| spare_kubeconfig(&mut daemon.settings));
    let found: Vec<PathBuf> = plan::search_dirs(&scope).iter().flat_map(|location| entries(location)).collect();
    let link = default_kubeconfig_link(&root, &scope);
    let mut removals: Vec<PathBuf> = link.iter().cloned().collect();
    removals.extend(plan::removals(&found, &scope, arguments.keep_data));
    let marks = plan::marks(&scope, &entries(Path::new(plan::DATA_ROOT)));
    let pods = scope.has_node().then(|| Cgroups::new(&marks.root_cgroup).pods().len());
    let volumes = volumes(&marks.data_dirs, &removals);
    let ends_cluster = !arguments.keep_data && scope.daemons.iter().any(is_only_master);
    let warning = if ends_cluster { ONLY_MASTER_WARNING } else { "" };
    if !arguments.yes && !confirm(&format!("{warning}{}", question(&removals, pods, volumes)))? {
        return print::line("Nothing was removed.");
    }
    // If the cluster is deleted too, there is no Node to delete.
    let needs_next_step = |daemon: &&Daemon| !ends_cluster || daemon.role == Role::Server;
    let installed =
        scope.daemons.iter().filter(|daemon| install::is_installed(&root, daemon.role)).filter(needs_next_step);
    // Compute these now: they depend on files that are about to be removed.
    let next_steps = installed.map(next_step).collect::<Result<Vec<_>>>()?;
    stop_and_remove(&root, &scope, &marks, &removals).await?;
    if let Some(dir) = link.as_deref().and_then(Path::parent) {
        std::fs::remove_dir(dir).unwrap_or_default(); // Fails if the directory is not empty.
    }
    if arguments.keep_data {
        return print_next_steps(&root, scope.remaining_role, &[]);
    }
    let flags: BTreeSet<&Path> = scope.paths_of("data-dir").collect();
    for left in flags.into_iter().filter(|path| is_left(path)) {
        print::line(&format!("{} was kept: it contains other files or is a mount point", left.display()))?;
    }
    for path in plan::operator_files(&found, &scope) {
        print::line(&format!("{} was kept: this installation did not create it", path.display()))?;
    }
    if scope.remaining_role.is_none() {
        std::fs::remove_dir(plan::DATA_ROOT).unwrap_or_default(); // Succeeds only if it held nothing but a custom data directory.
    }
    print_next_steps(&root, scope.remaining_role, &next_steps)
}

async fn stop_and_remove(
    root: &InstallRoot,
    scope: &UninstallScope,
    marks: &Installation,
    removals: &[PathBuf],
) -> Result<()> {
    // Without a running service manager, there are no services to stop.
    let init = InitSystem::detect(root).filter(|init| init.is_running(root));
    if let Some(init) = init {
        stop(root, init, scope).await?;
    }
    if scope.has_node() {
        uninstall(marks, scope.paths_of("containerd-address").next()).await?;
    }
    removals.iter().try_for_each(|path| remove(path))?;
    if let Some(init) = init { start::reload(init).await } else { Ok(()) }
}

/// Selects everything, or only the named role. The other role's data is then kept, even if its service is already
/// removed.
fn scope(root: &InstallRoot, only: Option<RoleName>) -> Result<UninstallScope> {
    let only = only.map(Role::from);
    if let Some(role) = only {
        ensure!(install::is_installed(root, role), "the service {} is not installed on this machine", role.service());
    }
    let remaining_role = only.map(Role::other).filter(|other| install::is_installed(root, *other));
    let removed_roles = Role::ALL.into_iter().filter(|role| only.is_none_or(|only| only == *role));
    let daemon = |role: Role| {
        let config = install::settings_file(root, role);
        Daemon { role, config, settings: settings(&root.at(config)) }
    };
    Ok(UninstallScope { daemons: removed_roles.map(daemon).collect(), remaining_role })
}

/// Reads a daemon's settings. If they are unreadable, only the default paths are used.
fn settings(path: &Path) -> Settings {
    if !path.exists() {
        return Settings::new();
    }
    read(path).unwrap_or_else(|error| {
        print::note(&format!("{error}; checking only the default paths"));
        Settings::new()
    })
}

/// Returns root's `~/.kube/config` link if it points to a kubeconfig that is removed or is useless without its master.
fn default_kubeconfig_link(root: &InstallRoot, scope: &UninstallScope) -> Option<PathBuf> {
    let link = root.at(&root.default_kubeconfig()?);
    let to = std::fs::read_link(&link).ok()?;
    scope.paths_of(plan::KUBECONFIG_SETTING).any(|copy| copy == to).then_some(link)
}

/// Lists a directory; empty if it is not one.
fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

async fn stop(root: &InstallRoot, init: InitSystem, scope: &UninstallScope) -> Result<()> {
    let has_service = |role: Role| {
        let service_file = init.service(role, INSTALLED_BINARY).path;
        root.has(&service_file) || init.packaged(role, PACKAGED_BINARY).is_some_and(|unit| root.has(&unit))
    };
    for daemon in scope.daemons.iter().filter(|daemon| has_service(daemon.role)) {
        start::stop(init, daemon.role).await?;
    }
    Ok(())
}

/// Excludes the master's kubeconfig copy from removal if the user has modified it.
fn spare_kubeconfig(settings: &mut Settings) {
    let changed =
        plan::kubeconfigs(settings).filter(|(copy, original)| is_changed(copy, original)).map(|(copy, _)| copy);
    // Tools also add clusters to the copy in /etc/xebec, through root's link to it.
    let extended =
        plan::path(settings, plan::KUBECONFIG_SETTING).filter(|copy| has_other_clusters(copy)).map(Path::to_owned);
    if let Some(copy) = changed.or(extended) {
        print::note(&format!("{} is kept because it has been modified", copy.display()));
        settings.remove(plan::KUBECONFIG_SETTING);
    }
}

fn is_changed(copy: &Path, original: &Path) -> bool {
    std::fs::read(copy).is_ok_and(|copy| std::fs::read(original).ok() != Some(copy))
}

/// Counts the persistent volumes that would be deleted.
fn volumes(data_dirs: &[PathBuf], removals: &[PathBuf]) -> usize {
    let all_paths: BTreeSet<PathBuf> =
        data_dirs.iter().flat_map(|directory| entries(&Layout::new(directory).local_volumes())).collect();
    let is_volume = |path: &&PathBuf| path.file_name().is_some_and(|name| !name.to_string_lossy().starts_with('.'));
    all_paths.iter().filter(is_volume).filter(|volume| removals.iter().any(|path| volume.starts_with(path))).count()
}

/// Formats the confirmation prompt. `pods` is the number of pods to stop, or `None` if the node stays.
fn question(removals: &[PathBuf], pods: Option<usize>, volumes: usize) -> String {
    let paths: String = removals.iter().map(|path| format!("  {}\n", path.display())).collect();
    let data = match volumes {
        0 => String::new(),
        volumes => format!("Persistent volumes ({volumes}) are deleted too, unless you pass --keep-data. "),
    };
    let stops = pods.map(|pods| format!("stops all pods on this machine ({pods}), and ")).unwrap_or_default();
    format!("This {stops}removes\n{paths}{data}Continue? [y/N] ")
}

fn confirm(question: &str) -> Result<bool> {
    ensure!(
        std::io::stdin().is_terminal(),
        "cannot prompt for confirmation without a terminal: use --yes to uninstall anyway"
    );
    print::confirm(question)
}

fn remove(path: &Path) -> Result<()> {
    if path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        return Ok(remove_directory(path)?);
    }
    if path.is_dir() {
        let target = std::fs::read_link(path).unwrap_or_default();
        print::note(&format!("{} is a symlink; the content of {} is kept", path.display(), target.display()));
    }
    install::remove(path)
}

/// Removes a custom data directory if it is empty, and returns whether anything is left in it.
fn is_left(directory: &Path) -> bool {
    if is_system_dir(directory) {
        return !entries(directory).is_empty();
    }
    std::fs::remove_dir(directory).is_err_and(|error| error.kind() != ErrorKind::NotFound)
}

/// Whether this is a top-level directory such as `/srv`, which existed before and must not be removed.
fn is_system_dir(directory: &Path) -> bool {
    directory.components().count() <= 2
}

/// Prints the result and the remaining steps on other machines.
fn print_next_steps(root: &InstallRoot, remaining_role: Option<Role>, steps: &[String]) -> Result<()> {
    print::line(&match remaining_role {
        None => "Xebec has been removed from this machine.".to_owned(),
        Some(role) => {
            format!("{} has been removed from this machine; {} keeps running.", role.other().service(), role.service())
        }
    })?;
    steps.iter().try_for_each(|step| print::line(step))?;
    if remaining_role.is_none() && root.has(PACKAGED_BINARY) {
        print::line("The package is still installed; remove it with `apt-get purge xebec`.")?;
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
        Role::Server if is_only_master(daemon) => {
            "This was the only master, so its cluster no longer exists.".to_owned()
        }
        Role::Server => format!(
            "If the cluster is still in use, run `xebec cluster remove-member {}` on another master.",
            name("name")?
        ),
        Role::Agent => {
            format!("To remove the node from its cluster, run `xebec delete node {}` on a master.", name("node-name")?)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modified_kubeconfig_copy_is_detected() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (copy, original) = (dir.path().join("copy"), dir.path().join("own"));
        assert!(!is_changed(&copy, &original), "the copy does not exist");
        std::fs::write(&copy, "a").unwrap();
        assert!(is_changed(&copy, &original), "without the original, the copy counts as changed");
        std::fs::write(&original, "a").unwrap();
        assert!(!is_changed(&copy, &original));
        std::fs::write(&copy, "a and b").unwrap();
        assert!(is_changed(&copy, &original));
    }

    #[test]
    fn prompt_mentions_pods_and_volumes() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let data_dirs = ["one", "other", "one"].map(|name| dir.path().join(name));
        data_dirs.iter().for_each(|path| std::fs::create_dir_all(path.join("storage/pvc-1")).unwrap());
        assert_eq!(volumes(&data_dirs, &[]), 0);
        let removals = [data_dirs[0].clone()];
        assert_eq!(volumes(&data_dirs, &removals), 1);
        let prompt = question(&removals, Some(3), 1);
        assert!(prompt.contains("machine (3)") && prompt.contains("volumes (1) are deleted too"), "{prompt}");
        assert!(!question(&removals, Some(3), 0).contains("volumes"));
        assert!(question(&removals, None, 0).starts_with("This removes\n"), "the node stays");
    }

    #[test]
    fn empty_data_dir_is_removed_unless_it_is_a_system_dir() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (empty, full) = (dir.path().join("a"), dir.path().join("b"));
        std::fs::create_dir_all(full.join("photos")).unwrap();
        std::fs::create_dir(&empty).unwrap();
        assert!(!is_left(&empty) && !empty.exists() && is_left(&full));
        assert_eq!(["/", "/srv", "/srv/xebec"].map(|path| is_system_dir(Path::new(path))), [true, true, false]);
    }

    #[test]
    fn symlink_target_is_kept() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (disk, link) = (dir.path().join("disk"), dir.path().join("xebec"));
        std::fs::create_dir_all(disk.join("photos")).unwrap();
        std::os::unix::fs::symlink(&disk, &link).unwrap();
        remove(&link).expect("the link is removed");
        assert!(!link.is_symlink() && disk.join("photos").exists());
    }

    #[test]
    fn only_master_gets_no_remove_member_advice() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let settings = Settings::from_iter([("data-dir".to_owned(), dir.path().display().to_string().into())]);
        let daemon = Daemon { role: Role::Server, config: Role::Server.config(), settings };
        let advises_removal = |masters: &str| {
            std::fs::write(dir.path().join("masters.json"), masters).unwrap();
            next_step(&daemon).expect("the host has a name").contains("remove-member")
        };
        assert_eq!([r#"["m1:6443"]"#, r#"["m1:6443", "m2:6443"]"#, ""].map(advises_removal), [false, true, true]);
    }

    #[test]
    fn kubeconfig_with_other_clusters_is_not_removed() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let original = dir.path().join("admin.kubeconfig");
        std::fs::write(&original, "clusters: [{name: xebec}, {name: work}]").unwrap();
        let paths = [("data-dir", dir.path()), (plan::KUBECONFIG_SETTING, original.as_path())];
        let mut settings =
            Settings::from_iter(paths.map(|(key, path)| (key.to_owned(), path.display().to_string().into())));
        spare_kubeconfig(&mut settings);
        assert!(!settings.contains_key(plan::KUBECONFIG_SETTING));
    }
}
