//! Tests StatefulSets and DaemonSets against a real registry: the objects that their controllers create are authorized,
//! valid and scheduled.

use super::*;

fn workload(app: &str, extra_spec: &Value) -> Value {
    let mut spec = json!({
        "selector": {"matchLabels": {"app": app}},
        "template": {
            "metadata": {"labels": {"app": app}}, "spec": {"containers": [{"name": "main", "image": "shop"}]},
        },
    });
    spec.as_object_mut().unwrap().extend(extra_spec.as_object().unwrap().clone());
    json!({"spec": spec})
}

async fn create(master: &Master, plural: &str, app: &str, extra_spec: &Value) {
    master.fixture.create(&target("serviceaccounts", Some("default"), "default"), json!({})).await.ok();
    master.fixture.create(&target(plural, Some("default"), app), workload(app, extra_spec)).await.unwrap();
}

async fn update_image(master: &Master, plural: &str, app: &str) {
    let containers = json!([{"name": "main", "image": "shop:2"}]);
    let body = json!({"spec": {"template": {"spec": {"containers": containers}}}});
    let patch = Patch { kind: PatchKind::Merge, body };
    let set = target(plural, Some("default"), app);
    master.fixture.registry.patch(&cx(), &set, &patch, &WriteOptions::default()).await.unwrap();
}

#[tokio::test]
async fn daemon_set_runs_a_pod_on_each_eligible_node() {
    let master = Master::start(&["n1", "n2"]).await;
    master.lead(1);
    create(&master, "daemonsets", "log", &json!({})).await;
    master.wait_until("two pods are bound", |master| master.bound() == 2).await;
    let taint =
        Patch { kind: PatchKind::Merge, body: json!({"spec": {"taints": [{"key": "k", "effect": "NoExecute"}]}}) };
    let node = target("nodes", None, "n1");
    master.fixture.registry.patch(&cx(), &node, &taint, &WriteOptions::default()).await.unwrap();
    let is_evicted = |pod: &Value| pod["spec"]["nodeName"] == "n1" && pod["metadata"]["deletionTimestamp"].is_string();
    master.wait_until("the pod on the tainted node is terminating", |m| m.objects("pods").iter().any(is_evicted)).await;
    let desires_one = |m: &Master| m.objects("daemonsets")[0]["status"]["desiredNumberScheduled"] == 1;
    master.wait_until("the tainted node is no longer counted as desired", desires_one).await;
    let nodes: Vec<Value> = master.objects("pods").iter().map(|pod| pod["spec"]["nodeName"].clone()).collect();
    assert!(nodes.contains(&json!("n1")) && nodes.contains(&json!("n2")) && nodes.len() == 2, "{nodes:?}");
}

#[tokio::test]
async fn stateful_set_scales_up_in_order_and_keeps_its_revisions() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    let resources = json!({"requests": {"storage": "1Gi"}});
    let claim =
        json!({"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": resources}});
    create(
        &master,
        "statefulsets",
        "db",
        &json!({"replicas": 2, "serviceName": "db", "volumeClaimTemplates": [claim]}),
    )
    .await;
    master.wait_until("the first pod exists", |m| m.objects("pods").len() == 1).await;
    assert_eq!(master.objects("persistentvolumeclaims")[0]["metadata"]["name"], "data-db-0");
    become_ready(&master, &master.objects("pods")[0]).await;
    master.wait_until("the second pod exists", |m| m.objects("pods").len() == 2).await;
    become_ready(&master, &master.objects("pods")[1]).await;
    let status = |m: &Master| m.objects("statefulsets")[0]["status"].clone();
    master.wait_until("both pods are available", |m| status(m)["availableReplicas"] == 2).await;
    let first = status(&master)["currentRevision"].clone();
    update_image(&master, "statefulsets", "db").await;
    let is_old = |pod: &Value| {
        let image = &pod["spec"]["containers"][0]["image"];
        pod["metadata"]["name"] == "db-1" && image == "shop" && pod["metadata"]["deletionTimestamp"].is_null()
    };
    let is_replaced = |m: &Master| !m.objects("pods").iter().any(is_old);
    master.wait_until("the pod with the highest ordinal is replaced first", is_replaced).await;
    assert_eq!(status(&master)["currentRevision"], first);
    let revisions: Vec<Value> =
        master.objects("controllerrevisions").iter().map(|revision| revision["revision"].clone()).collect();
    assert!(revisions.contains(&json!(1)) && revisions.contains(&json!(2)), "{revisions:?}");
}
