//! Command-line definitions. This module holds the help text of every command, but no logic.

pub(crate) mod advanced;
#[cfg(test)]
mod backward_compat;
pub(crate) mod basic;
pub(crate) mod cluster;
mod command_line;
mod common_flags;
mod config;
mod connection;
mod console;
mod daemon;
pub(crate) mod debugging;
pub(crate) mod deploy;
mod discovery;
#[cfg(test)]
mod doc_examples;
pub(crate) mod help;
mod hints;
mod kubectl;
pub(crate) mod machine;
#[cfg(test)]
mod reference;
mod resolved;
pub(crate) mod values;

pub(crate) use advanced::apply::{
    ApplyArguments, DiffArguments, EditLastArguments, LastAppliedCommand, Pruning, SetLastArguments, ViewLastArguments,
};
pub(crate) use advanced::kustomize::{KustomizeArguments, LoadRestrictor};
pub(crate) use basic::changes::{ChangeCommand, PatchArguments, PatchType, ReplaceArguments};
pub(crate) use basic::create::{
    CreateCommand, CreateCronJob, CreateDeployment, CreateJob, CreateRegistrySecret, CreateSecret, CreateToken,
    DataArguments,
};
pub(crate) use basic::create_network::{
    CreateDisruptionBudget, CreateIngress, CreatePriorityClass, CreateQuota, CreateService, ServiceArguments,
};
pub(crate) use basic::create_rbac::{CreateBinding, CreateClusterRole, CreateRole, PolicyRuleArguments, Subjects};
pub(crate) use basic::objects::{
    DescribeArguments, EventsArguments, Filter, GetArguments, Output, TopArguments, TopOrder, TopResource,
};
pub(crate) use basic::set::{
    SetCommand, SetEnvArguments, SetResourcesArguments, SetSelectorArguments, SetSubjectArguments, SetTargetArguments,
};
pub(crate) use basic::workloads::{AutoscaleArguments, ExposeArguments};
pub(crate) use basic::writes::{
    Cascade, CreateArguments, DeleteArguments, DeletionOptions, DryRun, EditArguments, Files, LabelArguments,
    ObjectSelection, ScaleArguments,
};
use clap::{Args, Parser, Subcommand, ValueEnum};
pub(crate) use cluster::access::{
    AuthCommand, CanIArguments, CertificateCommand, DecisionArguments, ReconcileArguments, RenewArguments,
    RotateArguments,
};
pub(crate) use cluster::login::{LoginArguments, LoginFlow, LoginSettings};
pub(crate) use cluster::masters::{
    ClusterCommand, RestoreArguments, RoleName, SecretsCommand, SnapshotCommand, SourceArguments, StatusArguments,
    TokenCommand,
};
pub(crate) use cluster::nodes::{DrainArguments, NodeSelection, TaintArguments};
pub(crate) use cluster::operators::OperatorCommand;
pub(crate) use cluster::users::UserCommand;
pub(crate) use cluster::volumes::{VolumeCommand, VolumeRestoreArguments};
pub(crate) use command_line::{CommandLine, normalize_bool_flags};
pub(crate) use common_flags::{MutationFlags, Overrides, PrintOptions, Validation, WriteFlags};
pub(crate) use config::{
    ConfigCommand, ContextsArguments, SetClusterArguments, SetContextArguments, SetCredentialsArguments, ViewArguments,
};
pub(crate) use connection::{ConfigOverrides, Connection};
pub(crate) use console::ConsoleArguments;
pub(crate) use daemon::{AgentArguments, RegistryArguments, ServerArguments};
pub(crate) use debugging::debug::{DebugArguments, KeepOptions, Profile};
pub(crate) use debugging::history::{HistoryArguments, UndoEntryArguments};
pub(crate) use debugging::pods::{
    AttachArguments, CpArguments, ExecArguments, ListenAddress, LogsArguments, PortForwardArguments, PortPair,
    PullPolicy, RemotePort, RestartPolicy, RunArguments, WhyArguments,
};
pub(crate) use debugging::proxy::ProxyArguments;
pub(crate) use deploy::plan::{DocumentFormat, FieldManagerFlags, PlanArguments, UpArguments};
pub(crate) use deploy::rollout::{
    RevisionArguments, RolloutChangeArguments, RolloutCommand, RolloutStatusArguments, UndoArguments, WaitArguments,
};
pub(crate) use discovery::{
    ApiResourcesArguments, ClusterInfoArguments, ClusterInfoCommand, DumpArguments, ExplainArguments, ResourceOrder,
};
pub(crate) use hints::explain;
pub(crate) use machine::dev::DevArguments;
pub(crate) use machine::image::{ImageCommand, NodeLocation};
pub(crate) use machine::install::{
    CheckArguments, CheckOutput, InstallCommand, InstallOptions, MachineCommand, ManArguments, UninstallArguments,
};
pub(crate) use values::file_mode::FileMode;
pub(crate) use values::format::{Column, Format};
pub(crate) use values::span::{Millis, Span};

/// A Kubernetes-style cluster in one binary: three masters, one token, no etcd.
///
/// To try a cluster on this machine, run `xebec dev`. For a real cluster, run `xebec install server --cluster-init` on
/// the first master; it prints the commands for joining the other machines.
#[derive(Debug, Parser)]
#[command(
    name = "xebec",
    version,
    long_version = concat!(env!("CARGO_PKG_VERSION"), " (", env!("XEBEC_COMMIT"), ")"),
    propagate_version = true,
    max_term_width = 100,
    after_help = "Usage errors exit with code 2; kubectl exits with code 1."
)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) connection: Connection,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Arguments {
    /// Clears the kubeconfig user override for commands that grant a role, where `--user` names an RBAC subject
    /// instead, and for `history`, where it is a filter.
    pub(crate) fn resolve_user_flag(mut self) -> Arguments {
        let grants_role = match &self.command {
            Command::Create(arguments) => {
                matches!(arguments.made, Some(CreateCommand::Rolebinding(_) | CreateCommand::Clusterrolebinding(_)))
            }
            Command::Workload(WorkloadCommand::Set(command)) => matches!(command, SetCommand::Subject(_)),
            _ => false,
        };
        let is_filter = matches!(self.command, Command::Operator(OperatorCommand::History(_)));
        self.connection.given.user = self.connection.given.user.filter(|_| !grants_role && !is_filter);
        self
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a master (control plane node)
    Server(Box<ServerArguments>),
    /// Run a node agent
    Agent(Box<AgentArguments>),
    /// Run the ingress controller. The cluster starts this command in dedicated pods
    #[command(hide = true)]
    Ingress,
    /// Run a development cluster with one master and one node in this process
    Dev(DevArguments),
    #[command(flatten)]
    Machine(MachineCommand),
    /// Create, list and delete join tokens; revoke bootstrap tokens
    #[command(subcommand)]
    Token(TokenCommand),
    /// Show cluster status and manage the masters
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Save, inspect and restore snapshots of the cluster state
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Manage encryption of Secrets at rest and rotate the key
    #[command(subcommand)]
    SecretsEncryption(SecretsCommand),
    /// Display one or many resources: `get pods`, `get pod/web-1 svc/web`, `get nodes -o wide`
    Get(GetArguments),
    /// Show details of one or many resources, including their events
    #[command(after_help = "The layout differs from that of kubectl.")]
    Describe(DescribeArguments),
    /// Apply manifests: create missing resources and update those that differ
    Apply(ApplyArguments),
    /// Show what `apply` would change; exits with 1 if there are differences
    Diff(DiffArguments),
    /// Preview what `apply` would create and update, and whether it fits on the nodes; exits with 1 if there are
    /// changes
    Plan(PlanArguments),
    /// Create resources from files or flags; fails if they already exist
    Create(CreateArguments),
    /// Delete resources by name, label selector or file
    #[command(
        after_help = "Unlike kubectl, prints `pod/web deleted`, and deletes the objects of files in reverse order."
    )]
    Delete(DeleteArguments),
    #[command(flatten)]
    Change(ChangeCommand),
    #[command(flatten)]
    Workload(WorkloadCommand),
    #[command(flatten)]
    Pod(PodCommand),
    #[command(flatten)]
    Operator(OperatorCommand),
    /// List events, newest last
    Events(EventsArguments),
    /// Run a local proxy to the API with your credentials, for browsers and tools without client certificates
    Proxy(ProxyArguments),
    /// Build a kustomization and print the resulting resources
    Kustomize(KustomizeArguments),
    /// Inspect plugins: executables named xebec-NAME or kubectl-NAME, which run as `xebec NAME`
    #[command(subcommand)]
    Plugin(PluginCommand),
    /// Print a shell completion script
    Completion(CompletionArguments),
    /// Print the global options, which apply to every command
    Options,
    /// Print the client and server versions
    Version(VersionArguments),
}

/// Commands that manage workloads.
#[derive(Debug, Subcommand)]
pub(crate) enum WorkloadCommand {
    /// Apply manifests and wait until everything is ready or the cause of a failure is known
    Up(UpArguments),
    /// Set the number of replicas of a workload
    Scale(ScaleArguments),
    /// Manage the rollout of a Deployment, DaemonSet or StatefulSet
    #[command(subcommand)]
    Rollout(RolloutCommand),
    /// Wait for a condition on one or many resources
    Wait(WaitArguments),
    /// Set images, environment variables, resources or the service account of workloads
    #[command(subcommand)]
    Set(SetCommand),
    /// Expose a workload or pod as a new Service
    Expose(ExposeArguments),
    /// Autoscale a workload based on its resource usage
    Autoscale(AutoscaleArguments),
}

/// Commands for running pods and containers.
#[derive(Debug, Subcommand)]
pub(crate) enum PodCommand {
    /// Print the logs of a container
    Logs(LogsArguments),
    /// Explain why a resource is not running and how to fix it
    Why(WhyArguments),
    /// Open the web console in a browser, with your credentials
    Console(ConsoleArguments),
    /// Execute a command in a container
    Exec(ExecArguments),
    /// Attach to a running container
    Attach(AttachArguments),
    /// Start a debugging container for a pod or node
    Debug(DebugArguments),
    /// Copy files to and from containers
    Cp(CpArguments),
    /// Run an image in a single pod
    Run(RunArguments),
    /// Forward local ports to a pod until interrupted
    PortForward(PortForwardArguments),
    /// Show the current resource usage of nodes or pods
    Top(TopArguments),
}

#[derive(Debug, Args)]
pub(crate) struct CompletionArguments {
    /// Shell to generate the script for; load it with `source <(xebec completion bash)`
    pub(crate) shell: clap_complete::Shell,
}

#[derive(Debug, Args)]
pub(crate) struct VersionArguments {
    /// Print only the client version, without contacting the cluster
    #[arg(long)]
    pub(crate) client: bool,
    /// Output format [default: plain text]
    #[arg(short, long, value_enum, value_name = "FORMAT")]
    pub(crate) output: Option<VersionOutput>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum VersionOutput {
    /// JSON
    Json,
    /// YAML
    Yaml,
}

/// `xebec plugin …`
#[derive(Debug, Subcommand)]
pub(crate) enum PluginCommand {
    /// List all plugins found in $PATH
    List {
        /// Print only file names, without directories
        #[arg(long)]
        name_only: bool,
    },
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn no_flag_is_defined_twice() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn namespace_flag_is_accepted_before_or_after_the_command() {
        for line in [["xebec", "-n", "shop", "get", "pods"], ["xebec", "get", "pods", "-n", "shop"]] {
            let parsed = Arguments::try_parse_from(line).expect("a valid line");
            assert_eq!(parsed.connection.namespace.as_deref(), Some("shop"));
        }
    }

    #[test]
    fn rolebinding_user_does_not_override_the_kubeconfig_user() {
        let user = |line: &str| {
            Arguments::try_parse_from(line.split(' ')).expect(line).resolve_user_flag().connection.given.user
        };
        assert_eq!(user("xebec create rolebinding b --role=r --user=jane --user=joe"), None);
        assert_eq!(user("xebec get pods --user=jane").as_deref(), Some("jane"));
    }

    #[test]
    fn port_pairs_are_parsed() {
        let named = || RemotePort::Name("https".to_owned());
        for (word, local, remote) in [
            ("80", None, RemotePort::Number(80)),
            ("8080:80", Some(8080), RemotePort::Number(80)),
            (":80", Some(0), RemotePort::Number(80)),
            ("0:80", Some(0), RemotePort::Number(80)),
            ("https", None, named()),
            ("8443:https", Some(8443), named()),
        ] {
            assert_eq!(word.parse(), Ok(PortPair { local, remote }), "{word}");
        }
        for word in ["", ":", "80:", "0", "1:0", "https:80", "X", "1:2:3", "1:a:b", "65536"] {
            assert!(word.parse::<PortPair>().is_err(), "{word}");
        }
    }
}
