//! Arguments of the `xebec create` subcommands, which build objects from flags.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::args::{
    CreateBinding, CreateClusterRole, CreateDisruptionBudget, CreateIngress, CreatePriorityClass, CreateQuota,
    CreateRole, CreateService, Span,
};

#[derive(Debug, Subcommand)]
pub(crate) enum CreateCommand {
    /// Create a namespace
    #[command(visible_alias = "ns")]
    Namespace(NameArguments),
    /// Create a service account
    #[command(visible_alias = "sa")]
    Serviceaccount(NameArguments),
    /// Create a ConfigMap from files or literal values
    #[command(visible_alias = "cm")]
    Configmap(CreateConfigMap),
    /// Create a Secret
    #[command(subcommand)]
    Secret(CreateSecret),
    /// Create a Deployment from one or more images
    #[command(visible_alias = "deploy")]
    Deployment(CreateDeployment),
    /// Create a Job from an image or from a CronJob
    Job(CreateJob),
    /// Create a CronJob
    #[command(visible_alias = "cj")]
    Cronjob(CreateCronJob),
    /// Create a Service for pods with the label app=NAME
    #[command(subcommand, visible_alias = "svc")]
    Service(CreateService),
    /// Create an Ingress that routes external requests to Services
    #[command(visible_alias = "ing")]
    Ingress(CreateIngress),
    /// Create a PodDisruptionBudget, which limits evictions when nodes are drained
    #[command(visible_alias = "pdb")]
    Poddisruptionbudget(CreateDisruptionBudget),
    /// Create a PriorityClass
    #[command(visible_alias = "pc")]
    Priorityclass(CreatePriorityClass),
    /// Create a ResourceQuota for a namespace
    #[command(visible_alias = "resourcequota")]
    Quota(CreateQuota),
    /// Create a Role with permissions in one namespace
    Role(CreateRole),
    /// Create a ClusterRole with permissions in all namespaces and on cluster-scoped resources
    Clusterrole(CreateClusterRole),
    /// Create a RoleBinding that grants a role in one namespace
    Rolebinding(CreateBinding),
    /// Create a ClusterRoleBinding that grants a ClusterRole cluster-wide
    Clusterrolebinding(CreateBinding),
    /// Request and print a service account token
    Token(CreateToken),
}

/// Arguments of subcommands that take only a name.
#[derive(Debug, Args)]
pub(crate) struct NameArguments {
    /// Name of the object
    pub(crate) name: String,
}

/// The name and data of a ConfigMap or Secret.
#[derive(Debug, Args)]
pub(crate) struct DataArguments {
    /// Name of the object
    pub(crate) name: String,
    /// Literal value: KEY=VALUE
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) from_literal: Vec<String>,
    /// File to include: FILE (its name is the key) or KEY=FILE; a directory includes all its files
    #[arg(long, value_name = "FILE")]
    pub(crate) from_file: Vec<String>,
    /// File with one KEY=VALUE pair per line
    #[arg(long, value_name = "FILE")]
    pub(crate) from_env_file: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateConfigMap {
    #[command(flatten)]
    pub(crate) content: DataArguments,
    /// Append a hash of the content to the name
    #[arg(long)]
    pub(crate) append_hash: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CreateSecret {
    /// Create a Secret from files or literal values
    Generic {
        #[command(flatten)]
        content: DataArguments,
        /// Type of the Secret
        #[arg(long = "type", value_name = "TYPE")]
        kind: Option<String>,
        /// Append a hash of the content to the name
        #[arg(long)]
        append_hash: bool,
    },
    /// Create a TLS Secret from a certificate and its key
    Tls {
        /// Name of the Secret
        name: String,
        /// Certificate file (PEM)
        #[arg(long, value_name = "FILE")]
        cert: PathBuf,
        /// Private key file (PEM)
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Append a hash of the content to the name
        #[arg(long)]
        append_hash: bool,
    },
    /// Create a Secret with registry credentials for pulling images
    DockerRegistry(CreateRegistrySecret),
}

#[derive(Debug, Args)]
pub(crate) struct CreateRegistrySecret {
    /// Name of the Secret
    pub(crate) name: String,
    /// Credentials file as written by `docker login`
    #[arg(long, value_name = "FILE", conflicts_with_all = ["docker_username", "docker_password", "docker_email"])]
    pub(crate) from_file: Option<String>,
    /// Username for the registry
    #[arg(long, value_name = "NAME", required_unless_present = "from_file")]
    pub(crate) docker_username: Option<String>,
    /// Password for the registry; use --from-file to keep it out of the process list
    #[arg(long, value_name = "PASSWORD", required_unless_present = "from_file")]
    pub(crate) docker_password: Option<String>,
    /// Email address for the registry
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) docker_email: Option<String>,
    /// Address of the registry
    #[arg(long, value_name = "URL", default_value = "https://index.docker.io/v1/")]
    pub(crate) docker_server: String,
    /// Append a hash of the content to the name
    #[arg(long)]
    pub(crate) append_hash: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CreateDeployment {
    /// Name of the Deployment
    pub(crate) name: String,
    /// Image to run
    #[arg(long, required = true)]
    pub(crate) image: Vec<String>,
    /// Number of replicas
    #[arg(short, long, default_value_t = 1)]
    pub(crate) replicas: u32,
    /// Port that the container exposes
    #[arg(long)]
    pub(crate) port: Option<u16>,
    /// Command and arguments
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateJob {
    /// Name of the Job
    pub(crate) name: String,
    /// Image to run
    #[arg(long, required_unless_present = "from", conflicts_with = "from")]
    pub(crate) image: Option<String>,
    /// CronJob to create the Job from: cronjob/NAME
    #[arg(long, value_name = "KIND/NAME")]
    pub(crate) from: Option<String>,
    /// Command and arguments
    #[arg(last = true, value_name = "COMMAND", conflicts_with = "from")]
    pub(crate) command: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateCronJob {
    /// Name of the CronJob
    pub(crate) name: String,
    /// Image to run
    #[arg(long)]
    pub(crate) image: String,
    /// Schedule in cron format: `*/5 * * * *`
    #[arg(long, value_name = "CRON")]
    pub(crate) schedule: String,
    /// Restart policy of the Job's pods
    #[arg(long, value_name = "POLICY", value_parser = ["OnFailure", "Never"], default_value = "OnFailure")]
    pub(crate) restart: String,
    /// Command and arguments
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateToken {
    /// Name of the service account
    pub(crate) name: String,
    /// Requested lifetime of the token [default: chosen by the cluster]
    #[arg(long, value_name = "DURATION")]
    pub(crate) duration: Option<Span>,
    /// Audience of the token [default: the API server]
    #[arg(long, value_name = "AUDIENCE")]
    pub(crate) audience: Vec<String>,
    /// Kind of object to bind the token to, so that it is invalidated with the object: Pod, Secret or Node
    #[arg(long, value_name = "KIND", value_parser = ["Pod", "Secret", "Node"], requires = "bound_object_name")]
    pub(crate) bound_object_kind: Option<String>,
    /// Name of the object to bind the token to
    #[arg(long, value_name = "NAME", requires = "bound_object_kind")]
    pub(crate) bound_object_name: Option<String>,
    /// UID of the object to bind the token to [default: the UID of the named object]
    #[arg(long, value_name = "UID", requires = "bound_object_name")]
    pub(crate) bound_object_uid: Option<String>,
}
