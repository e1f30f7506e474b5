//! Arguments of `xebec config`, which views and modifies the kubeconfig.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::PrintOptions;

/// `xebec config …`
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// List contexts
    GetContexts(ContextsArguments),
    /// Print the current context
    CurrentContext,
    /// Set the current context
    #[command(visible_alias = "use")]
    UseContext {
        /// Name of the context
        context: String,
    },
    /// Create or modify a context: `set-context --current --namespace=shop`
    SetContext(SetContextArguments),
    /// Delete a context, leaving its cluster and user in place
    DeleteContext {
        /// Name of the context
        name: String,
    },
    /// Rename a context
    RenameContext {
        /// Current name
        old: String,
        /// New name
        new: String,
    },
    /// Show the kubeconfig, with keys, tokens and passwords redacted
    View(ViewArguments),
    /// List cluster names
    GetClusters,
    /// List user names
    GetUsers,
    /// Create or modify a cluster entry: `set-cluster home --server=https://10.0.0.1:6443
    /// --certificate-authority=ca.crt`
    SetCluster(SetClusterArguments),
    /// Create or modify a user entry: `set-credentials jane --client-certificate=jane.crt --client-key=jane.key`
    SetCredentials(SetCredentialsArguments),
    /// Delete a cluster entry, leaving contexts that refer to it in place
    DeleteCluster {
        /// Name of the cluster
        name: String,
    },
    /// Delete a user entry, leaving contexts that refer to it in place
    DeleteUser {
        /// Name of the user
        name: String,
    },
    /// Set an individual value: `set contexts.home.namespace shop`
    Set {
        /// Dot-separated path: clusters, contexts or users, then a name and a field; or current-context
        property: String,
        /// Value to set
        value: String,
        /// Treat the value as raw certificate or key data and store it base64-encoded
        #[arg(long)]
        set_raw_bytes: bool,
    },
    /// Unset an individual value: `unset contexts.home.namespace`
    Unset {
        /// Dot-separated path, as for `set`
        property: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SetClusterArguments {
    /// Name of the cluster
    pub(crate) name: String,
    /// URL of the API server
    #[arg(long, value_name = "URL")]
    pub(crate) server: Option<String>,
    /// CA certificate file used to verify the masters
    #[arg(long, value_name = "FILE")]
    pub(crate) certificate_authority: Option<PathBuf>,
    /// Embed the content of the CA file instead of its path
    #[arg(long)]
    pub(crate) embed_certs: bool,
    /// Skip verification of the server certificate; any server that responds receives your requests, including your
    /// token
    #[arg(long, value_name = "BOOL", default_missing_value = "true", num_args = 0..=1, require_equals = true)]
    pub(crate) insecure_skip_tls_verify: Option<bool>,
    /// Server name to verify the masters' certificates against
    #[arg(long, value_name = "NAME")]
    pub(crate) tls_server_name: Option<String>,
    /// URL of the proxy to connect through
    #[arg(long, value_name = "URL")]
    pub(crate) proxy_url: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct SetCredentialsArguments {
    /// Name of the user
    pub(crate) name: String,
    /// Bearer token (visible in the process list); `-` reads a line from standard input
    #[arg(long, conflicts_with_all = ["client_certificate", "client_key", "username", "password"])]
    pub(crate) token: Option<String>,
    /// Username for basic authentication, with --password; Xebec masters do not accept basic authentication
    #[arg(long, value_name = "NAME")]
    pub(crate) username: Option<String>,
    /// Password (visible in the process list); `-` reads a line from standard input
    #[arg(long)]
    pub(crate) password: Option<String>,
    /// Auth provider for other clients, such as oidc; xebec does not support it, but --exec-command works with both
    #[arg(long, value_name = "NAME")]
    pub(crate) auth_provider: Option<String>,
    /// Argument for --auth-provider: KEY=VALUE, or `KEY-` to remove one
    #[arg(long, value_name = "KEY=VALUE", value_delimiter = ',')]
    pub(crate) auth_provider_arg: Vec<String>,
    /// Client certificate file (PEM)
    #[arg(long, value_name = "FILE")]
    pub(crate) client_certificate: Option<PathBuf>,
    /// Client key file (PEM)
    #[arg(long, value_name = "FILE")]
    pub(crate) client_key: Option<PathBuf>,
    /// Embed the content of the certificate and key files instead of their paths
    #[arg(long)]
    pub(crate) embed_certs: bool,
    /// Command of the exec credential plugin
    #[arg(long, value_name = "COMMAND")]
    pub(crate) exec_command: Option<String>,
    /// API version of the exec plugin: client.authentication.k8s.io/v1
    #[arg(long, value_name = "VERSION", requires = "exec_command")]
    pub(crate) exec_api_version: Option<String>,
    /// Argument for the exec plugin
    #[arg(long, value_name = "ARG", allow_hyphen_values = true, requires = "exec_command")]
    pub(crate) exec_arg: Vec<String>,
    /// Environment variable for the exec plugin: KEY=VALUE
    #[arg(long, value_name = "KEY=VALUE", requires = "exec_command")]
    pub(crate) exec_env: Vec<String>,
    /// Whether the exec plugin may prompt the user: Never, IfAvailable or Always
    #[arg(long, value_name = "MODE", value_parser = ["Never", "IfAvailable", "Always"], requires = "exec_command")]
    pub(crate) exec_interactive_mode: Option<String>,
    /// Pass cluster information to the exec plugin
    #[arg(long, requires = "exec_command")]
    pub(crate) exec_provide_cluster_info: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ContextsArguments {
    /// Show only these contexts
    #[arg(value_name = "NAME")]
    pub(crate) names: Vec<String>,
    /// Output format; `name` prints only the names
    #[arg(short, long, value_parser = ["name"], value_name = "FORMAT")]
    pub(crate) output: Option<String>,
    /// Do not print headers
    #[arg(long)]
    pub(crate) no_headers: bool,
}

/// Arguments of `config set-context`. The namespace comes from the global `--namespace` flag.
#[derive(Debug, Args)]
pub(crate) struct SetContextArguments {
    /// Name of the context
    #[arg(required_unless_present = "current", conflicts_with = "current")]
    pub(crate) name: Option<String>,
    /// Modify the current context
    #[arg(long)]
    pub(crate) current: bool,
    /// Cluster for the context
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// User for the context
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "Unlike kubectl, the tokens of auth plugins are redacted too.")]
pub(crate) struct ViewArguments {
    /// Show only the entries used by the current context, or by --context
    #[arg(long)]
    pub(crate) minify: bool,
    /// Show sensitive data instead of redacting it
    #[arg(long)]
    pub(crate) raw: bool,
    /// Embed referenced certificates and keys, including secrets, to produce a portable kubeconfig
    #[arg(long)]
    pub(crate) flatten: bool,
    /// Merge all files in $KUBECONFIG; `=false` shows only the first
    #[arg(long, value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = clap::ArgAction::Set)]
    pub(crate) merge: bool,
    #[command(flatten)]
    pub(crate) printing: PrintOptions,
}
