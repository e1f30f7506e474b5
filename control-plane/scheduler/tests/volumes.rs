//! Volume scheduling: where pods with claims are placed, and which updates are written for the claims.

// Tests may panic on unexpected errors.
#![allow(clippy::unwrap_used)]

use serde_json::{Value, json};
use xebec_model::Object;
use xebec_scheduler::{Candidate, ClaimKey, Decision, PodRequirements, Snapshot, VolumeClaimant, Volumes};

#[derive(Default)]
struct Cluster {
    snapshot: Snapshot,
    volumes: Volumes,
}

impl Cluster {
    /// Returns two nodes; the second has a local-path directory.
    fn new() -> Cluster {
        let mut cluster = Cluster::default();
        for (name, annotations) in [("n1", json!({})), ("n2", json!({"xebec.dev/local-path-directory": "/data"}))] {
            cluster.put(
                "v1",
                "Node",
                json!({"metadata": {"name": name, "labels": {"host": name}, "annotations": annotations},
                "status": {"allocatable": {"pods": "9"}, "conditions": [{"type": "Ready", "status": "True"}]}}),
            );
        }
        cluster
    }

    fn put(&mut self, version: &str, kind: &str, mut object: Value) {
        (object["apiVersion"], object["kind"]) = (json!(version), json!(kind));
        let object = Object::from_value(object).unwrap();
        let meta = object.meta();
        match kind {
            "Node" => {
                self.snapshot.apply_node(&meta.name, &meta.labels, object.node().unwrap());
            }
            "PersistentVolume" => drop(self.volumes.apply_volume(&meta.name, Some(&object)).unwrap()),
            "StorageClass" => self.volumes.apply_class(&meta.name, Some(&object)).unwrap(),
            "CSIDriver" => self.volumes.apply_driver(&meta.name, Some(&object)).unwrap(),
            "CSINode" => self.volumes.apply_node_drivers(&meta.name.as_str().into(), Some(&object)).unwrap(),
            "CSIStorageCapacity" => self.volumes.apply_capacity(key(&meta.name), Some(&object)).unwrap(),
            _ => self.volumes.apply_claim(&key(&meta.name), Some(&object)).unwrap(),
        }
    }

    fn class(&mut self, provisioner: &str, mode: &str) {
        let class = json!({"metadata": {"name": "disk"}, "provisioner": provisioner, "volumeBindingMode": mode});
        self.put("storage.k8s.io/v1", "StorageClass", class);
    }

    fn claim(&mut self, name: &str, size: &str, annotations: Value, volume: Option<&str>) {
        let spec = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": "disk", "volumeName": volume,
            "resources": {"requests": {"storage": size}}});
        let claim = json!({"metadata": {"name": name, "namespace": "shop", "uid": name, "annotations": annotations}, "spec": spec});
        self.put("v1", "PersistentVolumeClaim", claim);
    }

    fn volume(&mut self, name: &str, size: &str, node: &str) {
        let host = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": [node]}]});
        let spec = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": "disk", "capacity": {"storage": size},
            "local": {"path": "/disk"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [host]}}});
        let volume = json!({"metadata": {"name": name}, "spec": spec, "status": {"phase": "Available"}});
        self.put("v1", "PersistentVolume", volume);
    }

    /// Adds a claim bound to a volume of the CSI driver `d` that all nodes can access.
    fn csi_claim(&mut self, name: &str) {
        let spec = json!({"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
            "csi": {"driver": "d", "volumeHandle": name}, "claimRef": {"namespace": "shop", "name": name, "uid": name}});
        self.put("v1", "PersistentVolume", json!({"metadata": {"name": name}, "spec": spec}));
        self.claim(name, "1Gi", json!({"pv.kubernetes.io/bind-completed": "yes"}), Some(name));
    }

    /// Asserts the node that a pod with these claims gets, and the volumes chosen there.
    fn check(&mut self, claims: &[&str], expect: &str) {
        let claims: Vec<ClaimKey> = claims.iter().map(|name| key(name)).collect();
        let pod = VolumeClaimant { uid: "pod", claims: &claims };
        let found = match self.volumes.needs(pod) {
            Err(message) => message,
            Ok(volumes) => self
                .schedule_and_describe(pod, &PodRequirements { volumes: volumes.into(), ..PodRequirements::default() }),
        };
        assert_eq!(found, expect);
        self.snapshot.remove_pod("pod");
    }

    fn schedule(&mut self, demand: &PodRequirements, spec: Value) -> Decision {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod", "uid": "pod"}, "spec": spec});
        let pod = Object::from_value(pod).unwrap();
        self.snapshot.schedule(&[Candidate { demand, ..Candidate::new(&pod).unwrap() }]).remove(0)
    }

    fn schedule_and_describe(&mut self, pod: VolumeClaimant<'_>, demand: &PodRequirements) -> String {
        match self.schedule(demand, json!({"containers": [], "preemptionPolicy": "Never"})) {
            Decision::Bind { node } => format!("{node}{}", self.chosen(pod, demand, &node)),
            Decision::Unfit { why, .. } => why.to_string().split(" preemption: ").next().unwrap().to_owned(),
            other => format!("{other:?}"),
        }
    }

    fn chosen(&self, pod: VolumeClaimant<'_>, demand: &PodRequirements, node: &str) -> String {
        let choices = self.volumes.choices(pod, &demand.volumes, self.snapshot.node_by_name(node).unwrap());
        let Some(choices) = choices else { return ", bound".to_owned() };
        choices
            .iter()
            .map(|choice| format!(", {} {}", choice.claim.1, choice.volume.as_deref().unwrap_or("to be provisioned")))
            .collect()
    }
}

fn key(claim: &str) -> ClaimKey {
    ("shop".into(), claim.into())
}

#[test]
fn bound_claim_restricts_its_pod_to_the_volumes_nodes() {
    let mut cluster = Cluster::new();
    cluster.volume("v", "1Gi", "n2");
    cluster.claim("data", "1Gi", json!({"pv.kubernetes.io/bind-completed": "yes"}), Some("v"));
    cluster.check(&["data"], "n2, bound");
    cluster.volume("v", "1Gi", "n3");
    cluster.check(&["data"], "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity.");
    cluster.volumes.apply_volume("v", None).unwrap();
    cluster.check(&["data"], "persistentvolumeclaim \"data\" bound to non-existent persistentvolume \"v\"");
}

#[test]
fn provisioning_respects_allowed_topologies() {
    let mut cluster = Cluster::new();
    cluster.claim("data", "1Gi", json!({}), None);
    let mut check = |host: &str, expect: &str| {
        let class = json!({"metadata": {"name": "disk"}, "provisioner": "d", "volumeBindingMode": "WaitForFirstConsumer",
            "allowedTopologies": [{"matchLabelExpressions": [{"key": "host", "values": [host]}]}]});
        cluster.put("storage.k8s.io/v1", "StorageClass", class);
        cluster.check(&["data"], expect);
    };
    check("n2", "n2, data to be provisioned");
    check("n3", "0/2 nodes are available: 2 node(s) didn't find available persistent volumes to bind.");
}

#[test]
fn volume_zone_labels_restrict_the_node() {
    const ZONE: &str = "topology.kubernetes.io/zone";
    let mut cluster = Cluster::new();
    let node = |name: &str, labels: Value| {
        let status = json!({"allocatable": {"pods": "9"}, "conditions": [{"type": "Ready", "status": "True"}]});
        json!({"metadata": {"name": name, "labels": labels}, "status": status})
    };
    cluster.put("v1", "Node", node("n1", json!({ZONE: "a"})));
    cluster.put("v1", "Node", node("n2", json!({ZONE: "b"})));
    cluster.csi_claim("data");
    for (label, zone, expect) in [
        (ZONE, "b", "n2, bound"),
        (ZONE, "c__a", "n1, bound"),
        ("failure-domain.beta.kubernetes.io/zone", "b", "n2, bound"),
        (ZONE, "c", "0/2 nodes are available: 2 node(s) had no available volume zone."),
    ] {
        let volume = json!({"metadata": {"name": "data", "labels": {label: zone}}, "spec": {}});
        cluster.put("v1", "PersistentVolume", volume);
        cluster.check(&["data"], expect);
    }
    cluster.put("v1", "Node", node("nowhere", json!({})));
    cluster.check(&["data"], "nowhere, bound");
}

#[test]
fn missing_or_unbound_immediate_claim_blocks_the_pod() {
    let mut cluster = Cluster::new();
    cluster.check(&["data"], "persistentvolumeclaim \"data\" not found");
    cluster.class("example.com/disks", "Immediate");
    cluster.claim("data", "1Gi", json!({}), None);
    cluster.check(&["data"], "pod has unbound immediate PersistentVolumeClaims");
}

#[test]
fn claims_of_one_pod_get_volumes_of_one_node() {
    let mut cluster = Cluster::new();
    cluster.class("kubernetes.io/no-provisioner", "WaitForFirstConsumer");
    cluster.claim("a", "1Gi", json!({}), None);
    cluster.claim("b", "1Gi", json!({}), None);
    cluster.volume("alone", "1Gi", "n1");
    cluster.check(&["a", "b"], "0/2 nodes are available: 2 node(s) didn't find available persistent volumes to bind.");
    cluster.volume("large", "5Gi", "n2");
    cluster.volume("right", "2Gi", "n2");
    cluster.check(&["a", "b"], "n2, a right, b large");
}

#[test]
fn pre_bound_volume_counts_only_if_it_matches_the_claim() {
    let mut cluster = Cluster::new();
    cluster.class("xebec.dev/local-path", "WaitForFirstConsumer");
    cluster.claim("data", "2Gi", json!({}), None);
    for (size, expect) in [("2Gi", "n1"), ("1Gi", "n2, data to be provisioned")] {
        let host = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": ["n1"]}]});
        let spec = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": "disk", "capacity": {"storage": size},
            "claimRef": {"namespace": "shop", "name": "data"}, "local": {"path": "/disk"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [host]}}});
        cluster.put("v1", "PersistentVolume", json!({"metadata": {"name": "v"}, "spec": spec}));
        cluster.check(&["data"], expect);
    }
}

#[test]
fn local_path_volumes_need_a_node_with_a_local_path_directory() {
    let mut cluster = Cluster::new();
    cluster.class("xebec.dev/local-path", "WaitForFirstConsumer");
    cluster.claim("data", "1Gi", json!({}), None);
    cluster.check(&["data"], "n2, data to be provisioned");
    cluster.claim("data", "1Gi", json!({"volume.kubernetes.io/selected-node": "n1"}), None);
    cluster.check(&["data"], "n1");
    let source = json!({"kind": "PersistentVolumeClaim", "name": "other"});
    let spec = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": "disk", "dataSource": source});
    cluster.put("v1", "PersistentVolumeClaim", json!({"metadata": {"name": "copy", "uid": "copy"}, "spec": spec}));
    cluster.check(&["copy"], "0/2 nodes are available: 2 node(s) didn't find available persistent volumes to bind.");
}

#[test]
fn holder_of_a_read_write_once_pod_claim_can_be_preempted() {
    let mut cluster = Cluster::new();
    cluster.csi_claim("data");
    let spec = json!({"accessModes": ["ReadWriteOncePod"], "volumeName": "data"});
    let annotations = json!({"pv.kubernetes.io/bind-completed": "yes"});
    let meta = json!({"name": "data", "namespace": "shop", "uid": "data", "annotations": annotations});
    cluster.put("v1", "PersistentVolumeClaim", json!({"metadata": meta, "spec": spec}));
    for name in ["bystander", "holder"] {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "shop", "uid": name},
            "spec": {"nodeName": "n2", "priority": 5, "containers": []}});
        let pod = Object::from_value(pod).unwrap();
        cluster.snapshot.apply_pod(pod.meta(), pod.pod().unwrap());
    }
    let claims = [key("data")];
    cluster.volumes.occupy(VolumeClaimant { uid: "holder", claims: &claims }, &"n2".into());
    let decide = |cluster: &mut Cluster, priority: i32| {
        let volumes = cluster.volumes.needs(VolumeClaimant { uid: "pod", claims: &claims }).unwrap().into();
        let demand = PodRequirements { volumes, ..PodRequirements::default() };
        cluster.schedule(&demand, json!({"containers": [], "priority": priority}))
    };
    let Decision::Unfit { why, .. } = decide(&mut cluster, 5) else { panic!("no pod has a lower priority") };
    let message = "0/2 nodes are available: 2 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod \
                access mode already in-use by another pod. preemption: 0/2 nodes are available: 2 No preemption \
                victims found for incoming pod.";
    assert_eq!(why.to_string(), message);
    let Decision::Preempt { node, victims, .. } = decide(&mut cluster, 10) else {
        panic!("preemption can free the claim")
    };
    let victims: Vec<&str> = victims.iter().map(|victim| victim.name.as_str()).collect();
    assert_eq!((&*node, victims), ("n2", vec!["holder"]));
    assert_eq!(decide(&mut cluster, 10), Decision::Wait, "no further victim while the first terminates");
    cluster.volumes.vacate("holder");
    cluster.snapshot.remove_pod("holder");
    assert_eq!(decide(&mut cluster, 10), Decision::Bind { node: "n2".into() });
}

#[test]
fn csi_volume_limit_is_enforced() {
    let mut cluster = Cluster::new();
    ["a", "b", "c"].into_iter().for_each(|name| cluster.csi_claim(name));
    for (node, claim) in [("n1", "a"), ("n2", "b")] {
        let driver = json!({"name": "d", "nodeID": node, "allocatable": {"count": 1}});
        let drivers = json!({"metadata": {"name": node}, "spec": {"drivers": [driver]}});
        cluster.put("storage.k8s.io/v1", "CSINode", drivers);
        cluster.volumes.occupy(VolumeClaimant { uid: node, claims: &[key(claim)] }, &node.into());
    }
    cluster.check(&["a"], "n1, bound");
    cluster.check(&["b"], "n2, bound");
    cluster.check(&["c"], "0/2 nodes are available: 2 node(s) exceed max volume count.");
    cluster.volumes.vacate("n2");
    cluster.check(&["c"], "n2, bound");
}

#[test]
fn provisioning_respects_csi_storage_capacity() {
    let mut cluster = Cluster::new();
    cluster.class("d", "WaitForFirstConsumer");
    cluster.claim("data", "2Gi", json!({}), None);
    let driver = json!({"metadata": {"name": "d"}, "spec": {"storageCapacity": true}});
    cluster.put("storage.k8s.io/v1", "CSIDriver", driver);
    cluster.check(&["data"], "0/2 nodes are available: 2 node(s) did not have enough free storage.");
    for (node, size) in [("n1", "1Gi"), ("n2", "2Gi")] {
        let capacity = json!({"metadata": {"name": node, "namespace": "shop"}, "storageClassName": "disk",
            "capacity": size, "nodeTopology": {"matchLabels": {"host": node}}});
        cluster.put("storage.k8s.io/v1", "CSIStorageCapacity", capacity);
    }
    cluster.check(&["data"], "n2, data to be provisioned");
}
