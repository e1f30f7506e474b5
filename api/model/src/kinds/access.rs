//! The kinds of the groups that control access: authentication, authorization, certificates, admission and flow
//! control.

use super::{KindDescriptor, Scope, Subresource, Verb};

pub static ROLE: KindDescriptor = KindDescriptor {
    group: "rbac.authorization.k8s.io",
    kind: "Role",
    plural: "roles",
    singular: "role",
    ..KindDescriptor::BASE
};

pub static ROLE_BINDING: KindDescriptor = KindDescriptor {
    group: "rbac.authorization.k8s.io",
    kind: "RoleBinding",
    plural: "rolebindings",
    singular: "rolebinding",
    ..KindDescriptor::BASE
};

pub static CLUSTER_ROLE: KindDescriptor = KindDescriptor {
    group: "rbac.authorization.k8s.io",
    kind: "ClusterRole",
    plural: "clusterroles",
    singular: "clusterrole",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static CLUSTER_ROLE_BINDING: KindDescriptor = KindDescriptor {
    group: "rbac.authorization.k8s.io",
    kind: "ClusterRoleBinding",
    plural: "clusterrolebindings",
    singular: "clusterrolebinding",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static CERTIFICATE_SIGNING_REQUEST: KindDescriptor = KindDescriptor {
    group: "certificates.k8s.io",
    kind: "CertificateSigningRequest",
    plural: "certificatesigningrequests",
    singular: "certificatesigningrequest",
    short_names: &["csr"],
    scope: Scope::Cluster,
    subresources: &[Subresource::Status, Subresource::Approval],
    ..KindDescriptor::BASE
};

pub static CLUSTER_TRUST_BUNDLE: KindDescriptor = KindDescriptor {
    group: "certificates.k8s.io",
    version: "v1beta1",
    kind: "ClusterTrustBundle",
    plural: "clustertrustbundles",
    singular: "clustertrustbundle",
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static POD_CERTIFICATE_REQUEST: KindDescriptor = KindDescriptor {
    group: "certificates.k8s.io",
    version: "v1beta1",
    kind: "PodCertificateRequest",
    plural: "podcertificaterequests",
    singular: "podcertificaterequest",
    scope: Scope::Namespaced,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static CLUSTER_TRUST_BUNDLE_V1ALPHA1: KindDescriptor = KindDescriptor {
    group: "certificates.k8s.io",
    version: "v1alpha1",
    kind: "ClusterTrustBundle",
    plural: "clustertrustbundles",
    singular: "clustertrustbundle",
    scope: Scope::Cluster,
    stored_as: Some(&CLUSTER_TRUST_BUNDLE),
    ..KindDescriptor::BASE
};

pub static FLOW_SCHEMA: KindDescriptor = KindDescriptor {
    group: "flowcontrol.apiserver.k8s.io",
    kind: "FlowSchema",
    plural: "flowschemas",
    singular: "flowschema",
    scope: Scope::Cluster,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static PRIORITY_LEVEL_CONFIGURATION: KindDescriptor = KindDescriptor {
    group: "flowcontrol.apiserver.k8s.io",
    kind: "PriorityLevelConfiguration",
    plural: "prioritylevelconfigurations",
    singular: "prioritylevelconfiguration",
    scope: Scope::Cluster,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static MUTATING_WEBHOOK_CONFIGURATION: KindDescriptor = KindDescriptor {
    group: "admissionregistration.k8s.io",
    kind: "MutatingWebhookConfiguration",
    plural: "mutatingwebhookconfigurations",
    singular: "mutatingwebhookconfiguration",
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static VALIDATING_WEBHOOK_CONFIGURATION: KindDescriptor = KindDescriptor {
    group: "admissionregistration.k8s.io",
    kind: "ValidatingWebhookConfiguration",
    plural: "validatingwebhookconfigurations",
    singular: "validatingwebhookconfiguration",
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static VALIDATING_ADMISSION_POLICY: KindDescriptor = KindDescriptor {
    group: "admissionregistration.k8s.io",
    kind: "ValidatingAdmissionPolicy",
    plural: "validatingadmissionpolicies",
    singular: "validatingadmissionpolicy",
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    subresources: &[Subresource::Status],
    ..KindDescriptor::BASE
};

pub static VALIDATING_ADMISSION_POLICY_BINDING: KindDescriptor = KindDescriptor {
    group: "admissionregistration.k8s.io",
    kind: "ValidatingAdmissionPolicyBinding",
    plural: "validatingadmissionpolicybindings",
    singular: "validatingadmissionpolicybinding",
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static MUTATING_ADMISSION_POLICY: KindDescriptor = KindDescriptor {
    group: "admissionregistration.k8s.io",
    version: "v1beta1",
    kind: "MutatingAdmissionPolicy",
    plural: "mutatingadmissionpolicies",
    singular: "mutatingadmissionpolicy",
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static MUTATING_ADMISSION_POLICY_BINDING: KindDescriptor = KindDescriptor {
    group: "admissionregistration.k8s.io",
    version: "v1beta1",
    kind: "MutatingAdmissionPolicyBinding",
    plural: "mutatingadmissionpolicybindings",
    singular: "mutatingadmissionpolicybinding",
    categories: &["api-extensions"],
    scope: Scope::Cluster,
    ..KindDescriptor::BASE
};

pub static SELF_SUBJECT_ACCESS_REVIEW: KindDescriptor = KindDescriptor {
    group: "authorization.k8s.io",
    kind: "SelfSubjectAccessReview",
    plural: "selfsubjectaccessreviews",
    singular: "selfsubjectaccessreview",
    scope: Scope::Cluster,
    verbs: &[Verb::Create],
    ..KindDescriptor::BASE
};

pub static SUBJECT_ACCESS_REVIEW: KindDescriptor = KindDescriptor {
    group: "authorization.k8s.io",
    kind: "SubjectAccessReview",
    plural: "subjectaccessreviews",
    singular: "subjectaccessreview",
    scope: Scope::Cluster,
    verbs: &[Verb::Create],
    ..KindDescriptor::BASE
};

pub static LOCAL_SUBJECT_ACCESS_REVIEW: KindDescriptor = KindDescriptor {
    group: "authorization.k8s.io",
    kind: "LocalSubjectAccessReview",
    plural: "localsubjectaccessreviews",
    singular: "localsubjectaccessreview",
    scope: Scope::Namespaced,
    verbs: &[Verb::Create],
    ..KindDescriptor::BASE
};

pub static SELF_SUBJECT_RULES_REVIEW: KindDescriptor = KindDescriptor {
    group: "authorization.k8s.io",
    kind: "SelfSubjectRulesReview",
    plural: "selfsubjectrulesreviews",
    singular: "selfsubjectrulesreview",
    scope: Scope::Cluster,
    verbs: &[Verb::Create],
    ..KindDescriptor::BASE
};

pub static SELF_SUBJECT_REVIEW: KindDescriptor = KindDescriptor {
    group: "authentication.k8s.io",
    kind: "SelfSubjectReview",
    plural: "selfsubjectreviews",
    singular: "selfsubjectreview",
    scope: Scope::Cluster,
    verbs: &[Verb::Create],
    ..KindDescriptor::BASE
};

pub static TOKEN_REVIEW: KindDescriptor = KindDescriptor {
    group: "authentication.k8s.io",
    kind: "TokenReview",
    plural: "tokenreviews",
    singular: "tokenreview",
    scope: Scope::Cluster,
    verbs: &[Verb::Create],
    ..KindDescriptor::BASE
};
