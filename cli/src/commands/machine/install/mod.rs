//! Implements `xebec install`: sets up this machine as a master, a worker or both, as services that start at boot.
//!
//! ```text
//! flags + installed settings ─► settings ─► checks ─► plan ─► write files ─► start and wait until ready ─► join commands
//! ```

mod host_advice;
mod join;
mod node_role;
mod plan;
pub(super) mod start;

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use plan::{BinaryLocation, CurrentState, InstallStep, steps};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::args::{InstallCommand, InstallOptions};
use crate::commands::machine::check::Checks;
use crate::install::{
    INSTALLED_BINARY, InitSystem, InstallRoot, PACKAGED_BINARY, Role, SERVICE_PATH, Settings, config, is_installed,
    remove, service_path, settings, settings_file,
};
use crate::settings::{SettingsError, explicit_values, read};
use crate::{daemon, print};

/// Package managers and their install commands. A worker's packages have the same names in all of them.
const PACKAGE_MANAGERS: [(&str, &str); 5] = [
    ("apt-get", "apt-get install"),
    ("apk", "apk add"),
    ("dnf", "dnf install"),
    ("zypper", "zypper install"),
    ("pacman", "pacman -S"),
];

pub(crate) async fn run(command: InstallCommand) -> Result<()> {
    match command {
        InstallCommand::Server { settings, options } => {
            let installation = Installation::find(Role::Server, &options)?;
            let wanted = installation.wanted(&*settings, settings.config.as_deref(), daemon::server::check)?;
            // With an init token the join tokens are known, and the output may go to a provisioning log.
            let has_token = ["token", "token-file"].iter().any(|key| wanted.settings.contains_key(*key));
            installation.install(wanted, settings.cluster_init == Some(true) && !has_token).await
        }
        InstallCommand::Agent { settings, options } => {
            let installation = Installation::find(Role::Agent, &options)?;
            let mut wanted = installation.wanted(&*settings, settings.config.as_deref(), daemon::agent::check)?;
            installation.join_local_master(&mut wanted.settings).await?;
            installation.install(wanted, false).await
        }
    }
}

/// The target and options of one installation.
struct Installation {
    root: InstallRoot,
    init: InitSystem,
    role: Role,
    /// Whether `root` is this machine's root directory.
    is_local: bool,
    /// Whether to start the service.
    starts: bool,
    /// Whether to install even if a preflight check fails.
    skips_check: bool,
}

/// The desired and the currently installed settings.
struct SettingsChange {
    settings: Settings,
    installed: Settings,
}

impl Installation {
    /// Detects the init system. Fails before anything is written if installation is impossible.
    fn find(role: Role, options: &InstallOptions) -> Result<Installation> {
        let (root, is_local) = (InstallRoot::new(options.root.as_deref()), options.root.is_none());
        ensure!(
            !is_local || nix::unistd::geteuid().is_root(),
            "installing requires root: sudo xebec install {}",
            role.subcommand()
        );
        let init = InitSystem::detect(&root).with_context(|| {
            let word = role.subcommand();
            format!(
                "neither systemd nor OpenRC was found; configure your service manager to run `xebec {word} \
                 --config FILE`"
            )
        })?;
        let starts = is_local && !options.no_start;
        ensure!(
            !starts || init.is_running(&root),
            "cannot start the service because {init:?} is not running; use --no-start to install without \
             starting it"
        );
        Ok(Installation { root, init, role, is_local, starts, skips_check: options.skip_check })
    }

    /// Merges the given settings over those in `file`, or else over the installed ones. Fails if the daemon would
    /// reject the result.
    fn wanted<S>(&self, flags: &S, file: Option<&Path>, check: fn(S) -> Result<()>) -> Result<SettingsChange>
    where
        S: Serialize + DeserializeOwned + Default,
    {
        let present = self.root.at(self.config());
        let installed = if present.exists() { explicit_values(&read::<S>(&present)?)? } else { Settings::new() };
        let base = file.map_or(Ok(installed.clone()), |file| explicit_values(&read::<S>(file)?))?;
        if let Some(file) = file.filter(|_| base.is_empty() && !installed.is_empty()) {
            bail!("--config: {} has no settings, and would replace all of {}", file.display(), self.config());
        }
        let directory = std::env::current_dir().context("get the current directory")?;
        let settings = settings::for_service(settings::merge(base, explicit_values(flags)?), self.role, &directory);
        self.reject_shared_data_dir(&settings)?;
        if self.is_local {
            let resolved = serde_json::from_value(Value::Object(settings.clone())).map_err(SettingsError::Combine)?;
            check(resolved)?;
        }
        if self.starts && self.role == Role::Agent {
            require_worker_binaries(&settings)?;
        }
        Ok(SettingsChange { settings, installed })
    }

    /// Returns the path of this role's config file.
    fn config(&self) -> &'static str {
        settings_file(&self.root, self.role)
    }

    /// Returns the settings of the other role, if it is installed on this machine.
    fn other_role_settings(&self) -> Result<Option<Settings>> {
        let other = self.role.other();
        let path = self.root.at(settings_file(&self.root, other));
        let exists = is_installed(&self.root, other) && path.exists();
        Ok(if exists { Some(read(&path)?) } else { None })
    }

    /// Rejects a data directory shared by master and worker, because their file names collide.
    fn reject_shared_data_dir(&self, settings: &Settings) -> Result<()> {
        let (data_dir, other) = (settings::data_dir(settings, self.role), self.role.other());
        let is_shared = self
            .other_role_settings()?
            .is_some_and(|other_settings| Path::new(settings::data_dir(&other_settings, other)) == Path::new(data_dir));
        ensure!(!is_shared, "--data-dir: {} already uses {data_dir}; choose another directory", other.service());
        Ok(())
    }

    /// If a worker has neither a server nor a token, gets both from the master on this machine.
    async fn join_local_master(&self, settings: &mut Settings) -> Result<()> {
        let has_join_settings = ["server", "token", "token-file"].iter().any(|key| settings.contains_key(*key));
        let Some(master) = self.other_role_settings()?.filter(|_| self.starts && !has_join_settings) else {
            return Ok(());
        };
        let (server, token) = join::local_worker_join(&master).await?;
        settings.extend([("server".to_owned(), json!([server])), ("token".to_owned(), token.into())]);
        Ok(())
    }

    /// Runs the preflight checks, unless the service will start only later or on another machine. Returns the masters
    /// that the daemon must reach.
    async fn check_machine(&self, settings: &Settings) -> Result<Vec<String>> {
        if !self.starts {
            return Ok(Vec::new());
        }
        let (mut checks, settings) = (Checks::default(), Value::Object(settings.clone()));
        match self.role {
            Role::Server => checks.server(serde_json::from_value(settings)?).await?,
            Role::Agent => checks.agent(serde_json::from_value(settings)?, &service_path()).await?,
        }
        let required = checks.require().await;
        if !self.skips_check {
            required.context("nothing was changed (use --skip-check to install anyway)")?;
        }
        Ok(checks.masters().to_vec())
    }

    async fn install(&self, wanted: SettingsChange, is_first: bool) -> Result<()> {
        let masters = self.check_machine(&wanted.settings).await?;
        let is_new = wanted.installed.is_empty();
        let found = CurrentState {
            binary: self.binary_location()?,
            has_packaged_units: self.has_packaged_units(),
            default_kubeconfig: self.linkable_default_kubeconfig(&wanted.installed),
            config: self.config(),
            settings: wanted.installed,
        };
        for step in steps(self.init, self.role, wanted.settings.clone(), &found) {
            self.execute(step)?;
        }
        if is_new {
            // Print this before the start, which may block until the advice is followed.
            let advice = host_advice::advice(&self.root, self.role, &wanted.settings);
            advice.iter().try_for_each(|paragraph| print::line(paragraph))?;
        }
        let service = self.role.service();
        if !self.starts {
            if self.is_local && self.init.is_running(&self.root) {
                start::reload(self.init).await?;
            }
            return print::line(&format!("{service} is installed and will start at boot"));
        }
        let started = start::start(self.init, self.role, &masters).await;
        started.with_context(|| {
            format!("{service} is installed but did not start (it is safe to run this command again)")
        })?;
        self.remove_join_settings(wanted.settings.clone())?;
        if let Some(master) = self.other_role_settings()?.filter(|_| is_new && self.role == Role::Agent) {
            node_role::label(&master, &wanted.settings).await?;
        }
        print::line(&format!("{service} is running and will start at boot"))?;
        if let Some(kubeconfig) = settings::kubeconfig_copy(&wanted.settings).filter(|_| is_new) {
            print::line(&kubeconfig_instructions(kubeconfig, self.root.default_kubeconfig().as_deref()))?;
        }
        if is_first { join::print_join_commands(&wanted.settings).await } else { Ok(()) }
    }

    fn execute(&self, step: InstallStep) -> Result<()> {
        match step {
            InstallStep::Copy { to } => self.root.copy(Path::new("/proc/self/exe"), &to, 0o755),
            InstallStep::Write { path, text, mode } => self.root.write(&path, &text, mode),
            InstallStep::Link { path, to } => self.root.link(&path, &to),
        }
    }

    /// Whether the package's units can be used. A unit written before the package was installed would override them and
    /// run the old binary.
    fn has_packaged_units(&self) -> bool {
        let exists = |role: &Role| self.init.packaged(*role, PACKAGED_BINARY).is_some_and(|unit| self.root.has(&unit));
        Role::ALL.iter().all(exists) && !self.root.has(&self.init.service(self.role, PACKAGED_BINARY).path)
    }

    /// Returns the path of root's default kubeconfig, if it is absent or is a link to the kubeconfig of the installed
    /// master.
    fn linkable_default_kubeconfig(&self, installed: &Settings) -> Option<String> {
        let is_free = |path: &String| match std::fs::read_link(self.root.at(path)) {
            Ok(to) => settings::kubeconfig_copy(installed).is_some_and(|managed_copy| to == Path::new(managed_copy)),
            Err(_) => !self.root.has(path),
        };
        self.root.default_kubeconfig().filter(is_free)
    }

    fn binary_location(&self) -> Result<BinaryLocation> {
        let running = std::env::current_exe().context("find the path of this executable")?;
        let is_at = |path: &str| self.root.at(path).canonicalize().is_ok_and(|resolved| resolved == running);
        let packaged = if is_at(PACKAGED_BINARY) { BinaryLocation::Packaged } else { BinaryLocation::Elsewhere };
        Ok(if is_at(INSTALLED_BINARY) { BinaryLocation::Installed } else { packaged })
    }

    fn remove_join_settings(&self, settings: Settings) -> Result<()> {
        let rest = settings::without_bootstrap_settings(settings.clone(), self.role);
        if rest == settings {
            return Ok(());
        }
        self.root.write(self.config(), &settings::text(&rest, self.role), 0o600)?;
        if settings.get("token-file").is_some_and(|named| named == config::LEGACY_TOKEN) {
            remove(&self.root.at(config::LEGACY_TOKEN))?;
        }
        remove(&self.root.at(self.role.token()))
    }
}

/// Returns instructions for pointing kubectl and helm at the cluster. `default_path` is root's default kubeconfig path.
fn kubeconfig_instructions(kubeconfig: &str, default_path: Option<&str>) -> String {
    let file = |path: &str| Path::new(path).canonicalize().ok();
    match default_path.filter(|default_path| file(default_path).is_some_and(|found| file(kubeconfig) == Some(found))) {
        Some(default_path) => format!("As root, kubectl and helm use this cluster through {default_path}"),
        None => format!("To use kubectl and helm with this cluster, run: export KUBECONFIG={kubeconfig}"),
    }
}

fn require_worker_binaries(settings: &Settings) -> Result<()> {
    let exists = |name: &str| SERVICE_PATH.iter().any(|dir| Path::new(dir).join(name).is_file());
    let missing: Vec<String> = settings::required_binaries(settings).into_iter().filter(|name| !exists(name)).collect();
    let install =
        PACKAGE_MANAGERS.iter().find(|(manager, _)| exists(manager)).map_or("install", |(_, command)| *command);
    ensure!(missing.is_empty(), "a worker also requires {}: {install} containerd runc nftables", missing.join(", "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{AgentArguments, ServerArguments};

    fn machine() -> tempfile::TempDir {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = InstallRoot::new(Some(machine.path()));
        root.write("/usr/lib/systemd/systemd", "", 0o755).expect("the file is written");
        // Link instead of copying: the test binary is large.
        let running = std::env::current_exe().expect("the path of the test binary");
        root.link(INSTALLED_BINARY, &running.display().to_string()).expect("the link is created");
        machine
    }

    fn options(machine: &tempfile::TempDir) -> InstallOptions {
        InstallOptions { root: Some(machine.path().to_owned()), ..InstallOptions::default() }
    }

    async fn server(machine: &tempfile::TempDir, settings: ServerArguments) -> Result<()> {
        run(InstallCommand::Server { settings: Box::new(settings), options: options(machine) }).await
    }

    #[tokio::test]
    async fn package_takes_over_from_an_older_installation() {
        let machine = machine();
        let root = InstallRoot::new(Some(machine.path()));
        let named = || ServerArguments { name: Some("m1".to_owned()), ..ServerArguments::default() };
        server(&machine, named()).await.unwrap();
        let service = InitSystem::Systemd.service(Role::Server, INSTALLED_BINARY);
        assert!(std::fs::read_to_string(root.at(&service.path)).unwrap().contains(INSTALLED_BINARY));

        root.link(
            PACKAGED_BINARY,
            &std::env::current_exe().expect("the path of the test binary").display().to_string(),
        )
        .expect("the link is created");
        remove(&root.at(INSTALLED_BINARY)).expect("the link is removed");
        for role in Role::ALL {
            let unit = InitSystem::Systemd.packaged(role, PACKAGED_BINARY).expect("systemd has units");
            root.write(&unit, "", 0o644).expect("the file is written");
        }
        server(&machine, named()).await.unwrap();
        let text = std::fs::read_to_string(root.at(&service.path)).unwrap();
        assert!(text.contains(PACKAGED_BINARY) && !text.contains(INSTALLED_BINARY), "{text}");
    }

    #[tokio::test]
    async fn installs_and_updates_under_another_root() {
        let machine = machine();
        let root = InstallRoot::new(Some(machine.path()));
        let joins = ServerArguments {
            name: Some("m2".to_owned()),
            server: Some("https://m1:6443".to_owned()),
            token: Some("XB1secret".to_owned()),
            ..ServerArguments::default()
        };
        server(&machine, joins).await.unwrap();
        let listens = ServerArguments { listen: Some("0.0.0.0:443".to_owned()), ..ServerArguments::default() };
        server(&machine, listens).await.unwrap();
        let text = std::fs::read_to_string(root.at("/etc/xebec/server.yaml")).unwrap();
        let lines: Vec<&str> = text.lines().skip(1).collect();
        let expect = [
            "listen: \"0.0.0.0:443\"",
            "name: \"m2\"",
            "server: \"https://m1:6443\"",
            "token-file: \"/etc/xebec/server.token\"",
            "write-kubeconfig: \"/etc/xebec/admin.kubeconfig\"",
        ];
        assert_eq!(lines, expect);
        assert_eq!(std::fs::read_to_string(root.at(Role::Server.token())).unwrap(), "XB1secret\n");
        assert!(root.has(&InitSystem::Systemd.link(Role::Server)));
    }

    #[tokio::test]
    async fn existing_kubeconfig_of_root_is_not_replaced() {
        let machine = machine();
        let root = InstallRoot::new(Some(machine.path()));
        let writes = async |path: &str| {
            let settings = ServerArguments { write_kubeconfig: Some(path.into()), ..ServerArguments::default() };
            server(&machine, settings).await.unwrap();
            std::fs::read_link(root.at("/srv/.kube/config")).ok()
        };
        assert_eq!(writes("/srv/one").await, None, "root has no home directory");
        root.write("/etc/passwd", "root:x:0:0:root:/srv:/bin/sh\n", 0o644).expect("the file is written");
        std::fs::create_dir(root.at("/srv")).expect("the directory is created");
        assert_eq!(writes("/srv/one").await.as_deref(), Some(Path::new("/srv/one")));
        assert_eq!(writes("/srv/two").await.as_deref(), Some(Path::new("/srv/two")));
        let default_kubeconfig = root.default_kubeconfig().expect("root has a home directory");
        root.link(&default_kubeconfig, "/srv/mine").expect("the link is created");
        assert_eq!(writes("/srv/one").await.as_deref(), Some(Path::new("/srv/mine")));
        remove(&root.at(&default_kubeconfig)).expect("the link is removed");
        root.write(&default_kubeconfig, "mine", 0o600).expect("the file is written");
        assert_eq!(writes("/srv/one").await, None, "a regular file is not replaced");
    }

    #[test]
    fn instructions_export_kubeconfig_if_the_default_is_another() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let [managed_copy, link, user_file] =
            ["ours", "link", "mine"].map(|name| dir.path().join(name).display().to_string());
        [&managed_copy, &user_file].into_iter().for_each(|path| std::fs::write(path, "").expect("the file is written"));
        std::os::unix::fs::symlink(&managed_copy, &link).expect("the link is created");
        assert!(kubeconfig_instructions(&managed_copy, Some(&link)).ends_with(&link));
        let export = format!("export KUBECONFIG={managed_copy}");
        assert!(
            [Some(&*user_file), None].into_iter().all(|default_path| kubeconfig_instructions(
                &managed_copy,
                default_path
            )
            .ends_with(&export))
        );
    }

    #[tokio::test]
    async fn master_and_worker_can_share_a_machine() {
        let machine = machine();
        let root = InstallRoot::new(Some(machine.path()));
        server(&machine, ServerArguments { name: Some("m1".to_owned()), ..ServerArguments::default() }).await.unwrap();
        // Simulate an older installation, which had one config file for either role.
        std::fs::rename(root.at(Role::Server.config()), root.at(config::LEGACY_CONFIG)).expect("the file exists");
        let agent = async |data_dir: &str| {
            let settings = AgentArguments {
                node_name: Some("n1".to_owned()),
                data_dir: Some(data_dir.into()),
                ..AgentArguments::default()
            };
            run(InstallCommand::Agent { settings: Box::new(settings), options: options(&machine) }).await
        };
        let error = agent("/var/lib/xebec/server").await.expect_err("the master uses this directory").to_string();
        assert!(error.contains("xebec-server") && !root.has(Role::Agent.config()), "{error}");
        agent("/srv/agent").await.expect("installed next to the master");
        server(&machine, ServerArguments { listen: Some("0.0.0.0:443".to_owned()), ..ServerArguments::default() })
            .await
            .unwrap();
        let text = |path: &str| std::fs::read_to_string(root.at(path)).unwrap();
        let (master, worker) = (text(config::LEGACY_CONFIG), text(Role::Agent.config()));
        assert!(master.contains("m1") && master.contains("0.0.0.0:443") && !master.contains("n1"), "{master}");
        assert!(worker.contains("n1") && !worker.contains("m1"), "{worker}");
        assert!(Role::ALL.into_iter().all(|role| is_installed(&root, role)) && !root.has(Role::Server.config()));
    }

    #[tokio::test]
    async fn empty_config_file_does_not_replace_the_installed_settings() {
        let machine = machine();
        let root = InstallRoot::new(Some(machine.path()));
        let settings = ServerArguments { data_dir: Some("/srv/xebec".into()), ..ServerArguments::default() };
        server(&machine, settings).await.unwrap();
        root.write("/empty.yaml", "", 0o600).expect("the file is written");
        let empty = ServerArguments { config: Some(root.at("/empty.yaml")), ..ServerArguments::default() };
        assert!(server(&machine, empty).await.is_err_and(|error| error.to_string().contains("has no settings")));
        assert!(std::fs::read_to_string(root.at(Role::Server.config())).unwrap().contains("/srv/xebec"));
    }
}
