//! Tests PodDisruptionBudgets against a real registry: the controller and the eviction API keep one count.

use super::*;

async fn evict(master: &Master, pod: &Value) -> Result<(), xebec_model::Status> {
    let name = pod["metadata"]["name"].as_str().unwrap();
    let eviction = target("pods", Some("default"), name).subresource(xebec_model::Subresource::Eviction);
    master.fixture.create(&eviction, json!({"metadata": {"name": name}})).await.map(drop)
}

#[tokio::test]
async fn budget_allows_one_eviction_at_a_time() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    deploy(&master, 2).await;
    master.wait_until("two pods are bound", |master| master.bound() == 2).await;
    let budget = json!({"spec": {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "web"}}}});
    master.fixture.create(&target("poddisruptionbudgets", Some("default"), "web"), budget).await.unwrap();
    let allowed = |master: &Master| master.objects("poddisruptionbudgets")[0]["status"]["disruptionsAllowed"].clone();
    let is_reconciled = |m: &Master| m.objects("poddisruptionbudgets")[0]["status"]["expectedPods"] == 2;
    master.wait_until("the budget is reconciled", is_reconciled).await;
    assert_eq!(allowed(&master), 0, "no pod is ready");
    let pods = master.objects("pods");
    for pod in &pods {
        become_ready(&master, pod).await;
    }
    master.wait_until("one disruption is allowed", |master| allowed(master) == 1).await;
    evict(&master, &pods[0]).await.unwrap();
    let evicted = master.pod(pods[0]["metadata"]["name"].as_str().unwrap());
    assert!(
        xebec_model::meta::conditions::is_true(&evicted, "DisruptionTarget"),
        "the evicted pod has the DisruptionTarget condition: {evicted}"
    );
    assert_eq!(evict(&master, &pods[1]).await.unwrap_err().code, 429);
    master.wait_until("a replacement pod is created", |master| master.objects("pods").len() == 3).await;
    let is_new = |pod: &&Value| pods.iter().all(|old| old["metadata"]["uid"] != pod["metadata"]["uid"]);
    become_ready(&master, master.objects("pods").iter().find(is_new).unwrap()).await;
    master.wait_until("another disruption is allowed", |master| allowed(master) == 1).await;
    evict(&master, &pods[1]).await.unwrap();
}
