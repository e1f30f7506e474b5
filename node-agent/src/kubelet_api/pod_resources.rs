//! The kubelet's PodResources API, which reports the devices, CPUs and memory assigned to each pod. GPU metrics
//! exporters use it to attribute devices to pods.

use std::path::PathBuf;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Container;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use xebec_node_plan::desired::Desired;
use xebec_node_plan::pod::phase::is_terminal;
use xebec_node_plan::pod_spec::restart::is_sidecar;
use xebec_node_plan::resources::cpus::CpuSet;
use xebec_node_plan::resources::device_claims::held_claims::{ClaimDevices, PreparedDevice};
use xebec_node_plan::resources::devices::LocatedDevice;
use xebec_node_plan::resources::numa;
use xebec_proto::pod_resources::pod_resources_lister_server::{PodResourcesLister, PodResourcesListerServer};
use xebec_proto::pod_resources::{
    Allocatable, AllocatableRequest, CdiDevice, ClaimedDevice, ContainerDevices, ContainerMemory, ContainerResources,
    DynamicResource, GetRequest, GetResponse, ListRequest, ListResponse, NumaNode, PodResources, Topology,
};

use crate::plugins::kubelet_socket;
use crate::pods::Pods;
use crate::resources::cpus::CpuManager;
use crate::resources::device_claims::DeviceClaims;
use crate::resources::devices::Devices;
use crate::resources::numa::Numa;

/// Serves the API until the agent stops.
pub(crate) async fn serve(kubelet_dir: PathBuf, lister: Lister, stop: CancellationToken) {
    let directory = kubelet_dir.join(kubelet_socket::POD_RESOURCES_DIR);
    let lister = PodResourcesListerServer::new(lister);
    kubelet_socket::serve(&directory, Server::builder().add_service(lister), stop).await;
}

/// Implements the PodResources service.
pub(crate) struct Lister {
    pub(crate) cpus: CpuManager,
    pub(crate) numa: Numa,
    pub(crate) devices: Arc<Devices>,
    pub(crate) device_claims: Arc<DeviceClaims>,
    pub(crate) pods: Pods,
}

impl Lister {
    /// Returns all pods that have not terminated, with their resources.
    pub(crate) fn describe_all(&self) -> Vec<PodResources> {
        self.pods().iter().map(|desired| self.describe(desired)).collect()
    }

    /// Returns the pods that have not terminated.
    fn pods(&self) -> Vec<Arc<Desired>> {
        let desired_pods = self.pods.views().into_iter().map(|view| view.desired.borrow().clone());
        desired_pods.filter(|desired| !is_terminal(&desired.pod)).collect()
    }

    fn describe(&self, desired: &Desired) -> PodResources {
        let (metadata, spec) = (&desired.pod.metadata, desired.spec());
        let uid = metadata.uid.as_deref().unwrap_or_default();
        let namespace = metadata.namespace.as_deref().unwrap_or_default();
        let describe = |container: &Container| ContainerResources {
            name: container.name.clone(),
            devices: devices(self.devices.of_container(uid, &container.name)),
            cpu_ids: to_cpu_ids(&self.cpus.exclusive(uid, &container.name)),
            memory: memory(self.numa.memory_of(uid, &container.name)),
            dynamic_resources: claimed(namespace, self.device_claims.of_container(&desired.pod, container)),
        };
        let sidecars = spec.init_containers.iter().flatten().filter(|container| is_sidecar(container));
        PodResources {
            name: metadata.name.clone().unwrap_or_default(),
            namespace: namespace.to_owned(),
            containers: sidecars.chain(&spec.containers).map(describe).collect(),
        }
    }
}

fn to_cpu_ids(cpus: &CpuSet) -> Vec<i64> {
    cpus.iter().map(i64::from).collect()
}

/// Returns one entry per memory type.
fn memory(shares: impl IntoIterator<Item = numa::MemoryAssignment>) -> Vec<ContainerMemory> {
    let described = |share: numa::MemoryAssignment| {
        let topology = Topology { nodes: share.nodes.iter().map(|id| NumaNode { id: id.into() }).collect() };
        let amounts = share.amounts.into_iter().filter(|(_, bytes)| *bytes > 0);
        amounts.map(move |(memory_type, bytes)| ContainerMemory {
            memory_type,
            size: bytes.unsigned_abs(),
            topology: Some(topology.clone()),
        })
    };
    shares.into_iter().flat_map(described).collect()
}

fn devices(found: Vec<LocatedDevice>) -> Vec<ContainerDevices> {
    let described = |LocatedDevice { resource, id, numa_nodes }: LocatedDevice| {
        let nodes: Vec<NumaNode> = numa_nodes.into_iter().map(|id| NumaNode { id }).collect();
        let topology = (!nodes.is_empty()).then_some(Topology { nodes });
        ContainerDevices { resource, ids: vec![id], topology }
    };
    found.into_iter().map(described).collect()
}

fn claimed(namespace: &str, shares: Vec<ClaimDevices>) -> Vec<DynamicResource> {
    let device = |(driver, device): (String, PreparedDevice)| ClaimedDevice {
        cdi_devices: device.cdi.into_iter().map(|name| CdiDevice { name }).collect(),
        driver,
        pool: device.pool,
        name: device.name,
    };
    let share = |ClaimDevices { claim, devices }: ClaimDevices| DynamicResource {
        claim,
        namespace: namespace.to_owned(),
        devices: devices.into_iter().map(device).collect(),
    };
    shares.into_iter().map(share).collect()
}

#[tonic::async_trait]
impl PodResourcesLister for Lister {
    async fn list(&self, _: Request<ListRequest>) -> Result<Response<ListResponse>, Status> {
        Ok(Response::new(ListResponse { pods: self.describe_all() }))
    }

    async fn get_allocatable_resources(&self, _: Request<AllocatableRequest>) -> Result<Response<Allocatable>, Status> {
        let cpu_ids = to_cpu_ids(&self.cpus.allocatable());
        let (devices, memory) = (devices(self.devices.healthy()), memory(self.numa.memory()));
        Ok(Response::new(Allocatable { devices, cpu_ids, memory }))
    }

    async fn get(&self, request: Request<GetRequest>) -> Result<Response<GetResponse>, Status> {
        let GetRequest { pod, namespace } = request.into_inner();
        let is_match = |desired: &&Arc<Desired>| {
            let metadata = &desired.pod.metadata;
            metadata.name.as_deref() == Some(pod.as_str()) && metadata.namespace.as_deref() == Some(namespace.as_str())
        };
        let found = self.pods().iter().find(is_match).map(|desired| self.describe(desired));
        let unknown = || Status::not_found(format!("pod {pod} in namespace {namespace} not found"));
        Ok(Response::new(GetResponse { pod: Some(found.ok_or_else(unknown)?) }))
    }
}
