//! Arguments of the `xebec create` subcommands for Services, Ingresses, PodDisruptionBudgets, PriorityClasses and
//! ResourceQuotas.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum CreateService {
    /// Create a ClusterIP Service, reachable inside the cluster
    Clusterip {
        #[command(flatten)]
        ports: ServiceArguments,
        /// Cluster IP to assign, or None for a headless Service
        #[arg(long, value_name = "IP")]
        clusterip: Option<String>,
    },
    /// Create a NodePort Service, also reachable on a port of every node
    Nodeport {
        #[command(flatten)]
        ports: ServiceArguments,
        /// Node port to use [default: any free port]
        #[arg(long, value_name = "PORT")]
        node_port: Option<u16>,
    },
    /// Create a LoadBalancer Service, also reachable at an external address
    Loadbalancer(ServiceArguments),
    /// Create an ExternalName Service, an alias for an external name
    Externalname {
        #[command(flatten)]
        ports: ServiceArguments,
        /// External DNS name that the Service resolves to
        #[arg(long, value_name = "NAME")]
        external_name: String,
    },
}

/// The name and ports of a Service.
#[derive(Debug, Args)]
pub(crate) struct ServiceArguments {
    /// Name of the Service
    pub(crate) name: String,
    /// Service port, with the target port if it differs: 80, 80:8080, 80:http
    #[arg(long, value_name = "PORT[:TARGET]", value_delimiter = ',')]
    pub(crate) tcp: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateIngress {
    /// Name of the Ingress
    pub(crate) name: String,
    /// Ingress class to use
    #[arg(long, value_name = "CLASS")]
    pub(crate) class: Option<String>,
    /// Rule as HOST/PATH=SERVICE:PORT[,tls[=SECRET]]; a path that ends in `*` is a prefix match
    #[arg(long, value_name = "RULE", required_unless_present = "default_backend")]
    pub(crate) rule: Vec<String>,
    /// Backend for requests that match no rule: SERVICE:PORT
    #[arg(long, value_name = "SERVICE:PORT")]
    pub(crate) default_backend: Option<String>,
    /// Annotation to set: KEY=VALUE
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) annotation: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateDisruptionBudget {
    /// Name of the PodDisruptionBudget
    pub(crate) name: String,
    /// Label selector for the pods
    #[arg(long, value_name = "SELECTOR")]
    pub(crate) selector: String,
    /// Minimum number or percentage of available pods: 2, 50%
    #[arg(
        long,
        value_name = "COUNT|PERCENT",
        required_unless_present = "max_unavailable",
        conflicts_with = "max_unavailable"
    )]
    pub(crate) min_available: Option<String>,
    /// Maximum number or percentage of unavailable pods: 1, 25%
    #[arg(long, value_name = "COUNT|PERCENT")]
    pub(crate) max_unavailable: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreatePriorityClass {
    /// Name of the PriorityClass
    pub(crate) name: String,
    /// Priority value; higher values mean higher priority
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    pub(crate) value: i32,
    /// Use this class for pods that specify no priority class
    #[arg(long)]
    pub(crate) global_default: bool,
    /// Description of when to use this class
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    /// Whether pods of this class can preempt pods with lower priority
    #[arg(long, value_name = "POLICY", value_parser = ["PreemptLowerPriority", "Never"], default_value = "PreemptLowerPriority")]
    pub(crate) preemption_policy: String,
}

#[derive(Debug, Args)]
pub(crate) struct CreateQuota {
    /// Name of the ResourceQuota
    pub(crate) name: String,
    /// Hard limit for each resource: cpu=1,memory=1G,pods=2
    #[arg(long, value_name = "RESOURCES")]
    pub(crate) hard: Option<String>,
    /// Count only pods in these scopes: BestEffort, NotBestEffort, Terminating, NotTerminating
    #[arg(long, value_name = "SCOPE", value_delimiter = ',')]
    pub(crate) scopes: Vec<String>,
}
