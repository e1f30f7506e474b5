//! Deprecated aliases that keep renamed and moved exports working.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ipnetwork::IpNetwork;
use k8s_openapi::api::core::v1::{ClusterTrustBundleProjection, Container, Pod, PodCertificateProjection, PodSpec};
use xebec_model::networking::family::Family;

use crate::container::logline::Stream;
use crate::container::probe::ProbeKind;
use crate::desired::Desired;
use crate::desired::certificates::{Certificates, Credential};
use crate::desired::references::ReferenceKind;
use crate::desired::tokens::{TokenKey, Tokens};
use crate::desired::trust_bundles::TrustBundles;
use crate::images::gc::ImageUsage;
use crate::images::registry::config::{ConfigError, ConfigTable};
use crate::images::registry::keyring::Keyring;
use crate::images::registry::origin::{ReferralError, ServerOrigin};
use crate::images::registry::providers::{CredentialProvider, ProviderResponse, ProviderResponseError};
use crate::images::{ImageAccess, ImagePresence, PriorAccess, PullAction, PullPolicy, PullRecord};
use crate::network::addresses::{Addresses, RangesV6};
use crate::network::cni::PluginNetwork;
use crate::network::dns::{Names, Question, Zone};
use crate::network::encryption::{EncryptionStatus, HandshakeTracker, PrivateKey, SavedKeys};
use crate::network::nft::{
    Element, HostPort, HostPorts, NodeNetwork, ServiceTable, Services, StaleUdpTarget, Transaction,
};
use crate::network::policy::{Policies, PolicyRules};
use crate::node::kernel::KernelVersion;
use crate::node::shutdown::ShutdownPeriods;
use crate::node::static_pods::{FileStamp, ManifestFiles};
use crate::pod::observed::ContainerRecord;
use crate::pod::observed::Failure;
use crate::pod::resize::Allocation;
use crate::pod_spec::restart::BackOff;
use crate::rate_limit::RateLimiter;
use crate::resources::QosClass;
use crate::resources::allocation::{NodeAllocations, ResizeRejection};
use crate::resources::cpus::{CpuPool, CpuSet, CpuShortage};
use crate::resources::device_claims::held_claims::HeldClaims;
use crate::resources::device_claims::presence::DriverPresence;
use crate::resources::devices::{
    Candidates, DeviceAllocations, DeviceCounts, DeviceGrant, DeviceGrants, DeviceRequest, Inventory,
};
use crate::resources::eviction::policy::EvictionPolicy;
use crate::resources::eviction::pressure::PressureConditions;
use crate::resources::eviction::shortages::Shortages;
use crate::resources::eviction::thresholds::Observation;
use crate::resources::huge_pages::PageSize;
use crate::resources::numa::{ExclusiveResources, MemoryAssignment, NumaMemory, NumaPlacements, TopologyManager};
use crate::resources::reserved::{ReservedError, ReservedResources};
use crate::resources::swap::Swap;
use crate::sandbox::sysctls::Sysctl;
use crate::sandbox::user_range::UserRange;
use crate::storage::csi::builtin::disk::Disk;
use crate::storage::csi::builtin::iscsi::IscsiTarget;
use crate::storage::csi::held_volumes::{HeldVolume, HeldVolumes, RequestedPath, VolumeId};
use crate::storage::volume_files::FilesError;
use crate::unix_millis::UnixMillis;

#[deprecated(note = "use `xebec_node_plan::network::addresses`")]
pub mod addresses {
    pub use crate::network::addresses::derive_ipv6 as beside;
    pub use crate::network::addresses::*;
}
#[deprecated(note = "use `xebec_node_plan::node::admission`")]
pub mod admission {
    pub use crate::node::admission::rejection as refusal;
    pub use crate::node::admission::*;
}
#[deprecated(note = "use `xebec_node_plan::network::announce`")]
pub mod announce {
    pub use crate::network::announce::*;
    pub use crate::network::announce::{
        AnnouncedAddress as Answer, assign_interfaces as answers, gratuitous_arp as announcement,
        neighbour_advertisement as advertisement,
    };
}
#[deprecated(note = "use `xebec_node_plan::desired::certificates`")]
pub mod certificates {
    pub use crate::desired::certificates::RequestOutcome as Answer;
    pub use crate::desired::certificates::*;
}
#[deprecated(note = "use `xebec_node_plan::network::cni`")]
pub mod cni {
    pub use crate::network::cni::*;
    pub use crate::network::cni::{
        Attachment as Connected, CniCommand as Command, error_message as complaint, parse_result as connected,
        select_config_file as chosen,
    };
}
#[deprecated(note = "use `xebec_node_plan::resources::cpus`")]
pub mod cpus {
    pub use crate::resources::cpus::*;
    pub use crate::resources::cpus::{CpuPool as Pool, ParseCpuSetError as NotCpus};
    #[deprecated(note = "use `xebec_node_plan::resources::cpus::selection`")]
    pub mod choice {
        pub use crate::resources::cpus::selection::CpuTopology as Topology;
        pub use crate::resources::cpus::selection::*;
    }
}
#[deprecated(note = "use `xebec_node_plan::storage::csi`")]
pub mod csi {
    pub use crate::desired::redacted::RedactedMap as Hidden;
    pub use crate::storage::csi::*;
    pub use crate::storage::csi::{CsiDriverSpecs as Expected, allocatable_update_period as recount_period};
    #[deprecated(note = "use `xebec_node_plan::storage::csi::directories`")]
    pub mod directories {
        pub use crate::storage::csi::directories::KubeletDirectories as Directories;
        pub use crate::storage::csi::directories::*;
    }
    #[deprecated(note = "use `xebec_node_plan::storage::csi::builtin`")]
    pub mod own {
        pub use crate::storage::csi::builtin::*;
        #[deprecated(note = "use `xebec_node_plan::storage::csi::builtin::disk`")]
        pub mod disk {
            pub use crate::storage::csi::builtin::disk::*;
            pub use crate::storage::csi::builtin::disk::{
                DEFAULT_FS_TYPE as USUAL, DiskAction as Step, DiskContent as Content, parse_blkid as content,
                plan_action as step,
            };
        }
        #[deprecated(note = "use `xebec_node_plan::storage::csi::builtin::flex`")]
        pub mod flex {
            pub use crate::storage::csi::builtin::flex::*;
            pub use crate::storage::csi::builtin::flex::{
                CallResult as Answer, Capabilities as Abilities, executable as program, parse_output as answer,
            };
        }
        #[deprecated(note = "use `xebec_node_plan::storage::csi::builtin::iscsi`")]
        pub mod iscsi {
            pub use crate::storage::csi::builtin::iscsi::IscsiTarget as Target;
            pub use crate::storage::csi::builtin::iscsi::*;
        }
    }
    #[deprecated(note = "use `xebec_node_plan::storage::csi::request`")]
    pub mod request {
        pub use crate::storage::csi::request::*;
        pub use crate::storage::csi::request::{
            Expansion as Growth, VolumeRequestError as Obstacle, needs_expansion as grows,
        };
    }
}
#[deprecated(note = "use `xebec_node_plan::resources::device_claims`")]
pub mod device_claims {
    pub use crate::desired::device_claim::DeviceClaim;
    pub use crate::resources::device_claims::unprepared as lacking;
    pub use crate::resources::device_claims::*;
    #[deprecated(note = "use `xebec_node_plan::resources::device_claims::held_claims`")]
    pub mod held_claims {
        pub use crate::resources::device_claims::held_claims::*;
        pub use crate::resources::device_claims::held_claims::{
            ClaimDevices as Share, PreparedClaim as Ready, PreparedDevice as Device,
        };
    }
    #[deprecated(note = "use `xebec_node_plan::resources::device_claims::presence`")]
    pub mod presence {
        pub use crate::resources::device_claims::presence::DriverPresence as Presence;
        pub use crate::resources::device_claims::presence::*;
    }
}
#[deprecated(note = "use `xebec_node_plan::resources::devices`")]
pub mod devices {
    pub use crate::resources::devices::*;
    pub use crate::resources::devices::{
        Candidates as Open, DeviceAccess as Access, DeviceAllocations as Holdings, DeviceChoice as Choice,
        DeviceCounts as Amounts, DeviceGrant as Grant, DeviceGrants as Granted, DeviceResource as Resource,
        LocatedDevice as Located, device_requests as wanted,
    };
    #[deprecated(note = "use `xebec_node_plan::resources::devices::cdi`")]
    pub mod cdi {
        pub use crate::resources::devices::cdi::*;
        pub use crate::resources::devices::cdi::{CdiSpec as Spec, ResolveError as Unresolved};
    }
    #[deprecated(note = "use `xebec_node_plan::resources::devices::registration`")]
    pub mod registration {
        pub use crate::resources::devices::registration::DevicePluginError as Unfit;
        pub use crate::resources::devices::registration::*;
    }
}
#[deprecated(note = "use `xebec_node_plan::network::dns`")]
pub mod dns {
    pub use crate::network::dns::*;
    pub use crate::network::dns::{
        QueryType as Kind, RecordData as Data, SoaData as Authority, node_local_service as led_here,
        node_local_service_name as own_service_name,
    };
}
#[deprecated(note = "use `xebec_node_plan::network::encryption`")]
pub mod encryption {
    pub use crate::network::encryption::*;
    pub use crate::network::encryption::{
        DevicePeers as Device, EncryptionStatus as State, HandshakeTracker as Patience, PeerConfig as Remote,
        Reachability as Reach, epochs as turns, format_public_keys as write, parse_public_keys as read,
        reachability as reach,
    };
}
#[deprecated(note = "use `xebec_node_plan::container::env`")]
pub use crate::container::env;
#[deprecated(note = "use `xebec_node_plan::container::env_file`")]
pub use crate::container::env_file;
#[deprecated(note = "use `xebec_node_plan::resources::eviction`")]
pub mod eviction {
    pub use crate::resources::eviction::*;
    #[deprecated(note = "use `xebec_node_plan::resources::eviction::pressure`")]
    pub mod pressure {
        pub use crate::resources::eviction::pressure::*;
        pub use crate::resources::eviction::pressure::{PROPAGATION_DELAY as TOLD, PressureConditions as Pressures};
    }
    #[deprecated(note = "use `xebec_node_plan::resources::eviction::rank`")]
    pub mod rank {
        pub use crate::resources::eviction::rank::*;
        pub use crate::resources::eviction::rank::{
            CRITICAL_PRIORITY as CRITICAL, EvictionCandidate as Candidate, select_victim as first,
        };
    }
    #[deprecated(note = "use `xebec_node_plan::resources::eviction::policy`")]
    pub mod rules {
        pub use crate::resources::eviction::policy::*;
        pub use crate::resources::eviction::policy::{
            EvictionOptions as Options, EvictionOptionsError as RuleError, EvictionPolicy as Rules,
        };
    }
    #[deprecated(note = "its items have moved")]
    pub mod thresholds {
        pub use crate::resources::eviction::thresholds::{Observation as Room, Signal, ThresholdError, ThresholdValue};
    }
}
#[deprecated(note = "use `xebec_node_plan::container::downward_api`")]
pub mod field {
    pub use crate::container::downward_api::DownwardApiContext as Surroundings;
    pub use crate::container::downward_api::*;
}
#[deprecated(note = "use `xebec_node_plan::storage::volume_files`")]
pub use crate::storage::volume_files as files;
#[deprecated(note = "use `xebec_node_plan::network::firewall`")]
pub mod firewall {
    pub use crate::network::firewall::*;
    pub use crate::network::firewall::{
        accept_script as passage, blocked_traffic_warning as hindrance, mentions_nodes as names_nodes,
        mentions_source as names, removal_script as withdrawal, traversed as passed,
    };
}
#[deprecated(note = "use `xebec_node_plan::sandbox::hosts`")]
pub mod hosts {
    pub use crate::sandbox::hosts::*;
    pub use crate::sandbox::hosts::{
        HostnameTooLong as LongHostname, has_only_loopback_servers as is_for_node_only, kernel_hostname as kernel_name,
        uses_cluster_dns as asks_cluster,
    };
}
#[deprecated(note = "use `xebec_node_plan::resources::huge_pages`")]
pub mod huge_pages {
    pub use crate::resources::huge_pages::*;
    pub use crate::resources::huge_pages::{effective_limits as limits_in, page_size_for_medium as of_medium};
}
#[deprecated(note = "use `xebec_node_plan::images`")]
pub mod image {
    pub use crate::images::*;
    pub use crate::images::{
        BUILTIN_REGISTRY as OWN_REGISTRY, ImageAccess as Access, PriorAccess as Claim, PullAction as Step,
        PullRecord as Origin, required_by as wanted_by,
    };
}
#[deprecated(note = "use `xebec_node_plan::network::ipam`")]
pub use crate::network::ipam;
#[deprecated(note = "use `xebec_node_plan::node::kernel`")]
pub mod kernel {
    pub use crate::node::kernel::KernelVersion as Kernel;
    pub use crate::node::kernel::*;
}
#[deprecated(note = "use `xebec_node_plan::node::master_selection`")]
pub mod link {
    pub use crate::node::master_selection::SessionAction as Action;
    pub use crate::node::master_selection::*;
}
#[deprecated(note = "use `xebec_node_plan::images::local`")]
pub use crate::images::local as local_images;
#[deprecated(note = "use `xebec_node_plan::container::logline`")]
pub mod logline {
    pub use crate::container::logline::*;
    pub use crate::container::logline::{LineSplitter as Lines, LogRecord as Record, MAX_RECORD_LENGTH as LONGEST};
}
#[deprecated(note = "use `xebec_node_plan::unix_millis`")]
pub mod moment {
    pub use crate::unix_millis::UnixMillis as Moment;
    pub use crate::unix_millis::*;
}
#[deprecated(note = "use `xebec_node_plan::storage::nfs`")]
pub use crate::storage::nfs;
#[deprecated(note = "use `xebec_node_plan::network::nft`")]
pub mod nft {
    #[deprecated(note = "use `xebec_node_plan::network::nft::conntrack`")]
    pub use crate::network::nft::conntrack as connections;
    pub use crate::network::nft::*;
    pub use crate::network::nft::{
        BalancerChain as Balancer, NodeTopology as Topology, ServiceDelta as Changed, ServiceTable as Rules,
        StaleUdpTarget as Removed,
    };
    pub use crate::network::service::{
        Endpoint, EndpointsChange, ExternalPort as Claim, Hint, HintTarget as Audience, Port, PortKey, Protocol,
        Service, ServiceName,
    };
    pub use crate::network::table::TABLE;
    #[deprecated(note = "use `xebec_node_plan::network::nft::packet_checks`")]
    pub mod guard {
        pub use crate::network::nft::packet_checks::*;
        pub use crate::network::nft::packet_checks::{
            SPOOFING_INTERFACES as FORGERS, SpoofingPolicy as ForgedSources, deny_all_policies as closed_policies,
        };
    }
    #[deprecated(note = "use `xebec_node_plan::network::nft::standby`")]
    pub mod standby {
        pub use crate::network::nft::standby::*;
        pub use crate::network::nft::standby::{StandbySlot as Slot, prerequisites as needed_first};
    }
}
#[deprecated(note = "use `xebec_node_plan::resources::numa`")]
pub mod numa {
    pub use crate::resources::numa::*;
    pub use crate::resources::numa::{
        ExclusiveResources as Stock, MemoryAmounts as Amounts, MemoryAssignment as Share, NumaMemory as Memory,
        ParseReservedMemoryError as NotReserved, TopologyManager as Numa, TopologyPolicy as Policy,
        TopologyScope as Scope,
    };
    pub use crate::resources::numa_nodes::NumaNodes;
}
#[deprecated(note = "use `xebec_node_plan::network::pseudo_ipv4`")]
pub mod numbers {
    pub use crate::network::pseudo_ipv4::*;
    pub use crate::network::pseudo_ipv4::{
        PLACEHOLDER_CIDR as NOBODY, is_pseudo_address as is_number, pseudo_address_of as number_of,
        pseudo_subnet as numbers,
    };
}
#[deprecated(note = "use `xebec_node_plan::rate_limit`")]
pub mod pace {
    pub use crate::rate_limit::RateLimiter as Pace;
    pub use crate::rate_limit::*;
}
#[deprecated(note = "use `xebec_node_plan::network::policy`")]
pub mod policy {
    pub use crate::network::addresses::AddressRange;
    pub use crate::network::policy::*;
    pub use crate::network::policy::{PolicyRule as Rule, RuleAction as Action};
}
#[deprecated(note = "use `xebec_node_plan::container::probe`")]
pub mod probe {
    pub use crate::container::probe::ProbeVerdict as Verdict;
    pub use crate::container::probe::*;
}
#[deprecated(note = "use `xebec_node_plan::container::process`")]
pub use crate::container::process;
#[deprecated(note = "use `xebec_node_plan::resources::allocation`")]
pub mod promises {
    pub use crate::resources::allocation::*;
    pub use crate::resources::allocation::{NodeAllocations as Promises, ResizeRejection as Refusal};
    pub use crate::resources::requests::Requests;
}
#[deprecated(note = "use `xebec_node_plan::images::gc`")]
pub mod reclaim {
    pub use crate::images::gc::*;
    pub use crate::images::gc::{ImageGcPolicy as ImageRules, ImageUsage as ImageUses};
}
#[deprecated(note = "use `xebec_node_plan::desired::references`")]
pub mod references {
    pub use crate::desired::references::may_project as may_show;
    pub use crate::desired::references::*;
}
#[deprecated(note = "use `xebec_node_plan::images::registry`")]
pub mod registry {
    pub use crate::images::registry::*;
    #[deprecated(note = "use `xebec_node_plan::images::registry::config`")]
    pub mod config {
        pub use crate::images::registry::config::ConfigTable as Table;
        pub use crate::images::registry::config::*;
    }
    #[deprecated(note = "use `xebec_node_plan::images::registry::endpoint`")]
    pub mod endpoint {
        pub use crate::images::registry::endpoint::TlsSettings as Tls;
        pub use crate::images::registry::endpoint::*;
    }
    #[deprecated(note = "use `xebec_node_plan::images::registry::hosts`")]
    pub mod hosts {
        pub use crate::images::registry::hosts::config_dirs as folders;
        pub use crate::images::registry::hosts::*;
    }
    #[deprecated(note = "use `xebec_node_plan::images::registry::origin`")]
    pub mod origin {
        pub use crate::images::registry::origin::ReferralError as Refusal;
        pub use crate::images::registry::origin::*;
    }
    #[deprecated(note = "use `xebec_node_plan::images::registry::providers`")]
    pub mod providers {
        pub use crate::images::registry::providers::*;
        pub use crate::images::registry::providers::{
            CredentialProvider as Provider, ProviderResponse as Answer, ProviderResponseError as UselessAnswer,
            cache_keys as scopes,
        };
    }
}
#[deprecated(note = "use `xebec_node_plan::resources::reserved`")]
pub mod reserved {
    pub use crate::resources::reserved::ReservedResources as Reserved;
    pub use crate::resources::reserved::*;
}
#[deprecated(note = "use `xebec_node_plan::pod_spec::restart`")]
pub mod restart {
    pub use crate::pod_spec::restart::*;
    pub use crate::pod_spec::restart::{
        BACK_OFF_RESET_AFTER as FORGET_AFTER, INITIAL_BACK_OFF as INITIAL, MAX_BACK_OFF as LONGEST,
        non_concurrent_containers as never_beside,
    };
}
#[deprecated(note = "use `xebec_node_plan::network::routes`")]
pub use crate::network::routes;
#[deprecated(note = "use `xebec_node_plan::sandbox::runtimes`")]
pub mod runtimes {
    pub use crate::sandbox::runtimes::*;
    pub use crate::sandbox::runtimes::{
        ContainerRunner as Runner, ContainerdConfig as Config, RuntimeError as NoRuntime,
    };
}
#[deprecated(note = "use `xebec_node_plan::container::seccomp`")]
pub mod seccomp {
    pub use crate::container::seccomp::may_create_namespaces as may_make_namespaces;
    pub use crate::container::seccomp::*;
}
#[deprecated(note = "use `xebec_node_plan::container::security`")]
pub mod security {
    pub use crate::container::security::*;
    pub use crate::container::security::{ContainerSecurity as Security, common_user as only_user};
}
#[deprecated(note = "use `xebec_node_plan::container::selinux`")]
pub mod selinux {
    pub use crate::container::selinux::*;
    pub use crate::container::selinux::{
        SelinuxLabels as Labels, is_requested as are_asked, requested_options as asked,
    };
    pub use crate::storage::volumes::is_labelled;
}
#[deprecated(note = "use `xebec_node_plan::container::service_env`")]
pub use crate::container::service_env;
#[deprecated(note = "use `xebec_node_plan::node::shutdown`")]
pub mod shutdown {
    pub use crate::node::shutdown::ParseShutdownPeriodsError as NotPeriods;
    pub use crate::node::shutdown::*;
    pub use crate::pod::shutdown::ShutdownState as Leaving;
}
#[deprecated(note = "use `xebec_node_plan::node::static_pods`")]
pub mod static_pods {
    pub use crate::node::static_pods::*;
    pub use crate::node::static_pods::{FileStamp as Stamp, ManifestFiles as Files, StaticPodAction as Step};
    #[deprecated(note = "use `xebec_node_plan::node::static_pods::manifest`")]
    pub mod manifest {
        use k8s_openapi::api::core::v1::Pod;
        use serde_json::Value;
        use xebec_kinds::ApiPodValidator;
        use xebec_model::Status;

        pub use crate::node::static_pods::manifest::*;

        /// Parses a manifest with the API server's defaults and validation.
        pub fn read(object: Value, node: &str) -> Result<(Pod, Vec<String>), Status> {
            crate::node::static_pods::manifest::read(object, node, &ApiPodValidator)
        }
    }
}
#[deprecated(note = "use `xebec_node_plan::resources::swap`")]
pub use crate::resources::swap;
#[deprecated(note = "use `xebec_node_plan::sandbox::sysctls`")]
pub mod sysctls {
    pub use crate::sandbox::sysctls::ForbiddenSysctl as Forbidden;
    pub use crate::sandbox::sysctls::*;
}
#[deprecated(note = "use `xebec_node_plan::desired::tokens`")]
pub use crate::desired::tokens;
#[deprecated(note = "use `xebec_node_plan::desired::trust_bundles`")]
pub use crate::desired::trust_bundles;
#[deprecated(note = "use `xebec_node_plan::node::uninstall`")]
pub mod uninstall {
    pub use crate::node::uninstall::*;
    pub use crate::node::uninstall::{Installation as Marks, NetworkState as Network, network_removals as network};
}
#[deprecated(note = "use `xebec_node_plan::node::unsupported`")]
pub mod unserved {
    pub use crate::node::unsupported::*;
    pub use crate::node::unsupported::{
        KernelFeatures as Modules, container_field as of_container, pod_field as of_pod, selinux_conflict as of_labels,
    };
}
#[deprecated(note = "use `xebec_node_plan::sandbox::user_range`")]
pub mod user_range {
    pub use crate::sandbox::user_range::IDS_PER_POD as COUNT;
    pub use crate::sandbox::user_range::*;
}
#[deprecated(note = "use `xebec_node_plan::storage::volumes`")]
pub mod volumes {
    pub use crate::desired::claimed_volume::{Attachment, ClaimedVolume};
    pub use crate::storage::volumes::*;
    pub use crate::storage::volumes::{
        is_plain_name as is_plain, source_field as field_of, suggested_alternative as instead_of,
    };
}

pub(crate) mod deprecated_plugins_aliases {
    #[deprecated(note = "use `DraService`")]
    pub use crate::plugins::DraService as DeviceService;
    #[deprecated(note = "use `PluginType`")]
    pub use crate::plugins::PluginType as Plugin;
}

pub(crate) mod deprecated_pod_aliases {
    #[deprecated(note = "use `xebec_node_plan::pod::resize`")]
    pub mod allocation {
        pub use crate::pod::resize::ResizeStep as Resize;
        pub use crate::pod::resize::*;
    }
    #[deprecated(note = "use `xebec_node_plan::pod_spec::ephemeral`")]
    pub use crate::pod_spec::ephemeral;
    #[deprecated(note = "use `xebec_node_plan::pod::image_pull`")]
    pub mod fetch {
        pub use crate::pod::image_pull::*;
        pub use crate::pod::image_pull::{ERR_IMAGE_PULL as FETCH_FAILED, IMAGE_PULL_BACK_OFF as IMAGE_HELD};
    }
    #[deprecated(note = "use `xebec_node_plan::pod::pid_namespace`")]
    pub mod processes {
        pub use crate::pod::pid_namespace::waiting_message as hindrance;
        pub use crate::pod::pid_namespace::*;
        pub use crate::pod_spec::lookup::{INIT, init};
    }
}

pub(crate) mod deprecated_pod_action_aliases {
    #[deprecated(note = "use `xebec_node_plan::desired::Desired`")]
    pub use crate::desired::Desired;
    #[deprecated(note = "use `PodAction`")]
    pub use crate::pod::action::PodAction as Action;
}

pub(crate) mod deprecated_pod_event_aliases {
    #[deprecated(note = "use `PodEvent`")]
    pub use crate::pod::event::PodEvent as Event;
}

pub(crate) mod deprecated_pod_observed_aliases {
    #[deprecated(note = "use `HookState`")]
    pub use crate::pod::observed::HookState as Hook;
    #[deprecated(note = "use `PullState`")]
    pub use crate::pod::observed::PullState as Fetch;
}

pub(crate) mod deprecated_pod_phase_aliases {
    #[deprecated(note = "use `is_terminal`")]
    pub use crate::pod::phase::is_terminal as is_over;
}

pub(crate) mod deprecated_pod_stage_aliases {
    #[deprecated(note = "use `PodStage`")]
    pub use crate::pod::stage::PodStage as Stage;
}

pub(crate) mod deprecated_pod_stop_aliases {
    #[deprecated(note = "use `NextStopStep`")]
    pub use crate::pod::stop::NextStopStep as Next;
}

pub(crate) mod deprecated_resources_aliases {
    #[deprecated(note = "use `CgroupLimits`")]
    pub use crate::resources::CgroupLimits as Limits;
    #[deprecated(note = "use `NodeResources`")]
    pub use crate::resources::NodeResources as NodeSize;
    #[deprecated(note = "use `allows_exclusive_resources`")]
    pub use crate::resources::allows_exclusive_resources as may_own;
    #[deprecated(note = "use `downward_api_value`")]
    pub use crate::resources::downward_api_value as shown;
    #[deprecated(note = "use `effective_limits`")]
    pub use crate::resources::effective_limits as limits_in;
    #[deprecated(note = "use `memory_volume_size`")]
    pub use crate::resources::memory_volume_size as memory_volume;
    #[deprecated(note = "use `whole_units`")]
    pub use crate::resources::whole_units as whole;
}

impl Stream {
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }
}

impl ProbeKind {
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }
}

impl Desired {
    #[deprecated(note = "use `is_terminating`")]
    pub fn is_leaving(&self) -> bool {
        self.is_terminating()
    }
}

impl Certificates {
    #[deprecated(note = "use `insert`")]
    pub fn put(&mut self, source: &PodCertificateProjection, credential: Credential) {
        self.insert(source, credential)
    }
}

impl ReferenceKind {
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }
}

impl Tokens {
    #[deprecated(note = "use `is_missing_any`")]
    pub fn lacks(&self, spec: &PodSpec, now: UnixMillis) -> bool {
        self.is_missing_any(spec, now)
    }

    #[deprecated(note = "use `record_failure`")]
    pub fn refused(&mut self, key: TokenKey, now: UnixMillis) {
        self.record_failure(key, now)
    }

    #[deprecated(note = "use `next_due`")]
    pub fn wake(&self, spec: &PodSpec) -> Option<UnixMillis> {
        self.next_due(spec)
    }

    #[deprecated(note = "use `set_driver_tokens`")]
    pub fn want_for_drivers(&mut self, keys: BTreeSet<TokenKey>) {
        self.set_driver_tokens(keys)
    }
}

impl TrustBundles {
    #[deprecated(note = "use `render`")]
    pub fn shown(&self, source: &ClusterTrustBundleProjection) -> Result<Vec<u8>, FilesError> {
        self.render(source)
    }
}

impl ImageAccess {
    #[deprecated(note = "use `intersection`")]
    pub fn and(self, other: ImageAccess) -> ImageAccess {
        self.intersection(other)
    }

    #[deprecated(note = "use `union_with`")]
    pub fn or(self, newer: ImageAccess) -> ImageAccess {
        self.union_with(newer)
    }
}

impl ImagePresence {
    #[deprecated(note = "use `of_local`")]
    pub fn here(
        id: &str,
        origin: Option<&PullRecord>,
        prior_access: PriorAccess<'_>,
        fingerprints: &BTreeSet<String>,
    ) -> ImagePresence {
        Self::of_local(id, origin, prior_access, fingerprints)
    }
}

impl PullPolicy {
    #[deprecated(note = "use `action`")]
    pub fn step(self, present: ImagePresence, prior_access: PriorAccess<'_>) -> PullAction {
        self.action(present, prior_access)
    }
}

impl PullRecord {
    #[deprecated(note = "use `merged_with`")]
    pub fn after(self, known: PullRecord) -> PullRecord {
        self.merged_with(known)
    }
}

impl ImageUsage {
    #[deprecated(note = "use `record`")]
    pub fn note(&mut self, in_use: BTreeSet<String>, now: UnixMillis) {
        self.record(in_use, now)
    }
}

impl Keyring {
    #[deprecated(note = "use `without_secret_uids`")]
    pub fn without_secrets(&self) -> Keyring {
        self.without_secret_uids()
    }
}

impl ServerOrigin {
    #[deprecated(note = "use `check_referral`")]
    pub fn sends_to(&self, next: &ServerOrigin) -> Result<(), ReferralError> {
        self.check_referral(next)
    }
}

impl CredentialProvider {
    #[deprecated(note = "use `parse_response`")]
    pub fn answer(&self, repository: &str, output: &[u8]) -> Result<ProviderResponse, ProviderResponseError> {
        self.parse_response(repository, output)
    }

    #[deprecated(note = "use `request`")]
    pub fn question(&self, repository: &str) -> Vec<u8> {
        self.request(repository)
    }

    #[deprecated(note = "use `matches`")]
    pub fn serves(&self, repository: &str) -> bool {
        self.matches(repository)
    }
}

impl Addresses {
    #[deprecated(note = "use `of_family`")]
    pub fn of(self, family: Family) -> Option<IpAddr> {
        self.of_family(family)
    }
}

impl RangesV6 {
    #[deprecated(note = "use `contains`")]
    pub fn contain(&self, address: Ipv6Addr) -> bool {
        self.contains(address)
    }
}

impl PluginNetwork {
    #[deprecated(note = "use `executables`")]
    pub fn programs(&self) -> impl DoubleEndedIterator<Item = (usize, &str)> {
        self.executables()
    }
}

impl Names {
    #[deprecated(note = "use `retain`")]
    pub fn keep(&mut self, known: &BTreeSet<crate::network::service::ServiceName>) {
        self.retain(known)
    }
}

impl Zone {
    #[deprecated(note = "use `answer_without_rewrite`")]
    pub fn answer_as_is(&self, names: &Names, question: &Question) -> crate::network::dns::Answer {
        self.answer_without_rewrite(names, question)
    }
}

impl HandshakeTracker {
    #[deprecated(note = "use `has_pending`")]
    pub fn is_tried(&self) -> bool {
        self.has_pending()
    }

    #[deprecated(note = "use `update`")]
    pub fn judge(&mut self, unanswered: BTreeSet<String>, now: UnixMillis) -> Option<EncryptionStatus> {
        self.update(unanswered, now)
    }
}

impl SavedKeys {
    #[deprecated(note = "use `rotate`")]
    pub fn take_turns(&mut self, epochs: [u64; 2], fresh: [PrivateKey; 2]) {
        self.rotate(epochs, fresh)
    }
}

impl Element {
    #[deprecated(note = "use `set_name`")]
    pub fn container(&self) -> &'static str {
        self.set_name()
    }
}

impl HostPorts {
    #[deprecated(note = "use `retain`")]
    pub fn keep(&mut self, live: &BTreeSet<&str>) {
        self.retain(live)
    }
}

impl HostPort {
    #[deprecated(note = "use `unservable_addresses`")]
    pub fn missing(spec: &PodSpec, pod: Addresses) -> BTreeSet<IpAddr> {
        Self::unservable_addresses(spec, pod)
    }
}

impl NodeNetwork {
    #[deprecated(note = "use `is_local`")]
    pub fn has(&self, endpoint: &crate::network::service::Endpoint) -> bool {
        self.is_local(endpoint)
    }
}

impl ServiceTable {
    #[deprecated(note = "use `node_network`")]
    pub fn here(&self) -> &NodeNetwork {
        self.node_network()
    }

    #[deprecated(note = "use `full_script`")]
    pub fn whole(&self) -> String {
        self.full_script()
    }
}

impl Services {
    #[deprecated(note = "use `change_terminating`")]
    pub fn change_leaving(
        &mut self,
        name: &crate::network::service::ServiceName,
        change: &crate::network::service::EndpointsChange,
    ) -> bool {
        self.change_terminating(name, change)
    }
}

impl Transaction {
    #[deprecated(note = "use `newly_forwarded_udp`")]
    pub fn led_anew(&self, node_network: &NodeNetwork) -> BTreeSet<StaleUdpTarget> {
        self.newly_forwarded_udp(node_network)
    }
}

impl Policies {
    #[deprecated(note = "use `enable_v6`")]
    pub fn begin_v6(&mut self) {
        self.enable_v6()
    }

    #[deprecated(note = "use `full_script`")]
    pub fn whole<'a>(&mut self, services: impl IntoIterator<Item = &'a [IpNetwork]>) -> String {
        self.full_script(services)
    }
}

impl PolicyRules {
    #[deprecated(note = "use `full_script`")]
    pub fn whole(&mut self, services: &[IpNetwork]) -> String {
        self.full_script(services)
    }
}

impl crate::network::service::Service {
    #[deprecated(note = "use `primary_address`")]
    pub fn first_address(&self) -> Option<IpAddr> {
        self.primary_address()
    }
}

impl KernelVersion {
    #[deprecated(note = "use `USER_NAMESPACES`")]
    pub const OWN_USERS: KernelVersion = Self::USER_NAMESPACES;
}

impl ShutdownPeriods {
    #[deprecated(note = "use `total`")]
    pub fn whole(&self) -> Duration {
        self.total()
    }
}

impl ManifestFiles {
    #[deprecated(note = "use `scan`")]
    pub fn look(&mut self, now: BTreeMap<PathBuf, FileStamp>) -> Vec<PathBuf> {
        self.scan(now)
    }

    #[deprecated(note = "use `conflicting_file`")]
    pub fn rival(&self, file: &Path) -> Option<&Path> {
        self.conflicting_file(file)
    }

    #[deprecated(note = "use `record`")]
    pub fn take(&mut self, file: &Path, pod: Option<Pod>) {
        self.record(file, pod)
    }
}

impl crate::pod::observed::Observed {
    #[deprecated(note = "use `termination_reason`")]
    pub fn departure(&self) -> Option<(&str, &str)> {
        self.termination_reason()
    }

    #[deprecated(note = "use `is_rejected`")]
    pub fn is_refused(&self) -> bool {
        self.is_rejected()
    }

    #[deprecated(note = "use `record_seen`")]
    pub fn notice(&mut self, desired: &Desired, now: UnixMillis) {
        self.record_seen(desired, now)
    }
}

impl Allocation {
    #[deprecated(note = "use `rejection`")]
    pub fn refusal(&self) -> Option<&ResizeRejection> {
        self.rejection()
    }
}

impl BackOff {
    #[deprecated(note = "use `cap`")]
    pub fn shorten(&mut self, max: Duration) {
        self.cap(max)
    }
}

impl RateLimiter {
    #[deprecated(note = "use `new`")]
    pub fn of(rate: u64) -> RateLimiter {
        Self::new(rate)
    }

    #[deprecated(note = "use `reserve`")]
    pub fn wait(&mut self, bytes: u64, now: Duration) -> Duration {
        self.reserve(bytes, now)
    }
}

impl QosClass {
    #[deprecated(note = "use `as_str`")]
    pub fn word(self) -> &'static str {
        self.as_str()
    }
}

impl NodeAllocations {
    #[deprecated(note = "use `check_resize`")]
    pub fn consider(&self, uid: &str, requested: crate::resources::requests::Requests) -> Result<(), ResizeRejection> {
        self.check_resize(uid, requested)
    }

    #[deprecated(note = "use `pins_cpus`")]
    pub fn keeps_cpus(&self, spec: &PodSpec) -> bool {
        self.pins_cpus(spec)
    }

    #[deprecated(note = "use `pins_memory`")]
    pub fn keeps_memory(&self, spec: &PodSpec) -> bool {
        self.pins_memory(spec)
    }

    #[deprecated(note = "use `set`")]
    pub fn note(&mut self, uid: &str, requests: Option<crate::resources::requests::Requests>) -> bool {
        self.set(uid, requests)
    }

    #[deprecated(note = "use `shortages`")]
    pub fn short_of(
        &self,
        requested: crate::resources::requests::Requests,
        current: crate::resources::requests::Requests,
        others: impl Iterator<Item = crate::resources::requests::Requests>,
    ) -> Vec<crate::resources::allocation::Shortage> {
        self.shortages(requested, current, others)
    }

    #[deprecated(note = "use `with_exclusive_cpus`")]
    pub fn with_whole_cpus(self, exclusive_cpus: bool) -> NodeAllocations {
        self.with_exclusive_cpus(exclusive_cpus)
    }
}

impl CpuPool {
    #[deprecated(note = "use `allocate`")]
    pub fn give(&mut self, uid: &str, spec: &PodSpec, container: &Container) -> Result<CpuSet, CpuShortage> {
        self.allocate(uid, spec, container)
    }

    #[deprecated(note = "use `exclusive`")]
    pub fn own(&self, uid: &str, container: &str) -> Option<&CpuSet> {
        self.exclusive(uid, container)
    }

    #[deprecated(note = "use `adopt`")]
    pub fn take_up(&mut self, uid: &str, container: &str, cpus: &CpuSet) {
        self.adopt(uid, container, cpus)
    }
}

impl CpuSet {
    #[deprecated(note = "use `union_with`")]
    pub fn and(&self, other: &CpuSet) -> CpuSet {
        self.union_with(other)
    }

    #[deprecated(note = "use `intersection`")]
    pub fn within(&self, other: &CpuSet) -> CpuSet {
        self.intersection(other)
    }

    #[deprecated(note = "use `difference`")]
    pub fn without(&self, other: &CpuSet) -> CpuSet {
        self.difference(other)
    }
}

impl HeldClaims {
    #[deprecated(note = "use `release`")]
    pub fn leave(&mut self, claim: &str, pod: &str) {
        self.release(claim, pod)
    }

    #[deprecated(note = "use `mark_unprepared`")]
    pub fn take_back(&mut self, claim: &str, driver: &str) {
        self.mark_unprepared(claim, driver)
    }
}

impl DriverPresence {
    #[deprecated(note = "use `expired`")]
    pub fn gone(&self, now: UnixMillis) -> Vec<String> {
        self.expired(now)
    }

    #[deprecated(note = "use `observe`")]
    pub fn see(&mut self, registered: impl IntoIterator<Item = String>, now: UnixMillis) {
        self.observe(registered, now)
    }
}

impl Candidates {
    #[deprecated(note = "use `has_alternatives`")]
    pub fn is_free(&self) -> bool {
        self.has_alternatives()
    }

    #[deprecated(note = "use `select`")]
    pub fn settle(&self, preferred: &[String]) -> BTreeSet<String> {
        self.select(preferred)
    }
}

impl DeviceAllocations {
    #[deprecated(note = "use `assign`")]
    pub fn give(&mut self, request: &DeviceRequest, grant: DeviceGrant) {
        self.assign(request, grant)
    }

    #[deprecated(note = "use `unassign`")]
    pub fn take_back(&mut self, request: &DeviceRequest) {
        self.unassign(request)
    }

    #[deprecated(note = "use `adopt`")]
    pub fn take_up(&mut self, uid: &str, container: &str, granted: DeviceGrants) {
        self.adopt(uid, container, granted)
    }
}

impl Inventory {
    #[deprecated(note = "use `counts`")]
    pub fn amounts(&self, now: UnixMillis) -> BTreeMap<String, DeviceCounts> {
        self.counts(now)
    }

    #[deprecated(note = "use `register`")]
    pub fn know(&mut self, name: &str, now: UnixMillis) {
        self.register(name, now)
    }

    #[deprecated(note = "use `disconnect`")]
    pub fn silence(&mut self, name: &str, now: UnixMillis) {
        self.disconnect(name, now)
    }
}

impl EvictionPolicy {
    #[deprecated(note = "use `reserved`")]
    pub fn kept(&self, signal: crate::resources::eviction::thresholds::Signal, capacity: i64) -> i64 {
        self.reserved(signal, capacity)
    }
}

impl PressureConditions {
    #[deprecated(note = "use `has_propagated`")]
    pub fn is_told(&self, signal: crate::resources::eviction::thresholds::Signal, now: UnixMillis) -> bool {
        self.has_propagated(signal, now)
    }

    #[deprecated(note = "use `observe`")]
    pub fn notice(
        &mut self,
        short: &[crate::resources::eviction::thresholds::Signal],
        transition: Duration,
        now: UnixMillis,
    ) {
        self.observe(short, transition, now)
    }

    #[deprecated(note = "use `any_of`")]
    pub fn of(&self, signals: &[crate::resources::eviction::thresholds::Signal]) -> bool {
        self.any_of(signals)
    }
}

impl Shortages {
    #[deprecated(note = "use `observe`")]
    pub fn look(
        &mut self,
        rules: &EvictionPolicy,
        observations: &BTreeMap<crate::resources::eviction::thresholds::Signal, Observation>,
        now: UnixMillis,
    ) -> Vec<crate::resources::eviction::shortages::Shortage> {
        self.observe(rules, observations, now)
    }
}

impl crate::resources::eviction::thresholds::ThresholdValue {
    #[deprecated(note = "use `resolve`")]
    pub fn of(self, observation: Observation) -> u64 {
        self.resolve(observation)
    }
}

impl PageSize {
    #[deprecated(note = "use `from_directory`")]
    pub fn of_directory(name: &str) -> Option<PageSize> {
        Self::from_directory(name)
    }
}

impl NumaMemory {
    #[deprecated(note = "use `assignment`")]
    pub fn share(&self, uid: &str, container: &str) -> Option<&MemoryAssignment> {
        self.assignment(uid, container)
    }
}

impl TopologyManager {
    #[deprecated(note = "use `adopt`")]
    pub fn take_up(&self, pools: &mut ExclusiveResources, uid: &str, placements: &NumaPlacements) {
        self.adopt(pools, uid, placements)
    }
}

impl crate::resources::numa_nodes::NumaNodes {
    #[deprecated(note = "use `intersects`")]
    pub fn meets(self, other: crate::resources::numa_nodes::NumaNodes) -> bool {
        self.intersects(other)
    }
}

impl crate::resources::requests::Requests {
    #[deprecated(note = "use `from_spec`")]
    pub fn asked(spec: &PodSpec) -> crate::resources::requests::Requests {
        Self::from_spec(spec)
    }

    #[deprecated(note = "use `min_each`")]
    pub fn least(self, other: crate::resources::requests::Requests) -> crate::resources::requests::Requests {
        self.min_each(other)
    }
}

impl ReservedResources {
    #[deprecated(note = "use `plus`")]
    pub fn and(self, text: &str) -> Result<ReservedResources, ReservedError> {
        self.plus(text)
    }
}

impl Swap {
    #[deprecated(note = "use `container_limit`")]
    pub fn of(&self, spec: &PodSpec, container: &Container) -> i64 {
        self.container_limit(spec, container)
    }

    #[deprecated(note = "use `pod_limit`")]
    pub fn of_pod(&self, spec: &PodSpec) -> i64 {
        self.pod_limit(spec)
    }
}

impl Sysctl {
    #[deprecated(note = "use `is_ipc`")]
    pub fn is_of_ipc(&self) -> bool {
        self.is_ipc()
    }
}

impl UserRange {
    #[deprecated(note = "use `file_name`")]
    pub fn file(self) -> String {
        self.file_name()
    }

    #[deprecated(note = "use `from_file_name`")]
    pub fn of_file(name: &str) -> Option<UserRange> {
        Self::from_file_name(name)
    }

    #[deprecated(note = "use `to_host_id`")]
    pub fn on_node(self, id: u32) -> Option<u32> {
        self.to_host_id(id)
    }
}

impl Disk {
    #[deprecated(note = "use `matches_link`")]
    pub fn is_called(&self, link: &str) -> bool {
        self.matches_link(link)
    }
}

impl IscsiTarget {
    #[deprecated(note = "use `node_args`")]
    pub fn over<'a>(&'a self, portal: &'a str, action: &[&'a str]) -> Vec<&'a str> {
        self.node_args(portal, action)
    }
}

impl HeldVolumes {
    #[deprecated(note = "use `update`")]
    pub fn change(&mut self, id: &VolumeId, update: impl FnOnce(&mut HeldVolume)) {
        self.update(id, update)
    }

    #[deprecated(note = "use `mark_all_incomplete`")]
    pub fn forget_done(&mut self) {
        self.mark_all_incomplete()
    }
}

impl HeldVolume {
    #[deprecated(note = "use `is_used_by_another_pod`")]
    pub fn is_with_another(&self, uid: &str) -> bool {
        self.is_used_by_another_pod(uid)
    }
}

impl RequestedPath {
    #[deprecated(note = "use `is_complete`")]
    pub fn is_there(&self, boot: &str, is_mount: bool) -> bool {
        self.is_complete(boot, is_mount)
    }
}

impl ContainerRecord {
    #[deprecated(note = "use `prior_access`")]
    pub fn claim(&self, container: &Container) -> PriorAccess<'_> {
        self.prior_access(container)
    }

    #[deprecated(note = "use `prior_volume_access`")]
    pub fn claim_to_mount(&self, image: &str) -> PriorAccess<'_> {
        self.prior_volume_access(image)
    }

    #[deprecated(note = "use `is_pulling`")]
    pub fn is_fetching(&self, spec: &PodSpec, container: &Container) -> bool {
        self.is_pulling(spec, container)
    }

    #[deprecated(note = "use `has_image_changed`")]
    pub fn is_of_other_image(&self, container: &Container) -> bool {
        self.has_image_changed(container)
    }
}

impl Failure {
    #[deprecated(note = "use `back_off_reported_at`")]
    pub fn held_from(&self) -> Option<UnixMillis> {
        self.back_off_reported_at()
    }

    #[deprecated(note = "use `is_pull_failure`")]
    pub fn is_of_image(&self) -> bool {
        self.is_pull_failure()
    }
}

impl crate::pod::observed::Observed {
    #[deprecated(note = "use `on_adopted`")]
    pub fn adopted(&mut self) {
        self.on_adopted()
    }

    #[deprecated(note = "use `held`")]
    pub fn holds(&self, spec: &PodSpec) -> crate::resources::requests::Requests {
        self.held(spec)
    }

    #[deprecated(note = "use `has_passed_init`")]
    pub fn is_past(&self, container: &Container) -> bool {
        self.has_passed_init(container)
    }

    #[deprecated(note = "use `allocated`")]
    pub fn promised(&self, spec: &PodSpec) -> crate::resources::requests::Requests {
        self.allocated(spec)
    }

    #[deprecated(note = "use `update_allocation`")]
    pub fn settle(&mut self, desired: &Desired, node_allocations: &mut NodeAllocations, now: UnixMillis) -> bool {
        self.update_allocation(desired, node_allocations, now)
    }
}

impl<'a> ConfigTable<'a> {
    #[deprecated(note = "use `error`")]
    pub fn wrong(&self, key: &str, problem: &str) -> ConfigError {
        self.error(key, problem)
    }
}

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    use serde_json::json;

    use super::static_pods::manifest::read;

    #[test]
    fn manifest_is_defaulted_and_validated_without_a_validator() {
        let manifest = |container: &str| {
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"},
                "spec": {"containers": [{"name": container, "image": "i"}]}})
        };
        let (pod, _) = read(manifest("c"), "n1").unwrap();
        assert_eq!(pod.spec.unwrap().restart_policy.as_deref(), Some("Always"));
        assert!(read(manifest("not a name"), "n1").unwrap_err().message.contains("spec.containers[0].name"));
    }
}
