//! `xebec install`: this machine becomes a master, a worker or both, by services that start with it.
//!
//! ```text
//! flags, what is installed ─► settings ─► checks ─► plan: steps ─► files below a root ─► start, until it is ready ─► invitations
//! ```

mod config;
mod hints;
mod invite;
mod node_role;
mod plan;
mod root;
mod service;
mod settings;
mod start;
mod surroundings;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub(crate) use config::SHARED_TOKEN;
pub(crate) use config::{file_of_unit, is_installed, settings_file};
pub(crate) use hints::hint;
pub(crate) use root::{FOLDER, PACKAGED, PROGRAM, Root, remove};
pub(crate) use service::{Init, Role};
pub(crate) use settings::Settings;
pub(crate) use start::{reload, stop};

use crate::args::{InstallCommand, InstallOptions};
use crate::check::Checks;
use crate::settings::{SettingsError, read, said};
use crate::{daemon, print};
use plan::{CurrentState, Program, Step, steps};

/// Where services look for programs.
const PATH: [&str; 6] = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// How packages are installed, where a program is there. All call those of a worker the same.
const PACKAGES: [(&str, &str); 5] = [
    ("apt-get", "apt-get install"),
    ("apk", "apk add"),
    ("dnf", "dnf install"),
    ("zypper", "zypper install"),
    ("pacman", "pacman -S"),
];

/// Runs it.
pub(crate) async fn run(command: InstallCommand) -> Result<()> {
    match command {
        InstallCommand::Server { settings, options } => {
            let installation = Installation::find(Role::Server, &options)?;
            let wanted = installation.wanted(&*settings, settings.config.as_deref(), daemon::server::check)?;
            installation.install(wanted, settings.cluster_init == Some(true)).await
        }
        InstallCommand::Agent { settings, options } => {
            let installation = Installation::find(Role::Agent, &options)?;
            let mut wanted = installation.wanted(&*settings, settings.config.as_deref(), daemon::agent::check)?;
            installation.join_own_master(&mut wanted.settings).await?;
            installation.install(wanted, false).await
        }
    }
}

/// Where a service looks for programs.
pub(crate) fn service_path() -> Vec<PathBuf> {
    PATH.map(PathBuf::from).to_vec()
}

/// What is installed where, and how.
struct Installation {
    root: Root,
    init: Init,
    role: Role,
    /// Whether that root is this machine's.
    is_here: bool,
    /// Whether the service is started.
    starts: bool,
    /// Whether it is installed although a check of the machine fails.
    skips_check: bool,
}

/// The settings that there are to be, beside those that there are.
struct SettingsChange {
    settings: Settings,
    installed: Settings,
}

impl Installation {
    /// Refuses where nothing can be installed, before anything is written.
    fn find(role: Role, options: &InstallOptions) -> Result<Installation> {
        let (root, is_here) = (Root::new(options.root.as_deref()), options.root.is_none());
        ensure!(
            !is_here || nix::unistd::geteuid().is_root(),
            "installing needs root: sudo xebec install {}",
            role.word()
        );
        let init = Init::of(&root).with_context(|| {
            let word = role.word();
            format!(
                "neither systemd nor OpenRC is there; have `xebec {word} --config FILE` started by what starts services"
            )
        })?;
        let starts = is_here && !options.no_start;
        ensure!(
            !starts || init.runs(&root),
            "{init:?} does not run here, so nothing can be started; --no-start installs all the same"
        );
        Ok(Installation { root, init, role, is_here, starts, skips_check: options.skip_check })
    }

    /// What is given over what is in `file`, or else over what is installed. Refused here if the daemon would refuse it.
    fn wanted<S>(&self, given: &S, file: Option<&Path>, check: fn(S) -> Result<()>) -> Result<SettingsChange>
    where
        S: Serialize + DeserializeOwned + Default,
    {
        let present = self.root.at(self.config());
        let installed = if present.exists() { said(&read::<S>(&present)?)? } else { Settings::new() };
        let base = file.map_or(Ok(installed.clone()), |file| said(&read::<S>(file)?))?;
        if let Some(file) = file.filter(|_| base.is_empty() && !installed.is_empty()) {
            bail!("--config: {} has no settings, and would replace all of {}", file.display(), self.config());
        }
        let directory = std::env::current_dir().context("find out where relative paths begin")?;
        let settings = settings::for_service(settings::lay_over(base, said(given)?), self.role, &directory);
        self.refuse_shared_data(&settings)?;
        if self.is_here {
            let resolved = serde_json::from_value(Value::Object(settings.clone())).map_err(SettingsError::Combine)?;
            check(resolved)?;
        }
        if self.starts && self.role == Role::Agent {
            refuse_without_programs(&settings)?;
        }
        Ok(SettingsChange { settings, installed })
    }

    /// Where its settings are.
    fn config(&self) -> &'static str {
        settings_file(&self.root, self.role)
    }

    /// What the service of the other role is told, if this machine has it.
    fn neighbour(&self) -> Result<Option<Settings>> {
        let other = self.role.other();
        let path = self.root.at(settings_file(&self.root, other));
        let is_there = is_installed(&self.root, other) && path.exists();
        Ok(if is_there { Some(read(&path)?) } else { None })
    }

    /// Master and worker have files of the same names.
    fn refuse_shared_data(&self, settings: &Settings) -> Result<()> {
        let (own, other) = (settings::data_dir(settings, self.role), self.role.other());
        let is_shared =
            self.neighbour()?.is_some_and(|theirs| Path::new(settings::data_dir(&theirs, other)) == Path::new(own));
        ensure!(!is_shared, "--data-dir: {} has its data in {own}; name another directory", other.service());
        Ok(())
    }

    /// A worker that is told of no cluster joins that of the master on its machine, which invites it.
    async fn join_own_master(&self, settings: &mut Settings) -> Result<()> {
        let is_told = ["server", "token", "token-file"].iter().any(|key| settings.contains_key(*key));
        let Some(master) = self.neighbour()?.filter(|_| self.starts && !is_told) else { return Ok(()) };
        let (server, token) = invite::neighbour(&master).await?;
        settings.extend([("server".to_owned(), json!([server])), ("token".to_owned(), token.into())]);
        Ok(())
    }

    /// Checks the machine, unless the service is only to start later or elsewhere. Returns the masters that the daemon must reach.
    async fn check_machine(&self, settings: &Settings) -> Result<Vec<String>> {
        if !self.starts {
            return Ok(Vec::new());
        }
        let (mut checks, settings) = (Checks::default(), Value::Object(settings.clone()));
        match self.role {
            Role::Server => checks.server(serde_json::from_value(settings)?)?,
            Role::Agent => checks.agent(serde_json::from_value(settings)?, &service_path()).await?,
        }
        let required = checks.require().await;
        if !self.skips_check {
            required.context("nothing was changed (--skip-check installs all the same)")?;
        }
        Ok(checks.masters().to_vec())
    }

    async fn install(&self, wanted: SettingsChange, is_first: bool) -> Result<()> {
        let masters = self.check_machine(&wanted.settings).await?;
        let is_new = wanted.installed.is_empty();
        let found = CurrentState {
            program: self.program()?,
            has_packaged_units: self.has_packaged_units(),
            clients: self.free_clients(&wanted.installed),
            config: self.config(),
            settings: wanted.installed,
        };
        for step in steps(self.init, self.role, wanted.settings.clone(), &found) {
            self.take(step)?;
        }
        if is_new {
            // Before the start, which may wait for what is to be changed.
            let advice = surroundings::advice(&self.root, self.role, &wanted.settings);
            advice.iter().try_for_each(|paragraph| print::line(paragraph))?;
        }
        let service = self.role.service();
        if !self.starts {
            if self.is_here && self.init.runs(&self.root) {
                reload(self.init).await?;
            }
            return print::line(&format!("{service} is installed, and starts with the machine"));
        }
        let started = start::start(self.init, self.role, &masters).await;
        started
            .with_context(|| format!("{service} is installed but has not started (this command can be repeated)"))?;
        self.forget_the_invitation(wanted.settings.clone())?;
        if let Some(master) = self.neighbour()?.filter(|_| is_new && self.role == Role::Agent) {
            node_role::label(&master, &wanted.settings).await?;
        }
        print::line(&format!("{service} runs, and starts with the machine"))?;
        if let Some(kubeconfig) = settings::kubeconfig_copy(&wanted.settings).filter(|_| is_new) {
            print::line(&clients(kubeconfig, self.root.clients().as_deref()))?;
        }
        if is_first { invite::others(&wanted.settings).await } else { Ok(()) }
    }

    fn take(&self, step: Step) -> Result<()> {
        match step {
            Step::Copy { to } => self.root.copy(Path::new("/proc/self/exe"), &to, 0o755),
            Step::Write { path, text, mode } => self.root.write(&path, &text, mode),
            Step::Link { path, to } => self.root.link(&path, &to),
        }
    }

    /// A unit that was written before the package came would count instead of the package's, and run the old program.
    fn has_packaged_units(&self) -> bool {
        let is_there = |role: &Role| self.init.packaged(*role, PACKAGED).is_some_and(|unit| self.root.has(&unit));
        Role::ALL.iter().all(is_there) && !self.root.has(&self.init.service(self.role, PACKAGED).path)
    }

    /// Where root's kubectl and helm look, if they find no kubeconfig there but that of a master with the settings `installed`.
    fn free_clients(&self, installed: &Settings) -> Option<String> {
        let is_free = |path: &String| match std::fs::read_link(self.root.at(path)) {
            Ok(to) => settings::kubeconfig_copy(installed).is_some_and(|ours| to == Path::new(ours)),
            Err(_) => !self.root.has(path),
        };
        self.root.clients().filter(is_free)
    }

    fn program(&self) -> Result<Program> {
        let running = std::env::current_exe().context("find this program's file")?;
        let is_at = |path: &str| self.root.at(path).canonicalize().is_ok_and(|there| there == running);
        let packaged = if is_at(PACKAGED) { Program::Packaged } else { Program::Elsewhere };
        Ok(if is_at(PROGRAM) { Program::Installed } else { packaged })
    }

    fn forget_the_invitation(&self, settings: Settings) -> Result<()> {
        let rest = settings::of_member(settings.clone(), self.role);
        if rest == settings {
            return Ok(());
        }
        self.root.write(self.config(), &settings::text(&rest, self.role), 0o600)?;
        if settings.get("token-file").is_some_and(|named| named == config::SHARED_TOKEN) {
            remove(&self.root.at(config::SHARED_TOKEN))?;
        }
        remove(&self.root.at(self.role.token()))
    }
}

/// How kubectl and helm use the cluster, where those of root look at `usual`.
fn clients(kubeconfig: &str, usual: Option<&str>) -> String {
    let file = |path: &str| Path::new(path).canonicalize().ok();
    match usual.filter(|usual| file(usual).is_some_and(|found| file(kubeconfig) == Some(found))) {
        Some(usual) => format!("Root's kubectl and helm find the cluster by {usual}"),
        None => format!("kubectl and helm find the cluster after: export KUBECONFIG={kubeconfig}"),
    }
}

fn refuse_without_programs(settings: &Settings) -> Result<()> {
    let is_there = |name: &str| PATH.iter().any(|folder| Path::new(folder).join(name).is_file());
    let missing: Vec<String> = settings::programs(settings).into_iter().filter(|name| !is_there(name)).collect();
    let install = PACKAGES.iter().find(|(program, _)| is_there(program)).map_or("install", |(_, command)| *command);
    ensure!(missing.is_empty(), "a worker needs {} too: {install} containerd runc nftables", missing.join(", "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{AgentArguments, ServerArguments};

    fn machine() -> tempfile::TempDir {
        let machine = tempfile::tempdir().expect("a temporary directory");
        let root = Root::new(Some(machine.path()));
        root.write("/usr/lib/systemd/systemd", "", 0o755).expect("there is room");
        // The program that tests run in is large.
        let running = std::env::current_exe().expect("it runs");
        root.link(PROGRAM, &running.display().to_string()).expect("there is room");
        machine
    }

    fn options(machine: &tempfile::TempDir) -> InstallOptions {
        InstallOptions { root: Some(machine.path().to_owned()), ..InstallOptions::default() }
    }

    async fn server(machine: &tempfile::TempDir, settings: ServerArguments) -> Result<()> {
        run(InstallCommand::Server { settings: Box::new(settings), options: options(machine) }).await
    }

    #[tokio::test]
    async fn a_package_takes_over_from_an_older_installation() {
        let machine = machine();
        let root = Root::new(Some(machine.path()));
        let named = || ServerArguments { name: Some("m1".to_owned()), ..ServerArguments::default() };
        server(&machine, named()).await.expect("installed");
        let service = Init::Systemd.service(Role::Server, PROGRAM);
        assert!(std::fs::read_to_string(root.at(&service.path)).expect("a unit").contains(PROGRAM));

        root.link(PACKAGED, &std::env::current_exe().expect("it runs").display().to_string()).expect("there is room");
        remove(&root.at(PROGRAM)).expect("it was there");
        for role in Role::ALL {
            let unit = Init::Systemd.packaged(role, PACKAGED).expect("systemd has units");
            root.write(&unit, "", 0o644).expect("there is room");
        }
        server(&machine, named()).await.expect("installed anew");
        let text = std::fs::read_to_string(root.at(&service.path)).expect("a unit");
        assert!(text.contains(PACKAGED) && !text.contains(PROGRAM), "{text}");
    }

    #[tokio::test]
    async fn it_is_installed_below_another_root_and_changed_there() {
        let machine = machine();
        let root = Root::new(Some(machine.path()));
        let joins = ServerArguments {
            name: Some("m2".to_owned()),
            server: Some("https://m1:6443".to_owned()),
            token: Some("XB1secret".to_owned()),
            ..ServerArguments::default()
        };
        server(&machine, joins).await.expect("installed");
        let listens = ServerArguments { listen: Some("0.0.0.0:443".to_owned()), ..ServerArguments::default() };
        server(&machine, listens).await.expect("changed");
        let text = std::fs::read_to_string(root.at("/etc/xebec/server.yaml")).expect("settings");
        let lines: Vec<&str> = text.lines().skip(1).collect();
        let expect = [
            "listen: \"0.0.0.0:443\"",
            "name: \"m2\"",
            "server: \"https://m1:6443\"",
            "token-file: \"/etc/xebec/server.token\"",
            "write-kubeconfig: \"/etc/xebec/admin.kubeconfig\"",
        ];
        assert_eq!(lines, expect);
        assert_eq!(std::fs::read_to_string(root.at(Role::Server.token())).expect("a token"), "XB1secret\n");
        assert!(root.has(&Init::Systemd.link(Role::Server)));
    }

    #[tokio::test]
    async fn roots_clients_keep_a_kubeconfig_of_their_own() {
        let machine = machine();
        let root = Root::new(Some(machine.path()));
        let writes = async |path: &str| {
            let settings = ServerArguments { write_kubeconfig: Some(path.into()), ..ServerArguments::default() };
            server(&machine, settings).await.expect("installed");
            std::fs::read_link(root.at("/srv/.kube/config")).ok()
        };
        assert_eq!(writes("/srv/one").await, None, "root has no home");
        root.write("/etc/passwd", "root:x:0:0:root:/srv:/bin/sh\n", 0o644).expect("there is room");
        std::fs::create_dir(root.at("/srv")).expect("there is room");
        assert_eq!(writes("/srv/one").await.as_deref(), Some(Path::new("/srv/one")));
        assert_eq!(writes("/srv/two").await.as_deref(), Some(Path::new("/srv/two")));
        let clients = root.clients().expect("root has a home");
        root.link(&clients, "/srv/mine").expect("there is room");
        assert_eq!(writes("/srv/one").await.as_deref(), Some(Path::new("/srv/mine")));
        remove(&root.at(&clients)).expect("it was there");
        root.write(&clients, "mine", 0o600).expect("there is room");
        assert_eq!(writes("/srv/one").await, None, "it is no link");
    }

    #[test]
    fn who_has_another_kubeconfig_is_told_of_the_masters() {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let [ours, link, mine] = ["ours", "link", "mine"].map(|name| folder.path().join(name).display().to_string());
        [&ours, &mine].into_iter().for_each(|path| std::fs::write(path, "").expect("there is room"));
        std::os::unix::fs::symlink(&ours, &link).expect("there is room");
        assert!(clients(&ours, Some(&link)).ends_with(&link));
        let told = format!("export KUBECONFIG={ours}");
        assert!([Some(&*mine), None].into_iter().all(|usual| clients(&ours, usual).ends_with(&told)));
    }

    #[tokio::test]
    async fn a_machine_is_master_and_worker() {
        let machine = machine();
        let root = Root::new(Some(machine.path()));
        server(&machine, ServerArguments { name: Some("m1".to_owned()), ..ServerArguments::default() })
            .await
            .expect("installed");
        // As it was when there was one file for either role.
        std::fs::rename(root.at(Role::Server.config()), root.at(config::SHARED)).expect("it is there");
        let agent = async |data_dir: &str| {
            let settings = AgentArguments {
                node_name: Some("n1".to_owned()),
                data_dir: Some(data_dir.into()),
                ..AgentArguments::default()
            };
            run(InstallCommand::Agent { settings: Box::new(settings), options: options(&machine) }).await
        };
        let refusal = agent("/var/lib/xebec/server").await.expect_err("it is the master's").to_string();
        assert!(refusal.contains("xebec-server") && !root.has(Role::Agent.config()), "{refusal}");
        agent("/srv/agent").await.expect("installed beside it");
        server(&machine, ServerArguments { listen: Some("0.0.0.0:443".to_owned()), ..ServerArguments::default() })
            .await
            .expect("changed");
        let text = |path: &str| std::fs::read_to_string(root.at(path)).expect("settings");
        let (master, worker) = (text(config::SHARED), text(Role::Agent.config()));
        assert!(master.contains("m1") && master.contains("0.0.0.0:443") && !master.contains("n1"), "{master}");
        assert!(worker.contains("n1") && !worker.contains("m1"), "{worker}");
        assert!(Role::ALL.into_iter().all(|role| is_installed(&root, role)) && !root.has(Role::Server.config()));
    }

    #[tokio::test]
    async fn an_empty_config_file_does_not_replace_the_installed_settings() {
        let machine = machine();
        let root = Root::new(Some(machine.path()));
        let settings = ServerArguments { data_dir: Some("/srv/xebec".into()), ..ServerArguments::default() };
        server(&machine, settings).await.expect("installed");
        root.write("/empty.yaml", "", 0o600).expect("there is room");
        let empty = ServerArguments { config: Some(root.at("/empty.yaml")), ..ServerArguments::default() };
        assert!(server(&machine, empty).await.is_err_and(|error| error.to_string().contains("has no settings")));
        assert!(std::fs::read_to_string(root.at(Role::Server.config())).expect("settings").contains("/srv/xebec"));
    }
}
