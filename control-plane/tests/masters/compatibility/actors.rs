//! Who acts on each kind, so that none is served that is only kept.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::operations::Operations;

/// Who, and on the objects of which resources.
const ACTORS: [(&str, &str); 9] = [
    (
        "masters, as they answer requests",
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
    ("the [proxy for Ingresses](ingress.md)", "ingressclasses ingresses"),
    ("[storage drivers](storage.md#storage-drivers) and their sidecars", "volumeattachments volumeattributesclasses"),
    ("nodes and [signers](storage.md#certificates-of-pods)", "podcertificaterequests"),
    ("clients, to elect their leaders", "leases"),
    ("whoever reads them, as in Kubernetes", "events podtemplates"),
];

/// The section of the page. A resource that is served and has nobody fails the test.
pub(super) fn actors(served: &Operations) -> String {
    let served = served.iter().filter(|operation| !operation.version.is_empty());
    let served: BTreeSet<&str> = served.filter_map(|operation| operation.resource.split('/').next()).collect();
    let named: BTreeSet<&str> = ACTORS.iter().flat_map(|(_, resources)| resources.split(' ')).collect();
    assert_eq!(served.symmetric_difference(&named).collect::<Vec<_>>(), [""; 0].each_ref(), "who acts on these?");
    let mut text =
        "\n## Who acts on each kind\n\nFields that nothing acts on are [refused or warned of](features.md).\n\n\
                    | who | on |\n| --- | --- |\n"
            .to_owned();
    for (actor, resources) in ACTORS {
        let resources: BTreeSet<&str> = resources.split(' ').collect();
        writeln!(text, "| {actor} | {} |", Vec::from_iter(resources).join(", ")).expect("a string takes all");
    }
    text
}
