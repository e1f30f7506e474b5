//! The kinds of the groups for workloads: `apps`, `batch`, `autoscaling` and `policy`.

use super::{KindDescriptor, Subresource};

pub static DEPLOYMENT: KindDescriptor = KindDescriptor {
    group: "apps",
    kind: "Deployment",
    plural: "deployments",
    singular: "deployment",
    short_names: &["deploy"],
    categories: &["all"],
    subresources: &[Subresource::Status, Subresource::Scale],
    ..KindDescriptor::BASE
};

pub static REPLICA_SET: KindDescriptor = KindDescriptor {
    group: "apps",
    kind: "ReplicaSet",
    plural: "replicasets",
    singular: "replicaset",
    short_names: &["rs"],
    categories: &["all"],
    subresources: &[Subresource::Status, Subresource::Scale],
    ..KindDescriptor::BASE
};

pub static STATEFUL_SET: KindDescriptor = KindDescriptor {
    group: "apps",
    kind: "StatefulSet",
    plural: "statefulsets",
    singular: "statefulset",
    short_names: &["sts"],
    categories: &["all"],
    subresources: &[Subresource::Status, Subresource::Scale],
    ..KindDescriptor::BASE
};

pub static DAEMON_SET: KindDescriptor = KindDescriptor {
    group: "apps",
    kind: "DaemonSet",
    plural: "daemonsets",
    singular: "daemonset",
    short_names: &["ds"],
    categories: &["all"],
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static CONTROLLER_REVISION: KindDescriptor = KindDescriptor {
    group: "apps",
    kind: "ControllerRevision",
    plural: "controllerrevisions",
    singular: "controllerrevision",
    ..KindDescriptor::BASE
};

pub static JOB: KindDescriptor = KindDescriptor {
    group: "batch",
    kind: "Job",
    plural: "jobs",
    singular: "job",
    categories: &["all"],
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static CRON_JOB: KindDescriptor = KindDescriptor {
    group: "batch",
    kind: "CronJob",
    plural: "cronjobs",
    singular: "cronjob",
    short_names: &["cj"],
    categories: &["all"],
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static HORIZONTAL_POD_AUTOSCALER: KindDescriptor = KindDescriptor {
    group: "autoscaling",
    version: "v2",
    kind: "HorizontalPodAutoscaler",
    plural: "horizontalpodautoscalers",
    singular: "horizontalpodautoscaler",
    short_names: &["hpa"],
    categories: &["all"],
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static HORIZONTAL_POD_AUTOSCALER_V1: KindDescriptor = KindDescriptor {
    group: "autoscaling",
    version: "v1",
    kind: "HorizontalPodAutoscaler",
    plural: "horizontalpodautoscalers",
    singular: "horizontalpodautoscaler",
    short_names: &["hpa"],
    categories: &["all"],
    subresources: &[Subresource::Status],
    stored_as: Some(&HORIZONTAL_POD_AUTOSCALER),
    ..KindDescriptor::BASE
};

pub static POD_DISRUPTION_BUDGET: KindDescriptor = KindDescriptor {
    group: "policy",
    kind: "PodDisruptionBudget",
    plural: "poddisruptionbudgets",
    singular: "poddisruptionbudget",
    short_names: &["pdb"],
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};
