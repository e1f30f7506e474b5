//! Selects a container's AppArmor profile and loads the agent's default profile.
//!
//! Containers need nearly everything that AppArmor can restrict, so the default profile allows it and only denies the
//! escape routes: mounts, and writes to kernel interfaces in `/proc` and `/sys`. The profile exists only in the kernel,
//! where an AppArmor reload may remove it, so its presence is checked before each use.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::sync::Mutex;
use xebec_node_plan::container::security::AppArmor;

use super::runtime::{ContainerSpec, RuntimeError};

/// Name of the agent's default profile.
pub(super) const DEFAULT_PROFILE: &str = "xebec-default";
/// Newer AppArmor versions deny features that older ones did not mediate, unless a profile declares its ABI.
const ABI: &str = "abi/3.0";
/// `deny` rules take precedence over allow rules. Numeric entries in `/proc` are processes; `/sys/fs/cgroup` may belong
/// to the container.
const RULES: &str = "\
profile xebec-default flags=(attach_disconnected, mediate_deleted) {
  capability,
  dbus,
  file,
  network,
  umount,
  unix,

  ptrace (readby, tracedby),
  ptrace (read, trace) peer=xebec-default,
  signal (receive),
  signal (send) peer=xebec-default,

  deny mount,
  deny /proc/[^0-9]** wkl,
  deny /proc/kcore r,
  deny /sys/{[^f],f[^s],fs/[^c],fs/c[^g]}** wkl,
  deny /sys/{devices/virtual/powercap,firmware,kernel/security}/** r,
}
";
/// Loading normally takes tens of milliseconds, but compiling the profile is slow on an emulated or overloaded CPU.
const LOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// Whether AppArmor is present and enabled in the kernel.
pub(crate) fn has_apparmor() -> bool {
    std::fs::read_to_string("/sys/module/apparmor/parameters/enabled").is_ok_and(|enabled| enabled.trim() == "Y")
}

/// The AppArmor profiles loaded in the kernel.
#[derive(Debug)]
pub(super) struct Profiles {
    has_apparmor: fn() -> bool,
    /// The securityfs directory for listing and removing profiles; missing without AppArmor.
    kernel: PathBuf,
    /// AppArmor's configuration directory.
    config_dir: PathBuf,
    /// The command that loads a profile from stdin.
    loader: Vec<String>,
    /// Whether this process's last load succeeded; `None` before the first. An older release may have loaded a
    /// different profile under the same name.
    loaded: Mutex<Option<bool>>,
}

impl Default for Profiles {
    fn default() -> Profiles {
        let loader = ["apparmor_parser", "--replace", "--skip-cache", "--quiet"].map(str::to_owned).into();
        let [kernel, config_dir] = ["/sys/kernel/security/apparmor", "/etc/apparmor.d"].map(PathBuf::from);
        Profiles { has_apparmor, kernel, config_dir, loader, loaded: Mutex::default() }
    }
}

impl Profiles {
    /// Returns the profile for a container, if any. A container that requests `RuntimeDefault` fails if the default
    /// profile cannot be loaded.
    pub(super) async fn profile_for(&self, spec: &ContainerSpec) -> Result<Option<String>, RuntimeError> {
        let requested = &spec.security.apparmor;
        match requested {
            AppArmor::Localhost(name) => return Ok(Some(name.clone())),
            AppArmor::Unconfined => return Ok(None),
            // A sandboxed container has its own kernel.
            _ if spec.runner.has_sandbox() => return Ok(None),
            AppArmor::Usual | AppArmor::RuntimeDefault => {}
        }
        let has_default = match self.has_default().await {
            Err(error) if *requested == AppArmor::RuntimeDefault => {
                let problem = format!("this node cannot load the AppArmor profile for `RuntimeDefault`: {error}");
                return Err(RuntimeError::Invalid(problem));
            }
            has_default => has_default.unwrap_or_default(),
        };
        Ok(has_default.then(|| DEFAULT_PROFILE.to_owned()))
    }

    /// Loads the default profile if necessary. Returns `Ok(false)` without AppArmor, and the reason if loading fails.
    pub(super) async fn has_default(&self) -> Result<bool, String> {
        let mut loaded = self.loaded.lock().await;
        let is_loaded = match self.lists_default() {
            Ok(is_loaded) => is_loaded,
            Err(_) if !(self.has_apparmor)() => return Ok(false),
            Err(error) => return Err(format!("cannot list the loaded profiles: {error}")),
        };
        if is_loaded && *loaded == Some(true) {
            return Ok(true);
        }
        let program = &self.loader[0];
        let outcome = match self.load().await {
            Ok(output) if output.status.success() => Ok(true),
            Ok(output) => Err(format!("{program} failed: {}", String::from_utf8_lossy(&output.stderr).trim())),
            Err(error) => Err(format!("cannot run {program}: {error}")),
        };
        // Warn only once.
        if let Some(cause) = outcome.as_ref().err().filter(|_| *loaded != Some(false)) {
            tracing::warn!(why = cause, "containers without an AppArmor profile run unconfined");
        }
        *loaded = Some(outcome.is_ok());
        // A profile loaded by another release is better than none.
        if is_loaded { Ok(true) } else { outcome }
    }

    fn lists_default(&self) -> io::Result<bool> {
        let list = std::fs::read_to_string(self.kernel.join("profiles"))?;
        Ok(list.lines().any(|line| line.split(' ').next() == Some(DEFAULT_PROFILE)))
    }

    /// Unloads the default profile unless a process under `processes` still uses it, which may belong to another
    /// installation.
    pub(super) fn remove_default(&self, processes: &Path) -> io::Result<()> {
        let confined = |process: PathBuf| std::fs::read_to_string(process.join("attr/current"));
        let is_confined = |process| confined(process).is_ok_and(|profile| profile.starts_with(DEFAULT_PROFILE));
        let mut processes = std::fs::read_dir(processes)?.flatten().map(|process| process.path());
        if !self.lists_default().unwrap_or_default() || processes.any(is_confined) {
            return Ok(());
        }
        std::fs::write(self.kernel.join(".remove"), DEFAULT_PROFILE)
    }

    async fn load(&self) -> io::Result<Output> {
        let abi = if self.config_dir.join(ABI).exists() { format!("abi <{ABI}>,\n\n") } else { String::new() };
        let work = async {
            let mut child = Command::new(&self.loader[0])
                .args(&self.loader[1..])
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            let mut stdin = child.stdin.take().expect("stdin is piped");
            // The profile fits in the pipe buffer, so this write does not block.
            let written = stdin.write_all(format!("{abi}{RULES}").as_bytes()).await;
            drop(stdin);
            let output = child.wait_with_output().await?;
            // If the loader failed before reading the profile, its own error is more useful than the write error.
            written.or_else(|error| if output.status.success() { Err(error) } else { Ok(()) })?;
            Ok(output)
        };
        tokio::time::timeout(LOAD_TIMEOUT, work).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }
}

#[cfg(test)]
mod tests {
    use xebec_node_plan::container::security::ContainerSecurity;

    use super::*;

    /// Returns profiles for a fake kernel, with `script` as the loader.
    fn profiles(kernel: &Path, script: &str) -> Profiles {
        let loader = ["sh", "-c", script, "sh", &kernel.display().to_string()].map(str::to_owned).into();
        let (kernel, config_dir) = (kernel.to_owned(), kernel.to_owned());
        Profiles { has_apparmor: || true, kernel, config_dir, loader, loaded: Mutex::default() }
    }

    /// Returns a container's profile, or the error that prevents it from running.
    async fn resolve_profile(profiles: &Profiles, apparmor: AppArmor) -> Result<Option<String>, String> {
        let security = ContainerSecurity { apparmor, ..ContainerSecurity::default() };
        let profile = profiles.profile_for(&ContainerSpec { security, ..ContainerSpec::default() }).await;
        profile.map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn default_profile_applies_unless_container_names_another() {
        let kernel = tempfile::tempdir().unwrap();
        let profiles = profiles(kernel.path(), "cat >> $1/taken; echo 'xebec-default (enforce)' >> $1/profiles");
        std::fs::write(kernel.path().join("profiles"), "xebec-default (enforce)\n").unwrap();
        let head = format!("profile {DEFAULT_PROFILE} ");
        let load_count = || std::fs::read_to_string(kernel.path().join("taken")).unwrap().matches(&head).count();
        let default_profile = Ok(Some(DEFAULT_PROFILE.to_owned()));
        for requested in [AppArmor::Usual, AppArmor::RuntimeDefault] {
            assert_eq!(resolve_profile(&profiles, requested).await, default_profile);
            assert_eq!(load_count(), 1, "a profile from another release is replaced once");
        }
        std::fs::write(kernel.path().join("profiles"), "web (enforce)\n").unwrap();
        assert_eq!(resolve_profile(&profiles, AppArmor::Usual).await, default_profile);
        assert_eq!(load_count(), 2, "a removed profile is loaded again");
        assert_eq!(resolve_profile(&profiles, AppArmor::Localhost("web".to_owned())).await, Ok(Some("web".to_owned())));
        assert_eq!(resolve_profile(&profiles, AppArmor::Unconfined).await, Ok(None));
    }

    #[tokio::test]
    async fn load_failure_rejects_only_runtime_default_containers() {
        let kernel = tempfile::tempdir().unwrap();
        let check = async |profiles: Profiles, reason: &str| {
            assert_eq!(resolve_profile(&profiles, AppArmor::Usual).await, Ok(None));
            let error = resolve_profile(&profiles, AppArmor::RuntimeDefault).await.unwrap_err();
            assert!(error.contains("`RuntimeDefault`") && error.contains(reason), "{error}");
        };
        check(profiles(kernel.path(), ""), "cannot list the loaded profiles").await;
        std::fs::write(kernel.path().join("profiles"), "").unwrap();
        check(profiles(kernel.path(), "cat > /dev/null; echo no >&2; exit 1"), "sh failed: no").await;
        let missing = Profiles { loader: vec!["/no/such/program".to_owned()], ..profiles(kernel.path(), "") };
        check(missing, "cannot run /no/such/program").await;
    }

    #[tokio::test]
    async fn no_profile_is_used_without_apparmor() {
        let kernel = tempfile::tempdir().unwrap();
        let profiles = Profiles { has_apparmor: || false, ..profiles(kernel.path(), "") };
        for requested in [AppArmor::Usual, AppArmor::RuntimeDefault] {
            assert_eq!(resolve_profile(&profiles, requested).await, Ok(None));
        }
    }

    #[test]
    fn default_profile_is_removed_only_when_unused() {
        let kernel = tempfile::tempdir().unwrap();
        let (profiles, processes) = (profiles(kernel.path(), ""), kernel.path().join("proc"));
        let current = processes.join("7/attr/current");
        std::fs::create_dir_all(current.parent().unwrap()).unwrap();
        let removed = |listed: &str, confined: &str| {
            std::fs::write(kernel.path().join("profiles"), listed).unwrap();
            std::fs::write(&current, confined).unwrap();
            profiles.remove_default(&processes).unwrap();
            std::fs::read_to_string(kernel.path().join(".remove")).ok()
        };
        assert_eq!(removed("web (enforce)\n", "unconfined\n"), None);
        assert_eq!(removed("xebec-default (enforce)\n", "xebec-default (enforce)\n"), None);
        assert_eq!(removed("xebec-default (enforce)\n", "unconfined\n").as_deref(), Some(DEFAULT_PROFILE));
    }
}
