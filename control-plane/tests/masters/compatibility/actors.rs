//! Lists the component that acts on each kind, to ensure that no served kind is merely stored.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::operations::Operations;

/// Each component, with the resources that it acts on.
const ACTORS: [(&str, &str); 9] = [
    (
        "masters, while serving requests",
        "apiservices bindings componentstatuses customresourcedefinitions flowschemas limitranges \
         localsubjectaccessreviews mutatingadmissionpolicies mutatingadmissionpolicybindings mutatingwebhookconfigurations \
         prioritylevelconfigurations resourcequotas rolebindings roles clusterrolebindings clusterroles \
         selfsubjectaccessreviews selfsubjectreviews selfsubjectrulesreviews subjectaccessreviews tokenreviews \
         validatingadmissionpolicies validatingadmissionpolicybindings validatingwebhookconfigurations",
    ),
    (
        "controllers",
        "certificatesigningrequests controllerrevisions cronjobs daemonsets deployments endpoints horizontalpodautoscalers \
         ipaddresses jobs namespaces persistentvolumeclaims persistentvolumes poddisruptionbudgets replicasets \
         replicationcontrollers resourceclaimtemplates serviceaccounts servicecidrs statefulsets storageclasses",
    ),
    ("the scheduler", "csinodes csistoragecapacities deviceclasses priorityclasses resourceclaims resourceslices"),
    (
        "nodes",
        "clustertrustbundles configmaps csidrivers endpointslices networkpolicies nodes pods runtimeclasses secrets services",
    ),
    ("the [ingress controller](guides/ingress.md)", "ingressclasses ingresses"),
    ("[CSI drivers](guides/storage.md#csi-drivers) and their sidecars", "volumeattachments volumeattributesclasses"),
    ("nodes and [signers](guides/storage.md#projected-certificates)", "podcertificaterequests"),
    ("clients, for leader election", "leases"),
    ("any client that reads them, as in Kubernetes", "events podtemplates"),
];

/// Renders this section of the page. Fails the test if no component acts on a served resource.
pub(super) fn actors(served: &Operations) -> String {
    let served = served.iter().filter(|operation| !operation.version.is_empty());
    let served: BTreeSet<&str> = served.filter_map(|operation| operation.resource.split('/').next()).collect();
    let listed: BTreeSet<&str> = ACTORS.iter().flat_map(|(_, resources)| resources.split(' ')).collect();
    assert_eq!(
        served.symmetric_difference(&listed).collect::<Vec<_>>(),
        [""; 0].each_ref(),
        "these resources are either served or listed in ACTORS, but not both"
    );
    let mut text = "\n## Components that act on each kind\n\nUnsupported fields are [rejected or produce a \
         warning](differences/kubernetes.md#not-supported).\n\n| component | resources |\n| --- | --- |\n"
        .to_owned();
    for (actor, resources) in ACTORS {
        let resources: BTreeSet<&str> = resources.split(' ').collect();
        writeln!(text, "| {actor} | {} |", Vec::from_iter(resources).join(", "))
            .expect("writing to a String cannot fail");
    }
    text
}
