//! Deprecated aliases that keep renamed and moved exports working.

#[deprecated(note = "use `xebec_model::certificates::acme`")]
pub mod acme {
    pub use xebec_model::certificates::acme::*;
    pub use xebec_model::certificates::acme::{
        CHALLENGE_PATH as PATH, CHALLENGES_CONFIG_MAP as ANSWERS, SETTINGS_CONFIG_MAP as SETTINGS,
    };
}
#[deprecated(note = "use `xebec_model::networking::addresses`")]
pub use xebec_model::networking::addresses;
#[deprecated(note = "use `xebec_kinds::warnings`")]
pub mod advice {
    pub use xebec_kinds::warnings::*;

    pub use crate::assembled::warnings_for_object as of;
}
#[deprecated(note = "use `xebec_model::pod_resources`")]
pub mod amounts {
    pub use xebec_model::pod_resources::*;
    #[deprecated(note = "use `xebec_model::pod_resources::pod`")]
    pub mod pod {
        pub use xebec_model::pod_resources::pod::*;
        pub use xebec_model::pod_resources::pod::{
            RequirementKind as Sort, effective as with, from_spec as asked, occupied as taken,
        };
    }
}
#[deprecated(note = "use `xebec_kinds::apply`")]
pub mod apply {
    pub use xebec_kinds::apply::*;
    pub use xebec_kinds::apply::{
        MAX_MANAGER_NAME_LEN as MAX_MANAGER, manager_name_error as manager_fault, typed_patch_error as untyped,
    };
}
#[deprecated(note = "use `xebec_model::cel`")]
pub mod cel {
    #[deprecated(note = "use `xebec_kinds::admission`")]
    pub use xebec_kinds::admission;
    pub use xebec_kinds::admission::{Authorizer, Check, Decision, Resource, Subject, authorizer, request_resource};
    pub use xebec_model::cel::*;
    pub use xebec_model::cel::{
        MATCH_CONDITIONS_COST_LIMIT as PER_MATCH, PER_EXPRESSION_COST_LIMIT as PER_EXPRESSION,
        PER_OBJECT_COST_LIMIT as PER_OBJECT,
    };
    #[deprecated(note = "use `xebec_kinds::admission::policy`")]
    pub mod policy {
        pub use xebec_kinds::admission::policy::*;
        pub use xebec_kinds::admission::policy::{
            Activation as Scene, AuditAnnotation as Note, MatchConditions as Conditions, ValidationFailure as Finding,
        };
        pub use xebec_kinds::catalogue::type_warnings;
        pub use xebec_model::catalogue::TypeWarning as Warning;
    }
}
#[deprecated(note = "use `xebec_model::cluster_policy`")]
pub mod cluster_policy {
    pub use xebec_model::cluster_policy::*;
    pub use xebec_model::cluster_policy::{ClusterPolicyRule as Rule, PodSelection as Pods};
}
#[deprecated(note = "use `xebec_corefile`")]
pub use xebec_corefile as corefile;
#[deprecated(note = "use `xebec_model::meta::conditions`")]
pub use xebec_model::meta::conditions;
#[deprecated(note = "use `xebec_model::workloads::cron`")]
pub mod cron {
    pub use xebec_model::workloads::cron::CronSpec as Minutes;
    pub use xebec_model::workloads::cron::*;
}
#[deprecated(note = "use `xebec_kinds::custom`")]
pub mod custom {
    pub use xebec_kinds::catalogue::{InternLimitError as Full, MAX_BYTES, Rows, rows};
    pub use xebec_kinds::custom::CustomResourceInfo as Custom;
    pub use xebec_kinds::custom::*;
    pub use xebec_model::kinds::CLEANUP_FINALIZER as CLEANUP;
}
#[deprecated(note = "use `xebec_model::encoding::decode`")]
pub use xebec_model::encoding::decode;
#[deprecated(note = "use `xebec_kinds::defaults`")]
pub mod defaults {
    pub use xebec_kinds::defaults::FieldDefault as Fill;
    pub use xebec_kinds::defaults::*;
    #[deprecated(note = "use `xebec_kinds::defaults::autoscaler`")]
    pub mod autoscaler {
        pub use xebec_kinds::defaults::autoscaler::apply_defaults as fill_in;
        pub use xebec_kinds::defaults::autoscaler::*;
    }
    #[deprecated(note = "use `xebec_kinds::defaults::definition`")]
    pub mod definition {
        pub use xebec_kinds::defaults::definition::initial_status as first_status;
        pub use xebec_kinds::defaults::definition::*;
    }
}
#[deprecated(note = "use `xebec_model::devices::device_claim`")]
pub mod device_claim {
    pub use xebec_model::devices::device_claim::DeviceClaimInfo as DeviceClaimFacts;
    pub use xebec_model::devices::device_claim::*;
}
#[deprecated(note = "use `xebec_model::devices`")]
pub mod devices {
    pub use xebec_model::devices::*;
    pub use xebec_model::devices::{MAX_CONSUMERS as MOST_CONSUMERS, MAX_DEVICES as MOST_DEVICES};
}
#[deprecated(note = "use `xebec_model::networking::endpoint_slice`")]
pub mod endpoint_slice {
    pub use xebec_model::networking::endpoint_slice::*;
    pub use xebec_model::networking::endpoint_slice::{EndpointInfo as EndpointFacts, SliceInfo as SliceFacts};
}
#[deprecated(note = "use `xebec_model::field`")]
pub use xebec_model::field;
#[deprecated(note = "use `xebec_model::networking::family`")]
pub use xebec_model::networking::family;
#[deprecated(note = "use `xebec_model::fit`")]
pub mod fit {
    pub use xebec_model::fit::*;
    pub use xebec_model::fit::{
        DeviceAvailability as Found, DeviceRequirement as DeviceNeed, PER_POD_LABELS as OWN_LABELS,
        PodRequirements as Demand, Provisioning as Making, VolumeRequirement as VolumeNeed,
    };
}
#[deprecated(note = "use `xebec_model::encoding::fnv`")]
pub use xebec_model::encoding::fnv;
#[deprecated(note = "use `xebec_gateway`")]
pub mod gateway {
    pub use xebec_gateway::Rejection as Refusal;
    pub use xebec_gateway::*;
    #[deprecated(note = "use `xebec_gateway::attach`")]
    pub mod attach {
        pub use xebec_gateway::attach::RouteCandidate as Applicant;
        pub use xebec_gateway::attach::*;
        pub use xebec_gateway::listener::AllowedNamespaces as Origins;
    }
    #[deprecated(note = "use `xebec_gateway::host`")]
    pub mod host {
        pub use xebec_gateway::host::*;
        pub use xebec_gateway::host::{Specificity as Closeness, specificity as closeness};
    }
    #[deprecated(note = "use `xebec_gateway::listener`")]
    pub mod listener {
        pub use xebec_gateway::listener::*;
        pub use xebec_gateway::listener::{
            ListenerValidation as Verdict, rejection as refusal, validate_listeners as judge,
        };
    }
    #[deprecated(note = "use `xebec_gateway::ports`")]
    pub mod ports {
        pub use xebec_gateway::ports::*;
        pub use xebec_gateway::ports::{Exposure as Reach, GATEWAY_ANNOTATION as NOTE, exposures as reaches};
    }
    #[deprecated(note = "use `xebec_gateway::reference`")]
    pub mod reference {
        pub use xebec_gateway::reference::GrantPredicate as Test;
        pub use xebec_gateway::reference::*;
    }
    #[deprecated(note = "use `xebec_gateway::rule`")]
    pub mod rule {
        pub use xebec_gateway::rule::regex_error_summary as complaint;
        pub use xebec_gateway::rule::*;
    }
    #[deprecated(note = "use `xebec_gateway::spec`")]
    pub mod spec {
        pub use xebec_gateway::spec::*;
        pub use xebec_gateway::spec::{GatewayClassSpec as ClassSpec, RouteFilter as Filter, RouteRule as Rule};
    }
}
#[deprecated(note = "use `xebec_gateway::hosts`")]
pub mod hosts {
    pub use xebec_gateway::hosts::*;
    pub use xebec_gateway::hosts::{OWNERS_CONFIG_MAP as RECORD, OwnerRecord as Record};
}
#[deprecated(note = "use `xebec_model::workloads::indexes`")]
pub use xebec_model::workloads::indexes;
#[deprecated(note = "use `xebec_model::networking::ingress_class`")]
pub mod ingress_class {
    pub use xebec_model::networking::ingress_class::IngressClassInfo as Class;
    pub use xebec_model::networking::ingress_class::*;
}
#[deprecated(note = "use `xebec_kinds::kinds`")]
pub mod kinds {
    pub use xebec_kinds::catalogue::Catalogue;
    pub use xebec_kinds::kind::{Kind, NoopStrategy as Plain, StoredAs as KeptAs, Strategy};
    pub use xebec_kinds::kinds::*;
    pub use xebec_model::kinds::{CORE_GROUP, Scope, Subresource, Verb};
}
#[deprecated(note = "use `xebec_model::encoding::manifest`")]
pub use xebec_model::encoding::manifest;
#[deprecated(note = "use `xebec_model::meta`")]
pub use xebec_model::meta;
#[deprecated(note = "use `xebec_model::names`")]
pub mod names {
    pub use xebec_model::names::non_special_ip as address_for_all;
    pub use xebec_model::names::*;
}
#[deprecated(note = "use `xebec_model::settings::network_settings`")]
pub use xebec_model::settings::network_settings;
#[deprecated(note = "use `xebec_model::node`")]
pub mod node {
    pub use xebec_model::fit::{NOT_READY, UNREACHABLE};
    pub use xebec_model::node::NodeInfo as NodeFacts;
    pub use xebec_model::node::*;
}
#[deprecated(note = "use `xebec_model::object`")]
pub use xebec_model::object;
#[deprecated(note = "use `xebec_kinds::openapi`")]
pub mod openapi {
    pub use xebec_kinds::openapi::group_version_path as place;
    pub use xebec_kinds::openapi::*;
    #[deprecated(note = "use `xebec_kinds::openapi::v2`")]
    pub mod v2 {
        pub use xebec_kinds::openapi::v2::Encoding as Form;
        pub use xebec_kinds::openapi::v2::*;
    }
}
#[deprecated(note = "use `xebec_kinds::patch`")]
pub mod patch {
    pub use xebec_kinds::patch::*;
    #[deprecated(note = "use `xebec_kinds::patch::schema`")]
    pub mod schema {
        pub use xebec_kinds::patch::schema::FieldMerge as Merge;
        pub use xebec_kinds::patch::schema::*;
    }
}
#[deprecated(note = "use `xebec_model::certificates::pem`")]
pub use xebec_model::certificates::pem;
#[deprecated(note = "use `xebec_model::pod`")]
pub mod pod {
    pub use xebec_model::pod::PodInfo as PodFacts;
    pub use xebec_model::pod::*;
    pub use xebec_model::pod_resources::{containers, containers_in};
    #[deprecated(note = "use `xebec_model::pod::claims`")]
    pub mod claims {
        pub use xebec_model::pod::claims::from_pod as of;
        pub use xebec_model::pod::claims::*;
    }
    #[deprecated(note = "use `xebec_model::pod::mirror`")]
    pub mod mirror {
        pub use xebec_model::pod::mirror::is_mirror_metadata as is_of_mirror;
        pub use xebec_model::pod::mirror::*;
    }
}
#[deprecated(note = "use `xebec_model::certificates::pod_certificate`")]
pub mod pod_certificate {
    pub use xebec_model::certificates::pod_certificate::*;
    pub use xebec_model::certificates::pod_certificate::{
        DEFAULT_EXPIRATION_SECONDS as USUAL_SECONDS, ED25519_PUBLIC_KEY_PREFIX as ED25519_PUBLIC,
        verify_proof as proves,
    };
}
#[deprecated(note = "use `xebec_kinds::protobuf`")]
pub use xebec_kinds::protobuf;
#[deprecated(note = "use `xebec_model::pod::qos`")]
pub use xebec_model::pod::qos;
#[deprecated(note = "use `xebec_model::quantity`")]
pub use xebec_model::quantity;
#[deprecated(note = "use `xebec_model::quota`")]
pub mod quota {
    pub use xebec_model::quota::QuotaError as QuotaRefusal;
    pub use xebec_model::quota::*;

    pub use crate::assembled::count_quota as count;
    #[deprecated(note = "use `xebec_model::quota::charge`")]
    pub mod charge {
        use serde_json::Value;
        use xebec_model::KindDescriptor;
        pub use xebec_model::quota::charge::QuotaError as QuotaRefusal;
        pub use xebec_model::quota::charge::*;

        /// Computes the status of a quota. Accepts both `Kind`s and `KindDescriptor`s.
        pub fn count<'a>(
            quota: &Value,
            objects: impl Iterator<Item = (&'a (impl AsRef<KindDescriptor> + 'a), Value)>,
        ) -> Value {
            xebec_model::quota::count(quota, objects.map(|(kind, object)| (kind.as_ref(), object)))
        }
    }
    #[deprecated(note = "use `xebec_model::quota::usage`")]
    pub mod usage {
        pub use xebec_model::quota::usage::is_terminated as is_over;
        pub use xebec_model::quota::usage::*;
    }
}
#[deprecated(note = "use `xebec_kinds::scale`")]
pub use xebec_kinds::scale;
#[deprecated(note = "use `xebec_model::networking::reserved_ports`")]
pub use xebec_model::networking::reserved_ports;
#[deprecated(note = "use `xebec_scheduler::profiles`")]
pub mod scheduler_profiles {
    pub use xebec_scheduler::profiles::*;
    pub use xebec_scheduler::profiles::{for_pod as of_pod, is_config_map as are_in};

    pub use crate::assembled::{profile_warnings as complaints, read_profiles as read};
}
#[deprecated(note = "use `xebec_kinds::schema`")]
pub mod schema {
    pub use xebec_kinds::schema::unknown_field_messages as complaints;
    pub use xebec_kinds::schema::*;
}
#[deprecated(note = "use `xebec_model::settings::security_settings`")]
pub use xebec_model::settings::security_settings;
#[deprecated(note = "use `xebec_model::selectors`")]
pub mod selectors {
    pub use xebec_kinds::FieldSelector;
    pub use xebec_model::selectors::*;
}
#[deprecated(note = "use `xebec_model::networking::service`")]
pub mod service {
    pub use xebec_model::networking::service::*;
    pub use xebec_model::networking::service::{ServiceInfo as ServiceFacts, is_ignored_by_proxy as is_left_to_others};
}
#[deprecated(note = "use `xebec_model::networking::service_cidr`")]
pub mod service_cidr {
    pub use xebec_model::networking::service_cidr::*;
    pub use xebec_model::networking::service_cidr::{DEFAULT_SERVICE_CIDR as OWN, is_managed_by_allocator as is_shown};
}
#[deprecated(note = "use `xebec_model::status`")]
pub use xebec_model::status;
#[deprecated(note = "use `xebec_model::storage`")]
pub mod storage {
    pub use xebec_model::provisioning::{
        CapacityInfo as CapacityFacts, StorageClassInfo as ClassFacts, default_of, local_path_error as refusal,
        volume_limits,
    };
    pub use xebec_model::storage::*;
    pub use xebec_model::storage::{
        AttachmentInfo as AttachmentFacts, ClaimInfo as ClaimFacts, CsiVolumeInfo as CsiFacts,
        VolumeInfo as VolumeFacts,
    };
    #[deprecated(note = "use `xebec_model::storage::builtin_drivers`")]
    pub mod own_drivers {
        pub use xebec_model::storage::builtin_drivers::inline_csi_source as asked;
        pub use xebec_model::storage::builtin_drivers::*;
    }
}
#[deprecated(note = "use `xebec_model::meta::string_map`")]
pub use xebec_model::meta::string_map;
#[deprecated(note = "use `xebec_kinds::table`")]
pub mod table {
    #[deprecated(note = "use `xebec_kinds::columns::age`")]
    pub use xebec_kinds::columns::age;
    #[deprecated(note = "use `xebec_kinds::columns::cells`")]
    pub use xebec_kinds::columns::cells;
    #[deprecated(note = "use `xebec_kinds::columns::pod`")]
    pub use xebec_kinds::columns::pod;
    #[deprecated(note = "use `xebec_kinds::columns::storage`")]
    pub use xebec_kinds::columns::storage;
    pub use xebec_kinds::columns::{Cell, Column};
    pub use xebec_kinds::table::*;
}
#[deprecated(note = "use `xebec_model::encoding::text`")]
pub use xebec_model::encoding::text;
#[deprecated(note = "use `xebec_model::certificates::trust_bundle`")]
pub mod trust_bundle {
    pub use xebec_model::certificates::trust_bundle::*;
    pub use xebec_model::certificates::trust_bundle::{selection as wanted, selects as means};
}
#[deprecated(note = "use `xebec_kinds::validation`")]
pub mod validation {
    pub use xebec_kinds::checks::{
        Unique, at_least, containers_at, local_path, named, no_backsteps, not_negative, one_of, port, required,
        required_name, typed, user_id,
    };
    #[deprecated(note = "use `xebec_kinds::validation::admission::admission_policy`")]
    pub use xebec_kinds::validation::admission::admission_policy;
    pub use xebec_kinds::validation::*;
    #[deprecated(note = "use `xebec_kinds::validation::autoscaler`")]
    pub mod autoscaler {
        pub use xebec_kinds::validation::autoscaler::METRIC_TYPES as KNOWN;
        pub use xebec_kinds::validation::autoscaler::*;
    }
    #[deprecated(note = "use `xebec_kinds::validation::pod::container`")]
    pub mod container {
        pub use xebec_kinds::validation::pod::container::ContainerRole as Role;
        pub use xebec_kinds::validation::pod::container::*;
    }
    #[deprecated(note = "use `xebec_kinds::kind::metadata`")]
    pub use xebec_kinds::kind::metadata;
    #[deprecated(note = "use `xebec_kinds::validation::admission::match_conditions`")]
    pub use xebec_kinds::validation::admission::match_conditions;
    #[deprecated(note = "use `xebec_kinds::validation::networking::endpoint_slice`")]
    pub use xebec_kinds::validation::networking::endpoint_slice;
    #[deprecated(note = "use `xebec_kinds::validation::networking::ingress`")]
    pub use xebec_kinds::validation::networking::ingress;
    #[deprecated(note = "use `xebec_kinds::validation::pod::env`")]
    pub use xebec_kinds::validation::pod::env;
    #[deprecated(note = "use `xebec_kinds::validation::pod::handler`")]
    pub use xebec_kinds::validation::pod::handler;
    #[deprecated(note = "use `xebec_kinds::validation::pod::host_users`")]
    pub use xebec_kinds::validation::pod::host_users;
    #[deprecated(note = "use `xebec_kinds::validation::networking::network`")]
    pub mod network {
        pub use xebec_kinds::validation::networking::network::*;
        pub use xebec_kinds::validation::networking::network::{
            service_cidr as one_range_a_family, service_cidr_update as ranges_stay,
        };
    }
    #[deprecated(note = "use `xebec_kinds::validation::pod::claims`")]
    pub use xebec_kinds::validation::pod::claims as pod_claims;
    #[deprecated(note = "use `xebec_kinds::validation::pod::ports`")]
    pub use xebec_kinds::validation::pod::ports;
    #[deprecated(note = "use `xebec_kinds::validation::pod::rules`")]
    pub use xebec_kinds::validation::pod::rules as pod_rules;
    #[deprecated(note = "use `xebec_kinds::validation::pod::spec`")]
    pub use xebec_kinds::validation::pod::spec as pod_spec;
    #[deprecated(note = "use `xebec_kinds::validation::pod::subresources`")]
    pub use xebec_kinds::validation::pod::subresources as pod_parts;
    #[deprecated(note = "use `xebec_kinds::validation::pod::update`")]
    pub use xebec_kinds::validation::pod::update as pod_update;
    #[deprecated(note = "use `xebec_kinds::validation::rbac`")]
    pub mod rbac {
        pub use xebec_kinds::defaults::rbac::GROUP;
        pub use xebec_kinds::validation::rbac::*;
    }
    #[deprecated(note = "use `xebec_kinds::validation::pod::resources`")]
    pub use xebec_kinds::validation::pod::resources;
    #[deprecated(note = "use `xebec_kinds::checks::rule`")]
    pub mod rule {
        pub use xebec_kinds::checks::rule::*;
        pub use xebec_kinds::checks::rule::{FieldRule as Rule, check_update as check_change};
    }
    #[deprecated(note = "use `xebec_kinds::validation::pod::scheduling`")]
    pub mod scheduling {
        pub use xebec_kinds::validation::pod::scheduling::topology_spread as spread;
        pub use xebec_kinds::validation::pod::scheduling::*;
    }
    #[deprecated(note = "use `xebec_kinds::validation::networking::service`")]
    pub use xebec_kinds::validation::networking::service;
    #[deprecated(note = "use `xebec_kinds::validation::pod::security`")]
    pub use xebec_kinds::validation::pod::security;
    #[deprecated(note = "use `xebec_kinds::validation::storage`")]
    pub mod storage {
        pub use xebec_kinds::validation::storage::*;
        pub use xebec_kinds::validation::storage::{
            CLAIM_RULES as CLAIM, csi_node as drivers_of_node, csi_node_update as drivers_stay, storage_class as class,
            volume_attributes_class as attributes,
        };
    }
    #[deprecated(note = "use `xebec_kinds::validation::pod::unsupported`")]
    pub use xebec_kinds::validation::pod::unsupported as unserved;
    #[deprecated(note = "use `xebec_kinds::validation::pod::volume`")]
    pub use xebec_kinds::validation::pod::volume;
    #[deprecated(note = "use `xebec_kinds::validation::admission::webhook`")]
    pub mod webhook {
        pub use xebec_kinds::validation::admission::webhook::wildcards as stars;
        pub use xebec_kinds::validation::admission::webhook::*;
    }
    #[deprecated(note = "use `xebec_kinds::validation::admission::webhook_client`")]
    pub mod webhook_client {
        pub use xebec_kinds::validation::admission::webhook_client::*;
        pub use xebec_kinds::validation::admission::webhook_client::{
            REVIEW_VERSIONS as REVIEWS, negotiate_version as spoken,
        };
    }
}
#[deprecated(note = "use `xebec_model::encoding::yaml`")]
pub use xebec_model::encoding::yaml;
#[deprecated(note = "use `xebec_model::value`")]
pub use xebec_model::value;

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    use serde_json::json;

    use super::kinds::SECRET;
    use super::quota::charge::count;

    #[test]
    fn quota_counts_kinds_and_descriptors() {
        let quota = json!({"spec": {"hard": {"secrets": "5"}}});
        let status = json!({"hard": {"secrets": "5"}, "used": {"secrets": "1"}});
        assert_eq!(count(&quota, [(&SECRET, json!({}))].into_iter()), status);
        assert_eq!(count(&quota, [(SECRET.descriptor, json!({}))].into_iter()), status);
    }
}
