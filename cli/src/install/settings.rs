//! Computes the content of a role's config file by merging the given settings over the installed ones.

use std::path::Path;

use serde_json::{Map, Value};

use super::service::Role;
use crate::kubeconfig;

/// Settings keyed by flag name, without the leading dashes.
pub(crate) type Settings = Map<String, Value>;

/// Settings and those that they replace: a master either creates or joins a cluster, and there is only one token.
const CONFLICTING_KEYS: [(&str, &[&str]); 4] = [
    ("cluster-init", &["server", "token", "token-file"]),
    ("server", &["cluster-init", "force-cluster-init"]),
    ("token", &["token-file"]),
    ("token-file", &["token"]),
];

/// Settings that are paths. A service would resolve relative ones against another directory.
const PATH_KEYS: &[&str] = &[
    "audit-log-path",
    "authentication-config",
    "cni-bin-dir",
    "cni-conf-dir",
    "console-cert-file",
    "console-client-secret-file",
    "console-key-file",
    "containerd-address",
    "containerd-binary",
    "data-dir",
    "image-credential-provider-bin-dir",
    "image-credential-provider-config",
    "kubelet-dir",
    "oidc-ca-file",
    "pod-manifest-path",
    "private-registry",
    "registry-config-path",
    "registry-credentials",
    "resolv-conf",
    "runtime",
    "s3-ca-file",
    "s3-credentials-file",
    "snapshot-dir",
    "volume-backup-dir",
    "token-file",
    "write-kubeconfig",
];

/// Merges `flags` over `installed`, dropping installed settings that conflict with them.
pub(crate) fn merge(mut installed: Settings, flags: Settings) -> Settings {
    for (_, conflicting) in CONFLICTING_KEYS.iter().filter(|(name, _)| flags.contains_key(*name)) {
        installed.retain(|key, _| !conflicting.contains(&key.as_str()));
    }
    installed.extend(flags);
    installed
}

/// Prepares settings for a service: makes paths absolute, and sets a master's default `write-kubeconfig`. An empty path
/// is dropped, because it would resolve to the current directory.
pub(crate) fn for_service(mut settings: Settings, role: Role, directory: &Path) -> Settings {
    settings.retain(|key, value| !PATH_KEYS.contains(&key.as_str()) || *value != "");
    for key in PATH_KEYS.iter().copied() {
        if let Some(Value::String(path)) = settings.get_mut(key).filter(|value| !is_name(key, value)) {
            *path = directory.join(&*path).display().to_string();
        }
    }
    if role == Role::Server {
        settings.entry("write-kubeconfig").or_insert_with(|| kubeconfig::ADMIN_KUBECONFIG_PATH.into());
    }
    settings
}

/// Whether the value is not a path: a binary to look up in `PATH`, or `none`.
fn is_name(key: &str, value: &Value) -> bool {
    let text = value.as_str().unwrap_or_default();
    match key {
        "audit-log-path" => text == "none",
        "containerd-binary" | "runtime" => !text.contains('/'),
        _ => false,
    }
}

/// Removes and returns the token, and points `token-file` at the role's token file.
pub(crate) fn take_token(settings: &mut Settings, role: Role) -> Option<String> {
    let Some(Value::String(token)) = settings.remove("token") else { return None };
    settings.insert("token-file".to_owned(), role.token().into());
    Some(token)
}

/// Removes the bootstrap settings once the daemon has joined. With them, a master would rejoin after being removed, and
/// create a new cluster if its disk were missing.
pub(crate) fn without_bootstrap_settings(mut settings: Settings, role: Role) -> Settings {
    settings.retain(|key, _| !matches!(key.as_str(), "cluster-init" | "force-cluster-init" | "token" | "token-file"));
    if role == Role::Server {
        settings.remove("server");
    }
    settings
}

/// Renders the config file. Values are written as JSON, which is valid YAML.
pub(crate) fn text(settings: &Settings, role: Role) -> String {
    let word = role.subcommand();
    let head = format!(
        "# The settings of `xebec {word}`, as `xebec {word} --help` has them. They count from its next start.\n"
    );
    settings.iter().fold(head, |text, (key, value)| text + &format!("{key}: {value}\n"))
}

/// Returns the data directory of a daemon with these settings.
pub(crate) fn data_dir(settings: &Settings, role: Role) -> &str {
    settings.get("data-dir").and_then(Value::as_str).unwrap_or(role.data_dir())
}

/// Returns the path that a master copies the admin kubeconfig to.
pub(crate) fn kubeconfig_copy(settings: &Settings) -> Option<&str> {
    settings.get("write-kubeconfig").and_then(Value::as_str)
}

/// Returns the other binaries that a worker needs.
pub(crate) fn required_binaries(settings: &Settings) -> Vec<String> {
    let named = |key, default: &str| settings.get(key).and_then(Value::as_str).unwrap_or(default).to_owned();
    let containerd = (!settings.contains_key("containerd-address")).then(|| named("containerd-binary", "containerd"));
    containerd.into_iter().chain([named("runtime", "runc"), "nft".to_owned()]).collect()
}

#[cfg(test)]
mod tests {
    use clap::{Arg, Args, Command, ValueHint};
    use serde_json::json;
    use xebec_cli_input::yaml;

    use super::*;
    use crate::args::{AgentArguments, ServerArguments};
    use crate::settings;

    fn map(value: Value) -> Settings {
        value.as_object().unwrap().clone()
    }

    #[test]
    fn installed_settings_are_kept_unless_they_conflict() {
        let check = |installed: Value, flags: Value, expect: Value| {
            assert_eq!(merge(map(installed), map(flags)), map(expect));
        };
        check(json!({"name": "m1", "listen": "a"}), json!({"listen": "b"}), json!({"name": "m1", "listen": "b"}));
        check(
            json!({"cluster-init": true}),
            json!({"server": "s", "token": "t"}),
            json!({"server": "s", "token": "t"}),
        );
        check(json!({"server": "s", "token-file": "f"}), json!({"cluster-init": true}), json!({"cluster-init": true}));
        check(json!({"server": "s", "token-file": "f"}), json!({"token": "t"}), json!({"server": "s", "token": "t"}));
    }

    #[test]
    fn service_settings_have_absolute_paths_and_a_kubeconfig() {
        let flags = map(json!({"data-dir": "data", "runtime": "crun", "containerd-binary": "./containerd",
            "resolv-conf": "/etc/resolv.conf", "audit-log-path": "none"}));
        let expect = json!({"data-dir": "/here/data", "runtime": "crun", "containerd-binary": "/here/./containerd",
            "resolv-conf": "/etc/resolv.conf", "audit-log-path": "none"});
        assert_eq!(for_service(flags, Role::Agent, Path::new("/here")), map(expect));
        let empty = map(json!({"data-dir": "", "name": ""}));
        assert_eq!(for_service(empty, Role::Agent, Path::new("/here")), map(json!({"name": ""})));
        let master = for_service(Settings::new(), Role::Server, Path::new("/here"));
        assert_eq!(master, map(json!({"write-kubeconfig": "/etc/xebec/admin.kubeconfig"})));
    }

    #[test]
    fn every_path_flag_is_listed_as_a_path() {
        for command in [ServerArguments::augment_args, AgentArguments::augment_args]
            .map(|add_args| add_args(Command::new("xebec")))
        {
            let paths = command.get_arguments().filter(|argument| argument.get_value_hint() == ValueHint::AnyPath);
            let names: Vec<&str> = paths.filter_map(Arg::get_long).filter(|name| *name != "config").collect();
            assert!(names.iter().all(|name| PATH_KEYS.contains(name)), "{names:?}");
        }
    }

    #[test]
    fn token_is_stored_separately_and_removed_after_joining() {
        let mut settings = map(json!({"server": "https://m1:6443", "token": "XB1", "name": "m2"}));
        assert_eq!(take_token(&mut settings, Role::Server).as_deref(), Some("XB1"));
        assert!(!text(&settings, Role::Server).contains("XB1"));
        assert_eq!(settings["token-file"], "/etc/xebec/server.token");
        assert_eq!(take_token(&mut settings, Role::Server), None);
        assert_eq!(without_bootstrap_settings(settings.clone(), Role::Server), map(json!({"name": "m2"})));
        assert_eq!(
            without_bootstrap_settings(settings, Role::Agent),
            map(json!({"server": "https://m1:6443", "name": "m2"}))
        );
    }

    #[test]
    fn written_config_round_trips() {
        let server = ServerArguments {
            name: Some("on".to_owned()),
            cluster_init: Some(true),
            tls_san: vec!["0400".to_owned(), "a: b # c".to_owned()],
            heartbeat_interval: Some("200".parse().expect("a valid duration")),
            audit_log_maxage: Some(3),
            ..ServerArguments::default()
        };
        let explicit = settings::explicit_values(&server).expect("the settings serialize");
        let read: ServerArguments = yaml::parse_single(&text(&explicit, Role::Server)).expect("valid YAML");
        assert_eq!(settings::explicit_values(&read).expect("the settings serialize"), explicit);
        let agent = AgentArguments { node_label: vec!["disk=ssd".to_owned()], ..AgentArguments::default() };
        let explicit = settings::explicit_values(&agent).expect("the settings serialize");
        let read: AgentArguments = yaml::parse_single(&text(&explicit, Role::Agent)).expect("valid YAML");
        assert_eq!(read.node_label, ["disk=ssd"]);
        yaml::parse_single::<AgentArguments>(&text(&Settings::new(), Role::Agent))
            .expect("an empty config file is valid");
    }

    #[test]
    fn external_containerd_needs_no_containerd_binary() {
        assert_eq!(required_binaries(&Settings::new()), ["containerd", "runc", "nft"]);
        let with_containerd = map(json!({"containerd-address": "/run/containerd/containerd.sock", "runtime": "crun"}));
        assert_eq!(required_binaries(&with_containerd), ["crun", "nft"]);
    }
}
