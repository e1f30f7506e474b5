//! Determines a container's process by applying the pod spec on top of the image configuration.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Container;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::container::env::expand;

/// The part of an image's configuration that describes how to run it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ImageConfig {
    /// Environment variables as `NAME=value`.
    #[serde(deserialize_with = "nullable")]
    pub env: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    pub entrypoint: Vec<String>,
    /// The entrypoint's arguments, or the command if there is no entrypoint.
    #[serde(deserialize_with = "nullable")]
    pub cmd: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    pub working_dir: String,
    /// `user`, `uid`, `user:group` or `uid:gid`.
    #[serde(deserialize_with = "nullable")]
    pub user: String,
    /// The signal that stops the container gracefully.
    #[serde(deserialize_with = "nullable")]
    pub stop_signal: String,
    /// Directories that each get a temporary volume (`VOLUME`).
    #[serde(deserialize_with = "keys")]
    pub volumes: Vec<String>,
}

fn keys<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let map: Option<BTreeMap<String, IgnoredAny>> = Option::deserialize(deserializer)?;
    Ok(map.unwrap_or_default().into_keys().collect())
}

/// Image builders write `null` for empty values.
fn nullable<'de, T: Deserialize<'de> + Default, D: serde::Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// The process of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Process {
    /// The executable and its arguments.
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    pub cwd: String,
}

/// Neither the spec nor the image specifies a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no command specified")]
pub struct NoCommand;

/// The default search path, for images that set none.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Combines the container spec, the image configuration and the container's environment.
pub fn process(
    container: &Container,
    image: &ImageConfig,
    env: &[(String, String)],
    hostname: &str,
) -> Result<Process, NoCommand> {
    let lookup = |name: &str| env.iter().rev().find(|(key, _)| key == name).map(|(_, value)| value.clone());
    let expanded = |words: &Vec<String>| words.iter().map(|word| expand(word, lookup)).collect::<Vec<_>>();
    let command = container.command.as_ref().filter(|command| !command.is_empty()).map(expanded);
    let args = container.args.as_ref().filter(|args| !args.is_empty()).map(expanded);
    // `ENTRYPOINT [""]` clears an inherited entry point.
    let entrypoint = if image.entrypoint == [""] { Vec::new() } else { image.entrypoint.clone() };
    let args = match (command, args) {
        (Some(command), args) => [command, args.unwrap_or_default()].concat(),
        (None, args) => [entrypoint, args.unwrap_or_else(|| image.cmd.clone())].concat(),
    };
    if args.is_empty() {
        return Err(NoCommand);
    }
    let cwd = container.working_dir.clone().filter(|cwd| !cwd.is_empty()).unwrap_or_else(|| image.working_dir.clone());
    let cwd = if cwd.is_empty() { "/".to_owned() } else { cwd };
    Ok(Process { args, env: merged(image, env, hostname, container.tty == Some(true)), cwd })
}

fn merged(image: &ImageConfig, env: &[(String, String)], hostname: &str, has_tty: bool) -> Vec<(String, String)> {
    let mut variables = vec![("PATH".to_owned(), PATH.to_owned()), ("HOSTNAME".to_owned(), hostname.to_owned())];
    variables.extend(has_tty.then(|| ("TERM".to_owned(), "xterm".to_owned())));
    let image_env = image.env.iter().filter_map(|pair| pair.split_once('='));
    let image_env = image_env.map(|(name, value)| (name.to_owned(), value.to_owned()));
    for (name, value) in image_env.chain(env.iter().cloned()) {
        match variables.iter_mut().find(|(key, _)| *key == name) {
            Some(entry) => entry.1 = value,
            None => variables.push((name, value)),
        }
    }
    variables
}

/// Signal names in numeric order, starting at 1.
const SIGNALS: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE", "ALRM", "TERM",
    "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO",
    "PWR", "SYS",
];
/// The first real-time signal as container images number it. The C library reserves the ones below.
const RTMIN: u32 = 34;
const RTMAX: u32 = 64;

/// Parses a stop signal name or number, falling back to SIGTERM.
pub fn stop_signal(name: &str) -> u32 {
    let word = name.strip_prefix("SIG").unwrap_or(name);
    let named = (1..).zip(SIGNALS).find(|(_, name)| *name == word).map(|(number, _)| number);
    let number = named.or_else(|| real_time(word)).or_else(|| word.parse().ok());
    number.filter(|number| (1..=RTMAX).contains(number)).unwrap_or(15)
}

/// Parses names such as `RTMIN`, `RTMIN+3` and `RTMAX-1`.
fn real_time(word: &str) -> Option<u32> {
    if let Some(offset) = word.strip_prefix("RTMIN") {
        let offset = if offset.is_empty() { 0 } else { offset.strip_prefix('+')?.parse().ok()? };
        return RTMIN.checked_add(offset);
    }
    let less = word.strip_prefix("RTMAX")?;
    let less = if less.is_empty() { 0 } else { less.strip_prefix('-')?.parse().ok()? };
    RTMAX.checked_sub(less).filter(|number| *number >= RTMIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(command: &[&str], args: &[&str]) -> Vec<String> {
        let words = |words: &[&str]| (!words.is_empty()).then(|| words.iter().map(|word| (*word).to_owned()).collect());
        let container = Container { command: words(command), args: words(args), ..Container::default() };
        let image = ImageConfig { entrypoint: vec!["e".into()], cmd: vec!["c".into()], ..ImageConfig::default() };
        process(&container, &image, &[("A".into(), "1".into())], "h").unwrap().args
    }

    #[test]
    fn command_overrides_the_entrypoint_and_args_override_cmd() {
        assert_eq!(args(&[], &[]), ["e", "c"]);
        assert_eq!(args(&[], &["x$(A)"]), ["e", "x1"]);
        assert_eq!(args(&["p"], &[]), ["p"]);
        assert_eq!(args(&["p"], &["x"]), ["p", "x"]);
    }

    #[test]
    fn null_image_config_fields_are_empty() {
        let image: ImageConfig = serde_json::from_str(r#"{"Env":null,"Cmd":["sh"],"Entrypoint":null}"#).unwrap();
        assert_eq!(image, ImageConfig { cmd: vec!["sh".into()], ..ImageConfig::default() });
        let image: ImageConfig = serde_json::from_str(r#"{"Volumes":{"/data":{},"/cache":{}}}"#).unwrap();
        assert_eq!(image.volumes, ["/cache", "/data"]);
    }

    #[test]
    fn stop_signals_are_parsed_by_name_or_number() {
        assert_eq!(["SIGQUIT", "QUIT", "3", "", "NONSENSE"].map(stop_signal), [3, 3, 3, 15, 15]);
        assert_eq!(["SIGRTMIN+3", "RTMIN", "SIGRTMAX-1", "RTMIN+99", "SIGUSR2"].map(stop_signal), [37, 34, 63, 15, 12]);
    }

    #[test]
    fn empty_string_entrypoint_clears_the_entrypoint() {
        let args = |cmd: Vec<String>| {
            let image = ImageConfig { entrypoint: vec![String::new()], cmd, ..ImageConfig::default() };
            process(&Container::default(), &image, &[], "h").map(|process| process.args)
        };
        assert_eq!(args(vec!["sh".into()]), Ok(vec!["sh".into()]));
        assert_eq!(args(Vec::new()), Err(NoCommand));
    }
}
