//! Tracks which containers have exclusive CPUs.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_model::pod_resources::containers;

use super::CpuSet;
use super::selection::{CpuTopology, take};
use crate::pod_spec::restart::non_concurrent_containers;
use crate::resources::{allows_exclusive_resources, milli};

/// The reason why a container cannot get its exclusive CPUs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CpuShortage {
    #[error("cpu: {count} exclusive CPUs requested, {free} available on this node")]
    TooFew {
        count: usize,
        /// The number available to the container.
        free: usize,
    },
    /// The container would share a core with others, which `full-pcpus-only` forbids.
    #[error("cpu: {count} requested, but this node allocates only whole cores of {threads} threads each")]
    PartOfCore {
        count: usize,
        /// Threads per core.
        threads: usize,
    },
}

/// The options of the kubelet's `static` CPU manager policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CpuOptions {
    /// `full-pcpus-only`: a container with exclusive CPUs shares no core with another.
    pub whole_cores: bool,
    /// `strict-cpu-reservation`: no container runs on the reserved CPUs.
    pub strict_reservation: bool,
}

/// The node's CPUs and their assignments.
#[derive(Clone, Debug)]
pub struct CpuPool {
    topology: Arc<CpuTopology>,
    reserved: CpuSet,
    options: CpuOptions,
    /// Exclusive CPUs by pod UID and container name.
    assignments: BTreeMap<String, BTreeMap<String, CpuSet>>,
    /// The CPUs that a container's allocation is confined to, by pod UID and container name.
    confinements: BTreeMap<String, BTreeMap<String, CpuSet>>,
}

impl CpuPool {
    /// Creates a pool without assignments. `reserved` CPUs are never assigned exclusively. If there are none, the first
    /// CPU is reserved, because the other containers need at least one.
    pub fn new(topology: CpuTopology, reserved: &CpuSet) -> CpuPool {
        let configured = topology.all().intersection(reserved);
        let first = || topology.all().iter().take(1).collect();
        let reserved = if configured.is_empty() { first() } else { configured };
        let (topology, options) = (Arc::new(topology), CpuOptions::default());
        CpuPool { topology, reserved, options, assignments: BTreeMap::new(), confinements: BTreeMap::new() }
    }

    #[must_use]
    pub fn with_options(self, options: CpuOptions) -> CpuPool {
        CpuPool { options, ..self }
    }

    /// Rejects a pod whose request for exclusive CPUs can never be satisfied on this node.
    pub fn check(&self, spec: &PodSpec) -> Result<(), CpuShortage> {
        containers(spec).try_for_each(|container| self.check_count(exclusive_cpu_count(spec, container)))
    }

    /// Returns a copy without assignments.
    pub(crate) fn without_assignments(&self) -> CpuPool {
        CpuPool { assignments: BTreeMap::new(), confinements: BTreeMap::new(), ..self.clone() }
    }

    /// Confines a container's exclusive CPUs to `allowed`.
    pub(crate) fn confine(&mut self, uid: &str, container: &str, allowed: CpuSet) {
        self.confinements.entry(uid.to_owned()).or_default().insert(container.to_owned(), allowed);
    }

    /// Assigns the free CPUs among `cpus` to a container that has none yet.
    pub(crate) fn reserve_free(&mut self, uid: &str, container: &str, cpus: &CpuSet) {
        if self.exclusive(uid, container).is_none() {
            self.adopt(uid, container, &cpus.intersection(&self.free()));
        }
    }

    /// Records the exclusive CPUs of a container that is already running.
    pub fn adopt(&mut self, uid: &str, container: &str, cpus: &CpuSet) {
        if !cpus.is_empty() {
            self.assignments.entry(uid.to_owned()).or_default().insert(container.to_owned(), cpus.clone());
        }
    }

    /// Allocates exclusive CPUs to a container that is about to start, if it qualifies. A container retains the CPUs
    /// that it had before.
    pub fn allocate(&mut self, uid: &str, spec: &PodSpec, container: &Container) -> Result<CpuSet, CpuShortage> {
        let name = &container.name;
        let count = exclusive_cpu_count(spec, container);
        let exclusive = self.exclusive(uid, name).cloned().unwrap_or_default();
        if exclusive.len() == count {
            return Ok(exclusive);
        }
        self.check_count(count)?;
        // Reuse the CPUs of containers that never run at the same time as this one, because the scheduler counts them
        // only once.
        let inherited = non_concurrent_containers(spec, name);
        let inherited = inherited.iter().filter_map(|ended| self.exclusive(uid, ended));
        let previous = inherited.fold(exclusive, |previous, cpus| previous.union_with(cpus));
        let (reusable, free) = self.usable(uid, name, previous);
        let shortage = CpuShortage::TooFew { count, free: reusable.len() + free.len() };
        let cpus = match count.checked_sub(reusable.len()) {
            Some(more) => take(&self.topology, &free, more).map(|more| reusable.union_with(&more)),
            None => take(&self.topology, &reusable, count),
        };
        let cpus = cpus.ok_or(shortage)?;
        let pod = self.assignments.entry(uid.to_owned()).or_default();
        pod.values_mut().for_each(|other| *other = other.difference(&cpus));
        pod.insert(name.clone(), cpus.clone());
        Ok(cpus)
    }

    /// Rejects a count that is not a whole number of cores, if only whole cores are allocated.
    fn check_count(&self, count: usize) -> Result<(), CpuShortage> {
        let threads = self.topology.threads_per_core();
        let is_possible = !self.options.whole_cores || count.is_multiple_of(threads);
        if is_possible { Ok(()) } else { Err(CpuShortage::PartOfCore { count, threads }) }
    }

    /// Returns the subsets of `previous` and of the free CPUs that the container may use. If some of `previous` is
    /// outside its confinement, those CPUs would be wasted, so it gets no free ones.
    fn usable(&self, uid: &str, container: &str, previous: CpuSet) -> (CpuSet, CpuSet) {
        let Some(allowed) = self.confinements.get(uid).and_then(|pod| pod.get(container)) else {
            return (previous, self.free());
        };
        let retained = previous.intersection(allowed);
        let free = if retained == previous { self.free().intersection(allowed) } else { CpuSet::default() };
        (retained, free)
    }

    /// Returns a container's exclusive CPUs, or `None` if it uses the shared pool.
    pub fn exclusive(&self, uid: &str, container: &str) -> Option<&CpuSet> {
        self.assignments.get(uid)?.get(container).filter(|cpus| !cpus.is_empty())
    }

    /// Releases a pod's CPUs and returns whether it had any.
    pub fn release(&mut self, uid: &str) -> bool {
        self.confinements.remove(uid);
        self.assignments.remove(uid).is_some()
    }

    /// Returns the CPUs that can be assigned exclusively.
    pub fn allocatable(&self) -> CpuSet {
        self.assignable(self.topology.all())
    }

    /// Returns the CPUs that all other containers share. If no others remain, this is the reserved set, even with
    /// strict reservation.
    pub fn shared(&self) -> CpuSet {
        let all_cpus = self.topology.all().clone();
        let remaining = self
            .assignments
            .values()
            .flat_map(BTreeMap::values)
            .fold(all_cpus, |remaining, exclusive| remaining.difference(exclusive));
        let unreserved = remaining.difference(&self.reserved);
        if self.options.strict_reservation && !unreserved.is_empty() { unreserved } else { remaining }
    }

    fn free(&self) -> CpuSet {
        self.assignable(&self.shared())
    }

    /// Returns the subset of `cpus` that can be assigned exclusively.
    fn assignable(&self, cpus: &CpuSet) -> CpuSet {
        let unreserved = cpus.difference(&self.reserved);
        if self.options.whole_cores { self.topology.in_whole_cores(&unreserved) } else { unreserved }
    }
}

/// Returns the number of exclusive CPUs that a container is entitled to.
pub(crate) fn exclusive_cpu_count(spec: &PodSpec, container: &Container) -> usize {
    let requests = container.resources.as_ref().and_then(|resources| resources.requests.as_ref());
    let milli = requests.and_then(|requests| requests.get("cpu")).map_or(0, milli);
    let is_entitled = allows_exclusive_resources(spec) && milli % 1000 == 0;
    if is_entitled { usize::try_from(milli / 1000).unwrap_or(0) } else { 0 }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pool() -> CpuPool {
        let cores = (0..4).map(|core| [core, core + 4].into_iter().collect());
        CpuPool::new(CpuTopology::new("0-7".parse().unwrap(), Vec::new(), cores.collect()), &"0,4".parse().unwrap())
    }

    fn container(name: &str, cpu: &str) -> Value {
        json!({"name": name, "resources": {"requests": {"cpu": cpu, "memory": "1Gi"}, "limits": {"cpu": cpu, "memory": "1Gi"}}})
    }

    fn spec(containers: Value) -> PodSpec {
        serde_json::from_value(json!({"containers": containers})).unwrap()
    }

    fn allocate(pool: &mut CpuPool, uid: &str, spec: &PodSpec, name: &str) -> Result<String, String> {
        let mut all_containers = spec.init_containers.iter().flatten().chain(&spec.containers);
        let container = all_containers.find(|container| container.name == name).unwrap();
        pool.allocate(uid, spec, container).map(|cpus| cpus.to_string()).map_err(|shortage| shortage.to_string())
    }

    #[test]
    fn exclusive_cpus_require_a_guaranteed_pod_and_an_integer_request() {
        let mut pool = pool();
        let mut burstable = spec(json!([container("a", "2")]));
        burstable.containers.push(Container { name: "b".to_owned(), ..Container::default() });
        assert_eq!(allocate(&mut pool, "burstable", &burstable, "a"), Ok(String::new()));
        let guaranteed = spec(json!([container("a", "2"), container("b", "1500m")]));
        assert_eq!(allocate(&mut pool, "u", &guaranteed, "a"), Ok("1,5".to_owned()));
        assert_eq!(allocate(&mut pool, "u", &guaranteed, "b"), Ok(String::new()));
        assert_eq!((pool.shared().to_string(), pool.allocatable().to_string()), ("0,2-4,6-7".into(), "1-3,5-7".into()));
    }

    #[test]
    fn restarted_container_keeps_its_cpus() {
        let (mut pool, two_cpu_pod) = (pool(), spec(json!([container("a", "2")])));
        pool.adopt("u", "a", &"3,7".parse().unwrap());
        assert_eq!(allocate(&mut pool, "u", &two_cpu_pod, "a"), Ok("3,7".to_owned()));
        assert_eq!(allocate(&mut pool, "v", &two_cpu_pod, "a"), Ok("1,5".to_owned()));
        let four_cpu_pod = spec(json!([container("a", "4")]));
        let shortage = "cpu: 4 exclusive CPUs requested, 2 available on this node";
        assert_eq!(allocate(&mut pool, "w", &four_cpu_pod, "a"), Err(shortage.to_owned()));
        assert!(pool.release("u") && !pool.release("u"));
        assert_eq!(allocate(&mut pool, "w", &four_cpu_pod, "a"), Ok("2-3,6-7".to_owned()));
    }

    #[test]
    fn containers_reuse_the_cpus_of_init_containers() {
        let mut pool = pool();
        let mut spec = spec(json!([container("a", "2"), container("b", "2"), container("c", "2")]));
        spec.init_containers = serde_json::from_value(json!([container("init", "4")])).unwrap();
        for sandbox in ["the first", "another"] {
            let allocated = ["init", "a", "b", "c"].map(|name| allocate(&mut pool, "u", &spec, name).unwrap());
            assert_eq!(allocated, ["1-2,5-6", "1,5", "2,6", "3,7"], "{sandbox}");
        }
    }

    #[test]
    fn first_cpu_is_reserved_by_default() {
        let pool = CpuPool::new(CpuTopology::new("2-3".parse().unwrap(), Vec::new(), Vec::new()), &CpuSet::default());
        assert_eq!(pool.allocatable().to_string(), "3");
    }

    #[test]
    fn full_pcpus_only_allocates_whole_cores() {
        let cores = (0..4).map(|core| [core, core + 4].into_iter().collect());
        let topology = CpuTopology::new("0-7".parse().unwrap(), Vec::new(), cores.collect());
        let options = CpuOptions { whole_cores: true, ..CpuOptions::default() };
        let mut pool = CpuPool::new(topology, &CpuSet::default()).with_options(options);
        assert_eq!(pool.allocatable().to_string(), "1-3,5-7", "the first core has a reserved CPU");
        let (two, three) = (spec(json!([container("a", "2")])), spec(json!([container("a", "3")])));
        let partial_core = "cpu: 3 requested, but this node allocates only whole cores of 2 threads each".to_owned();
        assert_eq!([pool.check(&two), pool.check(&three)].map(|checked| checked.is_ok()), [true, false]);
        assert_eq!(allocate(&mut pool, "u", &three, "a"), Err(partial_core));
        pool.adopt("older", "a", &"2".parse().unwrap());
        let one_cpu_pod = spec(json!([container("a", "1")]));
        assert_eq!(
            allocate(&mut pool, "older", &one_cpu_pod, "a"),
            Ok("2".to_owned()),
            "a container may restart with its previous CPUs"
        );
        let allocated = ["u", "v", "w"].map(|uid| allocate(&mut pool, uid, &two, "a"));
        let shortage = "cpu: 2 exclusive CPUs requested, 0 available on this node";
        assert_eq!(allocated, [Ok("1,5".to_owned()), Ok("3,7".to_owned()), Err(shortage.to_owned())]);
    }

    #[test]
    fn strict_reservation_excludes_reserved_cpus_from_the_shared_pool() {
        let options = CpuOptions { strict_reservation: true, ..CpuOptions::default() };
        let mut pool = pool().with_options(options);
        assert_eq!(pool.shared().to_string(), "1-3,5-7");
        let (two_cpu_pod, four_cpu_pod) = (spec(json!([container("a", "2")])), spec(json!([container("a", "4")])));
        assert_eq!(allocate(&mut pool, "u", &two_cpu_pod, "a"), Ok("1,5".to_owned()));
        assert_eq!(pool.shared().to_string(), "2-3,6-7");
        assert_eq!(allocate(&mut pool, "v", &four_cpu_pod, "a"), Ok("2-3,6-7".to_owned()));
        assert_eq!(pool.shared().to_string(), "0,4", "the shared pool must not be empty");
    }
}
