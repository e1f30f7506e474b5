//! Tests of how objects are prepared and validated on create and update.

use serde_json::{Value, json};
use xebec_model::Subresource;

use crate::{defaulted, kind};

fn stored(kind_name: &str, text: &str) -> Value {
    let mut object = defaulted(kind_name, text);
    object["metadata"]["uid"] = json!("u1");
    kind(kind_name).prepare_create(&mut object);
    object
}

const DEPLOYMENT: &str = "{metadata: {name: web}, spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: i}]}}}, status: {replicas: 9}}";
const POD: &str = "{metadata: {name: web}, spec: {containers: [{name: c, image: 'i:1'}]}}";

fn update(kind_name: &str, old: &Value, change: impl FnOnce(&mut Value)) -> (Value, String) {
    let mut new = old.clone();
    change(&mut new);
    kind(kind_name).prepare_update(&mut new, old);
    let errors: Vec<String> = kind(kind_name).validate_update(&new, old).iter().map(ToString::to_string).collect();
    (new, errors.join("\n"))
}

#[test]
fn create_resets_status_and_sets_generation_1() {
    let deployment = stored("deploy", DEPLOYMENT);
    assert_eq!(deployment["metadata"]["generation"], 1);
    assert_eq!(deployment["status"], json!({}));
    let pod = stored("po", POD);
    assert_eq!(pod["status"], json!({ "phase": "Pending", "qosClass": "BestEffort" }));
    let node = stored("no", "{metadata: {name: n1}, status: {capacity: {cpu: 2}}}");
    assert_eq!(node["status"]["capacity"]["cpu"], "2");
}

#[test]
fn node_pod_cidrs_are_immutable_but_a_second_can_be_added() {
    let old = stored("no", "{metadata: {name: n1}, spec: {podCIDR: 10.42.1.0/24, podCIDRs: [10.42.1.0/24]}}");
    let (both, errors) = update("no", &old, |n| n["spec"]["podCIDRs"] = json!(["10.42.1.0/24", "fd00::/64"]));
    assert_eq!(errors, "");
    for ranges in [json!(["10.42.1.0/24"]), json!(["10.42.1.0/24", "fd00:1::/64"])] {
        let (_, errors) = update("no", &both, |n| n["spec"]["podCIDRs"] = ranges);
        assert!(errors.starts_with("spec.podCIDRs: Forbidden"), "{errors}");
    }
}

#[test]
fn claim_data_source_and_data_source_ref_default_to_each_other() {
    let claim = |field: &str, namespace: &str| {
        let source = format!("{{apiGroup: snapshots.example.com, kind: Snapshot, name: monday{namespace}}}");
        let size = "resources: {requests: {storage: 1Gi}}";
        stored(
            "pvc",
            &format!("{{metadata: {{name: a}}, spec: {{accessModes: [ReadWriteOnce], {size}, {field}: {source}}}}}"),
        )
    };
    for (field, other) in [("dataSource", "dataSourceRef"), ("dataSourceRef", "dataSource")] {
        let created = claim(field, "");
        assert_eq!(
            (&created["spec"][other], &created["spec"][other]["name"]),
            (&created["spec"][field], &json!("monday"))
        );
        // Earlier releases stored only one of the two fields.
        let mut before = created.clone();
        before["spec"].as_object_mut().unwrap().remove(other);
        let (after, errors) = update("pvc", &before, |claim| claim["metadata"]["labels"] = json!({ "x": "y" }));
        assert_eq!((&after["spec"], errors.as_str()), (&created["spec"], ""));
    }
    assert_eq!(claim("dataSourceRef", ", namespace: other")["spec"].get("dataSource"), None);
}

#[test]
fn only_spec_changes_increment_generation() {
    let old = stored("deploy", DEPLOYMENT);
    let (new, errors) = update("deploy", &old, |d| d["metadata"]["labels"] = json!({ "x": "y" }));
    assert_eq!((&new["metadata"]["generation"], errors.as_str()), (&json!(1), ""));
    let (new, errors) = update("deploy", &old, |d| d["spec"]["replicas"] = json!(3));
    assert_eq!((&new["metadata"]["generation"], errors.as_str()), (&json!(2), ""));
    let (new, _) = update("deploy", &old, |d| d["status"] = json!({ "replicas": 5 }));
    assert_eq!(new, old);
    let (new, _) = update("deploy", &old, |d| d["metadata"]["uid"] = json!("other"));
    assert_eq!(new["metadata"]["uid"], "u1");
}

#[test]
fn status_update_changes_only_status() {
    let old = stored("deploy", DEPLOYMENT);
    let mut new = old.clone();
    new["spec"]["replicas"] = json!(7);
    new["status"] = json!({ "replicas": 1 });
    new["metadata"]["annotations"] = json!({ "seen": "yes" });
    new["metadata"]["ownerReferences"] = json!([{}]);
    kind("deploy").prepare_status_update(&mut new, &old);
    assert_eq!(new["spec"], old["spec"]);
    assert_eq!(new["status"]["replicas"], 1);
    assert_eq!(new["metadata"]["annotations"]["seen"], "yes");
    assert_eq!(new["metadata"].get("ownerReferences"), None);
}

/// An object that an earlier release accepted can still be labeled, have its status updated and be deleted.
#[test]
fn existing_invalid_spec_is_tolerated_until_the_spec_changes() {
    let mut old = stored("po", "{metadata: {name: a}, spec: {containers: [{name: c, image: i}]}}");
    old["spec"]["containers"][0]["resources"]["requests"] = json!({ "example.com/gpu": "1" });
    let (_, errors) = update("po", &old, |pod| pod["metadata"]["labels"] = json!({ "x": "y" }));
    assert_eq!(errors, "");
    let (_, errors) = update("po", &old, |pod| pod["spec"]["activeDeadlineSeconds"] = json!(5));
    assert!(errors.contains("a limit must be set"), "{errors}");
}

#[test]
fn node_extended_resources_must_be_integers() {
    let mut old = stored("no", "{metadata: {name: a}}");
    old["status"]["capacity"] = json!({ "example.com/gpu": "1500m" });
    let errors_for = |amount: &str| {
        let mut new = old.clone();
        new["status"]["capacity"]["example.com/gpu"] = json!(amount);
        let errors = kind("no").validate_part_update(Subresource::Status, &new, &old);
        errors.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(errors_for("1500m"), Vec::<String>::new(), "an unchanged value is accepted");
    assert_eq!(errors_for("2"), Vec::<String>::new());
    assert_eq!(
        errors_for("2500m"),
        [r#"status.capacity[example.com/gpu]: Invalid value: "2500m": must be an integer"#]
    );
}

#[test]
fn workload_selector_is_immutable() {
    let old = stored("deploy", DEPLOYMENT);
    let (_, errors) = update("deploy", &old, |d| {
        d["spec"]["selector"]["matchLabels"] = json!({ "a": "c" });
        d["spec"]["template"]["metadata"]["labels"] = json!({ "a": "c" });
    });
    assert_eq!(errors, r#"spec.selector: Invalid value: {"matchLabels":{"a":"c"}}: field is immutable"#);
}

#[test]
fn most_of_a_pod_spec_is_immutable() {
    let old = stored("po", POD);
    let (_, errors) = update("po", &old, |p| p["spec"]["containers"][0]["image"] = json!("i:2"));
    assert_eq!(errors, "");
    let (_, errors) = update("po", &old, |p| p["spec"]["tolerations"] = json!([{ "key": "a", "operator": "Exists" }]));
    assert_eq!(errors, "");
    let (_, errors) = update("po", &old, |p| p["spec"]["nodeName"] = json!("n1"));
    assert!(errors.starts_with("spec: Forbidden: pod updates may only change"), "{errors}");
    let (_, errors) = update("po", &old, |p| p["spec"]["containers"] = json!([]));
    assert!(errors.contains("spec: Forbidden"), "{errors}");
}

#[test]
fn mirror_pod_spec_cannot_be_updated() {
    let mut old = stored("po", POD);
    let mirror_annotation = json!({ "kubernetes.io/config.mirror": "u1" });
    let (_, errors) = update("po", &old, |p| p["metadata"]["annotations"] = mirror_annotation.clone());
    assert!(errors.starts_with("metadata.annotations[kubernetes.io/config.mirror]: Forbidden"), "{errors}");
    old["metadata"]["annotations"] = mirror_annotation;
    let (_, errors) = update("po", &old, |p| p["metadata"]["labels"] = json!({ "x": "y" }));
    assert_eq!(errors, "");
    let (mut new, errors) = update("po", &old, |p| p["spec"]["containers"][0]["image"] = json!("i:2"));
    assert!(errors.starts_with("spec: Forbidden: a static pod can only be changed"), "{errors}");
    new["spec"]["ephemeralContainers"] = json!([{ "name": "debug", "image": "i" }]);
    let errors = kind("po").validate_part_update(Subresource::EphemeralContainers, &new, &old);
    assert_eq!(errors.to_string(), "Forbidden: static pods do not support ephemeral containers");
}

/// Queueing systems hold a pod with a scheduling gate, restrict its nodes, and then remove the gate.
#[test]
fn gated_pod_node_constraints_can_only_be_narrowed() {
    let term = |keys: &[&str]| {
        let expression = |key: &&str| json!({ "key": key, "operator": "Exists" });
        json!({ "matchExpressions": keys.iter().map(expression).collect::<Vec<_>>() })
    };
    let required = |terms: &[Value]| json!({ "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": { "nodeSelectorTerms": terms } } });
    let gated = "{metadata: {name: a}, spec: {schedulingGates: [{name: queue}], nodeSelector: {a: b}, containers: [{name: c, image: i}]}}";
    let mut old = stored("po", gated);
    let check = |old: &Value, edit: &dyn Fn(&mut Value), expect: &str| {
        let (_, errors) = update("po", old, |pod| edit(&mut pod["spec"]));
        assert!(errors.starts_with(expect) && errors.is_empty() == expect.is_empty(), "{errors}");
    };
    check(&old, &|spec| spec["nodeSelector"]["zone"] = json!("z1"), "");
    check(&old, &|spec| spec["nodeSelector"] = json!({ "a": "c" }), "spec.nodeSelector: Invalid value");
    check(&old, &|spec| spec["affinity"] = required(&[term(&["x"]), term(&["y"])]), "");
    old["spec"]["affinity"] = required(&[term(&["x"])]);
    check(&old, &|spec| spec["affinity"] = required(&[term(&["x", "y"])]), "");
    let terms = "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms";
    check(&old, &|spec| spec["affinity"] = required(&[term(&["y", "x"])]), &format!("{terms}[0]: Invalid value"));
    check(&old, &|spec| spec["affinity"] = required(&[term(&["x"]), term(&["y"])]), &format!("{terms}: Invalid value"));
    let anti_affinity = json!({ "requiredDuringSchedulingIgnoredDuringExecution": [{ "topologyKey": "zone" }] });
    check(&old, &|spec| spec["affinity"]["podAntiAffinity"] = anti_affinity.clone(), "spec: Forbidden");
    old["spec"].as_object_mut().unwrap().remove("schedulingGates");
    check(&old, &|spec| spec["nodeSelector"]["zone"] = json!("z1"), "spec: Forbidden");
}

#[test]
fn service_update_preserves_cluster_ip_and_node_ports() {
    let mut old = stored("svc", "{metadata: {name: web}, spec: {type: NodePort, ports: [{port: 80}]}}");
    old["spec"]["clusterIP"] = json!("10.43.0.9");
    old["spec"]["clusterIPs"] = json!(["10.43.0.9"]);
    old["spec"]["ports"][0]["nodePort"] = json!(30_080);
    let applied = defaulted("svc", "{metadata: {name: web}, spec: {type: NodePort, ports: [{port: 80}]}}");
    let (new, errors) = update("svc", &old, |s| s["spec"] = applied["spec"].clone());
    assert_eq!(errors, "");
    assert_eq!(new["spec"], old["spec"]);
    let (_, errors) = update("svc", &old, |s| s["spec"]["clusterIP"] = json!("10.43.0.10"));
    assert_eq!(errors, r#"spec.clusterIP: Invalid value: "10.43.0.10": field is immutable"#);
}

/// Regression: `kubectl patch svc web -p '{"spec":{"type":"ClusterIP"}}'` was rejected because of fields left over from
/// the old type.
#[test]
fn service_type_change_drops_fields_of_the_old_type() {
    let mut old =
        stored("svc", "{metadata: {name: web}, spec: {type: LoadBalancer, clusterIP: 10.43.0.9, ports: [{port: 80}]}}");
    old["spec"]["ports"][0]["nodePort"] = json!(30_080);
    let (new, errors) = update("svc", &old, |s| s["spec"]["type"] = json!("ClusterIP"));
    assert_eq!(errors, "");
    for dropped in ["externalTrafficPolicy", "allocateLoadBalancerNodePorts"] {
        assert_eq!(new["spec"].get(dropped), None, "{dropped}");
    }
    assert_eq!(new["spec"]["ports"][0].get("nodePort"), None);
    assert_eq!(new["spec"]["clusterIP"], "10.43.0.9");
    let (_, errors) = update("svc", &old, |s| {
        s["spec"]["type"] = json!("ClusterIP");
        s["spec"]["ports"][0]["nodePort"] = json!(30_081);
    });
    assert!(errors.contains("nodePort: Forbidden"), "{errors}");
    let (new, errors) = update("svc", &old, |s| {
        s["spec"]["type"] = json!("ExternalName");
        s["spec"]["externalName"] = json!("example.org");
    });
    assert_eq!((new["spec"].get("clusterIP"), errors.as_str()), (None, ""));
    let (reverted, errors) = update("svc", &new, |s| {
        s["spec"]["type"] = json!("ClusterIP");
        s["spec"]["externalName"] = Value::Null;
    });
    let families = (&reverted["spec"]["ipFamilies"], &reverted["spec"]["ipFamilyPolicy"]);
    assert_eq!((families, errors.as_str()), ((&json!(["IPv4"]), &json!("SingleStack")), ""));
}

#[test]
fn immutable_data_role_ref_and_name_cannot_change() {
    let old = stored("cm", "{metadata: {name: a}, immutable: true, data: {a: b}}");
    let (_, errors) = update("cm", &old, |m| m["data"]["a"] = json!("c"));
    assert_eq!(errors, "data: Forbidden: field is immutable when `immutable` is set");
    let old = stored("rolebinding", "{metadata: {name: a}, roleRef: {kind: Role, name: r}}");
    let (_, errors) = update("rolebinding", &old, |b| b["roleRef"]["name"] = json!("admin"));
    assert!(errors.ends_with("cannot change roleRef"), "{errors}");
    let old = stored("cm", "{metadata: {name: a}}");
    let (_, errors) = update("cm", &old, |m| m["metadata"]["name"] = json!("b"));
    assert_eq!(errors, r#"metadata.name: Invalid value: "b": field is immutable"#);
}

#[test]
fn terminating_object_rejects_new_finalizers() {
    let mut old = stored("cm", "{metadata: {name: a, finalizers: [x/a]}}");
    old["metadata"]["deletionTimestamp"] = json!("2030-01-01T00:00:00Z");
    let (_, errors) = update("cm", &old, |m| m["metadata"]["finalizers"] = json!(["x/a", "x/b"]));
    assert!(errors.starts_with("metadata.finalizers: Forbidden: no new finalizers can be added"), "{errors}");
    let (_, errors) = update("cm", &old, |m| m["metadata"]["finalizers"] = json!([]));
    assert_eq!(errors, "");
}

#[test]
fn grace_period_applies_only_to_scheduled_unfinished_pods() {
    let mut pod = stored("po", POD);
    assert_eq!(kind("po").grace_seconds(&pod), Some(0));
    pod["spec"]["nodeName"] = json!("n1");
    assert_eq!(kind("po").grace_seconds(&pod), Some(30));
    pod["status"]["phase"] = json!("Succeeded");
    assert_eq!(kind("po").grace_seconds(&pod), Some(0));
    assert_eq!(kind("cm").grace_seconds(&pod), None);
}

#[test]
fn scale_reads_and_writes_replicas() {
    let mut deployment = stored("deploy", DEPLOYMENT);
    let scale = xebec_kinds::scale::read(kind("deploy"), &deployment);
    assert_eq!((&scale["spec"]["replicas"], &scale["status"]["selector"]), (&json!(1), &json!("a=b")));
    xebec_kinds::scale::write(kind("deploy"), &mut deployment, &json!({ "spec": { "replicas": 4 } })).unwrap();
    assert_eq!(deployment["spec"]["replicas"], 4);
    for bad in [json!(-1), json!("x"), json!(1_i64 << 40)] {
        let status =
            xebec_kinds::scale::write(kind("deploy"), &mut deployment, &json!({ "spec": { "replicas": bad } }))
                .unwrap_err();
        assert_eq!(status.code, 422);
    }
}

#[test]
fn time_zone_in_the_wrong_case_is_rejected_unless_it_is_already_stored() {
    let cron_job = |zone: &str, schedule: &str| {
        let template = "{spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}}";
        let spec = format!("{{timeZone: {zone}, schedule: '{schedule}', jobTemplate: {template}}}");
        super::defaulted("cronjob", &format!("{{metadata: {{name: a}}, spec: {spec}}}"))
    };
    let kind = super::kind("cronjob");
    let stored = cron_job("asia/tokyo", "@daily");
    assert!(kind.validate_create(&stored).to_string().ends_with("so write Asia/Tokyo"));
    assert_eq!(kind.validate_update(&cron_job("asia/tokyo", "@hourly"), &stored).to_string(), "[]");
    assert!(!kind.validate_update(&cron_job("europe/berlin", "@daily"), &stored).is_empty());
}
