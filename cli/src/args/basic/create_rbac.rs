//! Arguments of the `xebec create` subcommands for roles and role bindings.

use clap::Args;

/// Flags that define an RBAC policy rule.
#[derive(Debug, Args)]
pub(crate) struct PolicyRuleArguments {
    /// Verbs to allow: get, list, watch, …, or `*` for all
    #[arg(long, value_name = "VERB", value_delimiter = ',')]
    pub(crate) verb: Vec<String>,
    /// Resources that the rule applies to: pods, deployments.apps, pods/log
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    pub(crate) resource: Vec<String>,
    /// Restrict the rule to objects with these names
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(crate) resource_name: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateRole {
    /// Name of the Role
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) rule: PolicyRuleArguments,
}

#[derive(Debug, Args)]
pub(crate) struct CreateClusterRole {
    /// Name of the ClusterRole
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) rule: PolicyRuleArguments,
    /// Non-resource URLs that the rule applies to instead of resources: /metrics, /logs/*
    #[arg(long = "non-resource-url", value_name = "PATH", value_delimiter = ',', conflicts_with = "resource")]
    pub(crate) paths: Vec<String>,
    /// Aggregate the ClusterRoles that have these labels: KEY=VALUE,…
    #[arg(long, value_name = "SELECTOR", conflicts_with_all = ["verb", "resource", "resource_name", "paths"])]
    pub(crate) aggregation_rule: Option<String>,
}

/// The subjects of a role binding.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Subjects {
    /// User to bind to the role
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(crate) user: Vec<String>,
    /// Group to bind to the role
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(crate) group: Vec<String>,
    /// Service account to bind to the role: NAMESPACE:NAME
    #[arg(long, value_name = "ACCOUNT", value_delimiter = ',')]
    pub(crate) serviceaccount: Vec<String>,
}

/// Arguments of `create rolebinding` and `create clusterrolebinding`.
#[derive(Debug, Args)]
pub(crate) struct CreateBinding {
    /// Name of the binding
    pub(crate) name: String,
    /// ClusterRole to grant
    #[arg(long, value_name = "NAME")]
    pub(crate) clusterrole: Option<String>,
    /// Role in the namespace to grant
    #[arg(long, value_name = "NAME", conflicts_with = "clusterrole")]
    pub(crate) role: Option<String>,
    #[command(flatten)]
    pub(crate) subjects: Subjects,
}
