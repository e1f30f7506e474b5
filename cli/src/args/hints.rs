//! Improves clap's errors for unknown commands and flags, with hints for kubectl users.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, Error};

use super::Arguments;
use super::kubectl;
use crate::settings::K3S_NAMES;

const PRUNE_HINT: &str =
    "this command does not delete objects that were removed from the files: use xebec apply --prune";

/// The command, the word that a k3s user types after it, and the tip.
const K3S_HABITS: [(&str, &str, &str); 12] = [
    ("certificate", "rotate", "to renew certificates, as this does in k3s, run `xebec certificate renew --all`"),
    ("certificate", "rotate-ca", "use `xebec certificate rotate-authority`"),
    ("certificate", "check", "use `xebec certificate list`"),
    ("xebec", "etcd-snapshot", "use `xebec snapshot`"),
    ("xebec", "kubectl", "omit `kubectl`, as in `xebec get pods`"),
    (
        "server",
        "--disable",
        "omit it: Xebec installs no add-ons such as Traefik, and its ingress proxy runs only while an Ingress or Gateway uses it",
    ),
    ("server", "--disable-agent", "omit it: a server runs pods only if an agent is installed beside it"),
    ("server", "--cluster-reset", "use `xebec cluster recover` or `xebec snapshot restore`"),
    (
        "server",
        "--flannel-backend",
        "use --network-encryption for WireGuard, or `xebec agent --network cni` for a CNI plugin",
    ),
    ("server", "--node-ip", "use --advertise-address, and --node-address on the agent"),
    ("server", "--node-taint", "pass it to the agent of this machine"),
    ("agent", "--kubelet-arg", "kubelet options such as --max-pods are flags of the agent"),
];

/// Adds hints to a parse error. Also removes clap's tip to pass an unknown flag as a value, because the flag would then
/// be taken for an object name.
pub(crate) fn explain(mut error: Error) -> Error {
    if let Some(tip) = k3s_tip(&error) {
        // clap's guess, which is also in its usage line, is a similar name with another meaning.
        for guess in [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand, ContextKind::Usage] {
            error.remove(guess);
        }
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
        return error;
    }
    if error.kind() == ErrorKind::InvalidSubcommand {
        return suggest_command(error);
    }
    if error.kind() != ErrorKind::UnknownArgument {
        return error;
    }
    let mut tips = match error.remove(ContextKind::Suggested) {
        Some(ContextValue::StyledStrs(tips)) => tips,
        _ => Vec::new(),
    };
    tips.retain(|tip| !tip.to_string().contains("as a value"));
    if let Some(tip) = tip(&error) {
        tips.push(tip.into());
    }
    if !tips.is_empty() {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
    }
    error
}

fn k3s_tip(error: &Error) -> Option<String> {
    let typed = error.get(ContextKind::InvalidSubcommand).or(error.get(ContextKind::InvalidArg))?.to_string();
    let typed = typed.split('=').next()?;
    let usage = error.get(ContextKind::Usage)?.to_string();
    let command = usage.split_whitespace().take_while(|word| !word.starts_with(['-', '[', '<'])).last()?;
    if let Some((.., tip)) = K3S_HABITS.iter().find(|(parent, word, _)| *parent == command && *word == typed) {
        return Some((*tip).to_owned());
    }
    let (_, flag) = K3S_NAMES.iter().find(|(name, _)| typed.strip_prefix("--") == Some(name))?;
    let has_flag =
        Arguments::command().find_subcommand(command)?.get_arguments().any(|known| known.get_long() == Some(flag));
    (has_flag && ["server", "agent"].contains(&command)).then(|| format!("the k3s flag {typed} is --{flag} in Xebec"))
}

/// Suggests similar top-level commands. clap finds no match for two-letter words such as `gt`.
fn suggest_command(mut error: Error) -> Error {
    let usage = error.get(ContextKind::Usage).map(ToString::to_string).unwrap_or_default();
    let skip_suggestion = error.get(ContextKind::SuggestedSubcommand).is_some() || !usage.contains("xebec [OPTIONS]");
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand).filter(|_| !skip_suggestion)
    else {
        return error;
    };
    let commands = Arguments::command();
    let names = commands.get_subcommands().filter(|command| !command.is_hide_set()).map(clap::Command::get_name);
    let similar: Vec<String> = names.filter(|name| strsim::osa_distance(typed, name) == 1).map(str::to_owned).collect();
    if !similar.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(similar));
    }
    error
}

/// Returns a hint for a flag that belongs to another command or is intentionally unsupported.
fn tip(error: &Error) -> Option<String> {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidArg) else { return None };
    let flag = typed.split('=').next().unwrap_or_default();
    if flag == "--prune" {
        return Some(PRUNE_HINT.to_owned());
    }
    let usage = error.get(ContextKind::Usage).map(ToString::to_string).unwrap_or_default();
    let applies = |command: &str| command == "options" || usage.contains(&format!("xebec {command} "));
    let row = kubectl::rows()
        .find(|row| applies(row.command) && row.names().any(|name| name == flag) && row.reason.is_some())?;
    Some(format!("the kubectl flag {flag} is not supported: {}", row.reason?))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn error_text(line: &str) -> String {
        explain(Arguments::try_parse_from(line.split(' ')).expect_err(line)).to_string()
    }

    #[test]
    fn unknown_flag_is_not_suggested_as_a_value() {
        let text = error_text("xebec get pods --sorted");
        assert!(text.contains("--sorted") && !text.contains("as a value"), "{text}");
    }

    #[test]
    fn unsupported_kubectl_flag_is_explained() {
        for line in ["xebec get pods --profile=cpu", "xebec top nodes --profile-output=x"] {
            let text = error_text(line);
            assert!(text.contains("the kubectl flag --"), "{text}");
        }
        assert!(
            !error_text("xebec get pods --mount=x").contains("the kubectl flag"),
            "kubectl get has no such flag either"
        );
    }

    #[test]
    fn prune_on_plan_and_up_explains_that_they_do_not_delete() {
        for line in ["xebec plan -f a.yaml --prune", "xebec up -f a.yaml --prune"] {
            let text = error_text(line);
            assert!(text.contains("'--prune'") && text.contains("does not delete objects"), "{text}");
        }
    }

    #[test]
    fn two_letter_typo_gets_a_suggestion() {
        let text = error_text("xebec gt pods");
        assert!(text.contains("'get'"), "{text}");
        assert!(!error_text("xebec cluster gt").contains("'get'"), "`cluster` has no such command");
    }

    #[test]
    fn help_is_a_command() {
        let text = error_text("xebec help get");
        assert!(text.contains("Display one or many resources"), "{text}");
    }

    #[test]
    fn misspelled_flag_gets_a_suggestion() {
        let text = error_text("xebec get pods --all-namespace");
        assert!(text.contains("--all-namespaces"), "{text}");
    }

    #[test]
    fn k3s_habit_gets_its_equivalent_instead_of_a_similar_name() {
        for (line, tip, misleading) in [
            ("xebec certificate rotate", "renew --all", "rotate-authority"),
            ("xebec server --node-name m1", "is --name", "--username"),
            ("xebec install server --cluster-init --disable=traefik", "no add-ons", "--disable-compression"),
            ("xebec agent --node-ip 10.0.0.1", "is --node-address", "--node-name"),
        ] {
            let text = error_text(line);
            assert!(text.contains(tip) && !text.contains(misleading), "{text}");
        }
    }
}
