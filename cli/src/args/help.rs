//! Lays out `--help`: commands in groups, examples, and the global options left to `xebec options`.

use clap::{Command, CommandFactory};

use super::Arguments;

/// Each command with a summary that fits one line.
const GROUPS: &[(&str, &[(&str, &str)])] = &[
    (
        "Set up a cluster",
        &[
            ("install", "Install a master or a worker on this machine, as a service"),
            ("token", "Create, list and delete join tokens"),
            ("cluster", "Show the cluster's status, and manage the masters"),
            ("dev", "Run a single-node cluster for development"),
            ("check", "Check whether this machine can be a master or a worker"),
            ("server", "Run a master in the foreground"),
            ("agent", "Run a worker in the foreground"),
            ("uninstall", "Remove Xebec from this machine, with its pods and their data"),
        ],
    ),
    (
        "Deploy",
        &[
            ("up", "Apply manifests, and wait until everything is ready"),
            ("plan", "Preview what apply would do, and whether it fits"),
            ("apply", "Create and update resources from manifests"),
            ("create", "Create resources from files or flags"),
            ("run", "Run an image in a single pod"),
            ("expose", "Create a Service for a workload"),
            ("scale", "Set the number of replicas"),
            ("rollout", "Watch, restart or undo a rollout"),
            ("edit", "Edit resources in an editor"),
            ("delete", "Delete resources"),
        ],
    ),
    (
        "Inspect and repair",
        &[
            ("get", "List resources"),
            ("describe", "Show the details and events of resources"),
            ("why", "Explain why something is not running, and how to fix it"),
            ("logs", "Print the logs of containers"),
            ("exec", "Run a command in a container"),
            ("console", "Open the web console"),
            ("history", "Show what changed, when, and who did it"),
            ("undo", "Revert an entry of the history"),
        ],
    ),
    (
        "Operate",
        &[
            ("snapshot", "Save and restore the cluster's state"),
            ("volume", "List, back up, restore and move volumes"),
            ("drain", "Empty a node for maintenance"),
            ("user", "Give people a kubeconfig, and revoke it"),
            ("login", "Sign in with the cluster's OpenID Connect provider"),
        ],
    ),
];

const FURTHER: [(&str, &str); 6] = [
    ("Changes", "annotate, autoscale, diff, kustomize, label, patch, replace, set, wait"),
    ("Debugging", "attach, cp, debug, events, port-forward, proxy, top"),
    ("Nodes", "cordon, image, taint, uncordon"),
    ("Security", "auth, certificate, secrets-encryption"),
    ("Discovery", "api-resources, api-versions, cluster-info, explain, version"),
    ("Settings", "completion, config, options, plugin"),
];

/// Each is shown in the help of its first word, and of its second if that is a subcommand.
const EXAMPLES: &[(&str, &str)] = &[
    ("install server --cluster-init", "Create a cluster, with this machine as its first master"),
    ("install agent", "Let this master run pods too"),
    ("token create --role agent --ttl 1d", "Print a token with which workers can join for a day"),
    ("cluster status", "Show the masters, and which one leads"),
    ("dev -f k8s/", "Run a cluster, and apply a directory of manifests to it"),
    ("up -f k8s/", "Deploy a directory, and report what keeps it from running"),
    ("plan -f k8s/", "Show what would change"),
    ("apply -f app.yaml", "Apply a file"),
    ("apply -k overlays/production", "Apply a kustomization"),
    ("create deployment web --image nginx --replicas 2", "Run two copies of an image"),
    ("create secret generic tls-key --from-file key.pem", "Store a file in a Secret"),
    ("run try --image busybox --restart Never --rm -it -- sh", "Open a shell in a pod that ends with it"),
    ("expose deployment web --port 80", "Make a Deployment reachable as http://web"),
    ("scale deployment/web --replicas 3", "Run three pods"),
    ("rollout status deployment/web", "Wait until the new pods are ready"),
    ("rollout undo deployment/web", "Go back to the previous revision"),
    ("edit configmap/settings", "Change a ConfigMap"),
    ("delete -f app.yaml", "Delete what a file defines"),
    ("delete pods -l app=web", "Delete pods by label"),
    ("get pods -A -o wide", "List the pods of all namespaces, with their nodes"),
    ("get deployment/web -o yaml --at 1h", "Print an object as it was an hour ago"),
    ("describe node/n1", "Show a node's conditions, pods and events"),
    ("why deployment/web", "Find out why its pods are not ready"),
    ("logs deployment/web -f --since 10m", "Follow a workload's logs, from ten minutes ago"),
    ("logs db-0 --previous", "Print the logs from before a crash"),
    ("exec -it deployment/web -- sh", "Open a shell in one of a workload's pods"),
    ("history -n shop --since yesterday", "List the changes in a namespace"),
    ("undo 4711", "Show what reverting an entry would do, and ask"),
    ("snapshot save cluster.snap", "Save the cluster's objects to a file"),
    ("volume backup --all -A", "Back up all local-path volumes"),
    ("volume restore copy --from data", "Restore the newest backup of a claim into a new one"),
    ("drain n1 --ignore-daemonsets --move-volumes", "Move a node's pods and volumes to other nodes"),
    ("user add jane --role edit -n shop", "Print a kubeconfig for one namespace"),
];

const OPTIONS_HINT: &str = "`xebec options` lists the options of all commands, such as --kubeconfig and --context.";

/// Returns the commands for printing help. Parsing, completion and the references use the plain ones.
pub(crate) fn command() -> Command {
    let mut overview = String::new();
    for (heading, commands) in GROUPS {
        overview += &format!("\n{heading}:\n");
        overview.extend(commands.iter().map(|(name, summary)| format!("  {name:<11} {summary}\n")));
    }
    overview += "\nFurther commands:\n";
    overview.extend(FURTHER.map(|(heading, names)| format!("  {:<11} {names}\n", format!("{heading}:"))));
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n{overview}\n\
         `xebec COMMAND --help` explains a command.\n{OPTIONS_HINT}{{after-help}}"
    );
    let hide = |option: clap::Arg| if option.get_long() == Some("namespace") { option } else { option.hide(true) };
    Arguments::command().help_template(template).mut_args(hide).mut_subcommands(|command| with_examples(command, ""))
}

fn with_examples(command: Command, parents: &str) -> Command {
    let path = format!("{parents}{} ", command.get_name());
    let own = EXAMPLES.iter().filter(|(line, _)| format!("{line} ").starts_with(&path));
    let examples: String = own.map(|(line, purpose)| format!("  # {purpose}\n  xebec {line}\n\n")).collect();
    let heading = if examples.is_empty() { "" } else { "Examples:\n" };
    let template = format!(
        "{{about-with-newline}}\n{heading}{examples}{{usage-heading}} {{usage}}\n\n{{all-args}}{{after-help}}\n\n{OPTIONS_HINT}"
    );
    command.help_template(template).mut_subcommands(|command| with_examples(command, &path))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn overview_names_each_command_once() {
        let main = GROUPS.iter().flat_map(|(_, commands)| commands.iter().map(|(name, _)| *name));
        let mut listed: Vec<&str> = main.chain(FURTHER.iter().flat_map(|(_, names)| names.split(", "))).collect();
        let root = Arguments::command();
        let mut all: Vec<&str> =
            root.get_subcommands().filter(|found| !found.is_hide_set()).map(Command::get_name).collect();
        listed.sort_unstable();
        all.sort_unstable();
        assert_eq!(listed, all);
    }

    #[test]
    fn examples_parse_and_are_shown_without_the_global_options() {
        for (line, _) in EXAMPLES {
            let words = || ["xebec"].into_iter().chain(line.split(' '));
            assert_eq!(Arguments::try_parse_from(words()).err().map(|error| error.to_string()), None, "{line}");
            let help = command().try_get_matches_from(words().take(2).chain(["--help"])).unwrap_err().to_string();
            assert!(help.contains(line) && !help.contains("--as-group"), "{help}");
        }
    }
}
