//! Arguments of `expose` and `autoscale`, which create a Service or an autoscaler for a workload.

use clap::Args;

use crate::args::{Files, MutationFlags, ObjectSelection, Overrides};

/// Arguments of `xebec expose`.
#[derive(Debug, Args)]
pub(crate) struct ExposeArguments {
    /// Workload, pod or Service to expose: `deployment NAME`, `deployment/NAME`
    #[arg(value_name = "KIND[/NAME]")]
    pub(crate) what: Vec<String>,
    #[command(flatten)]
    pub(crate) files: Files,
    /// Name of the Service [default: the name of the exposed object]
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Ports of the Service: 80,443 [default: the ports of the exposed object]
    #[arg(long, value_delimiter = ',')]
    pub(crate) port: Vec<u16>,
    /// Target port on the pods, by number or name [default: the Service port]
    #[arg(long, value_name = "PORT")]
    pub(crate) target_port: Option<String>,
    /// TCP, UDP or SCTP [default: the protocol of the exposed object, or TCP]
    #[arg(long)]
    pub(crate) protocol: Option<String>,
    /// ClusterIP, NodePort, LoadBalancer or ExternalName [default: ClusterIP]
    #[arg(long = "type", value_name = "TYPE")]
    pub(crate) kind: Option<String>,
    /// Label selector of the Service: `app=web,tier=front` [default: the selector of the exposed object]
    #[arg(long, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// Labels of the Service: `app=web` [default: the labels of the exposed object]
    #[arg(short, long, value_name = "LABELS")]
    pub(crate) labels: Option<String>,
    /// Cluster IP to assign to the Service; None creates a headless Service
    #[arg(long, value_name = "IP")]
    pub(crate) cluster_ip: Option<String>,
    /// External IP, routed to a node, on which the Service accepts traffic
    #[arg(long, value_name = "IP")]
    pub(crate) external_ip: Option<String>,
    /// IP address to request for the load balancer
    #[arg(long, value_name = "IP")]
    pub(crate) load_balancer_ip: Option<String>,
    /// Session affinity: None, or ClientIP to route each client to the same pod
    #[arg(long, value_name = "AFFINITY")]
    pub(crate) session_affinity: Option<String>,
    #[command(flatten)]
    pub(crate) overrides: Overrides,
    /// Save the configuration in the Service's last-applied annotation, for `kubectl apply`
    #[arg(long)]
    pub(crate) save_config: bool,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}

/// Arguments of `xebec autoscale`.
#[derive(Debug, Args)]
pub(crate) struct AutoscaleArguments {
    #[command(flatten)]
    pub(crate) choice: ObjectSelection,
    /// Maximum number of replicas
    #[arg(long, value_name = "COUNT")]
    pub(crate) max: i32,
    /// Minimum number of replicas [default: 1]
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    pub(crate) min: Option<i32>,
    /// Target CPU usage per pod: a percentage of the request (70%) or a quantity (500m)
    #[arg(long, value_name = "TARGET")]
    pub(crate) cpu: Option<String>,
    /// Target memory usage per pod: a percentage of the request (70%) or a quantity (200Mi)
    #[arg(long, value_name = "TARGET")]
    pub(crate) memory: Option<String>,
    /// Older form of --cpu=PERCENT%
    #[arg(long, value_name = "PERCENT", allow_negative_numbers = true, conflicts_with = "cpu")]
    pub(crate) cpu_percent: Option<i32>,
    /// Name of the autoscaler [default: the name of the scaled object]
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Save the configuration in the autoscaler's last-applied annotation, for `kubectl apply`
    #[arg(long)]
    pub(crate) save_config: bool,
    #[command(flatten)]
    pub(crate) outcome: MutationFlags,
}
