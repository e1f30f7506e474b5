//! What is recorded, and who may read it.

use xebec_model::Subresource;
use xebec_proto::v1;

use super::*;

const CONTROLLERS: &str = "system:kube-controller-manager";

async fn lines(history: &History, user: &str, request: ListHistoryRequest) -> Vec<String> {
    let line = |record: &JournalRecord| {
        let name = keys::parse(&record.key).unwrap().name;
        format!("{} {:?} {name} {}", record.user, record.action(), record.message).trim().to_owned()
    };
    list(history, &cx_of(user), request).await.0.iter().map(line).collect()
}

fn about(resource: &str, namespace: &str, name: &str) -> ListHistoryRequest {
    let target =
        v1::Target { resource: resource.into(), namespace: namespace.into(), name: name.into(), ..Default::default() };
    ListHistoryRequest { target: Some(target), ..Default::default() }
}

#[tokio::test]
async fn changes_are_listed_with_their_users_and_filtered() {
    let cluster = Cluster::new().await;
    let history = &cluster.history;
    cluster.set("a", "1").await;
    cluster.set("ab", "1").await;
    cluster.write("bob", &config_map("a"), json!({"metadata": {"labels": {"tier": "db"}}})).await;
    cluster.write("bob", &target("leases", Some("default"), "lock"), json!({})).await;
    cluster.write(CONTROLLERS, &config_map("root-ca"), json!({})).await;
    cluster.api.registry.delete_if_exists(&cx_of(CONTROLLERS), &config_map("ab")).await.unwrap();
    let as_jane = cx().impersonated_by(Some(cx_of("bob").user));
    cluster.api.registry.delete_if_exists(&as_jane, &config_map("a")).await.unwrap();
    let since_ms = cluster.set_after(60, "late", "1");

    assert_eq!(
        lines(history, "jane", about("configmaps", "default", "a")).await,
        ["jane Created a", "bob Changed a", "jane Deleted a"]
    );
    let by =
        |user: &str, include_routine| ListHistoryRequest { user: user.into(), include_routine, ..Default::default() };
    assert_eq!(lines(history, "jane", by("bob", true)).await, ["bob Changed a", "jane Deleted a"]);
    assert_eq!(lines(history, "jane", by(CONTROLLERS, false)).await, [format!("{CONTROLLERS} Deleted ab")]);
    assert_eq!(lines(history, "jane", by(CONTROLLERS, true)).await.len(), 2);
    assert_eq!(
        lines(history, "jane", ListHistoryRequest { since_ms, ..Default::default() }).await,
        ["jane Created late"]
    );
    // Written without a stamp, as by a master of an earlier release.
    assert_eq!(lines(history, "jane", about("namespaces", "", "")).await, ["Created default"]);
    assert_eq!(history.list(&jane(), about("events", "", "")).await.unwrap_err().code, 400);
}

#[tokio::test]
async fn unstamped_write_is_not_dated_after_the_next_one() {
    let cluster = Cluster::new().await;
    let time_ms = cluster.set_after(-60, "a", "1");
    assert_eq!(text_at(&cluster.history, &config_map("a"), Moment::TimeMs(time_ms)).await.unwrap(), "1");
}

#[tokio::test]
async fn status_is_recorded_only_for_crashes_evictions_and_lost_nodes() {
    let cluster = Cluster::new().await;
    let web = target("pods", Some("default"), "web");
    let node = target("nodes", None, "n1");
    cluster.write("jane", &web, pod()).await;
    cluster.write("jane", &node, json!({})).await;
    let exit = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled", "finishedAt": "2030-01-01T00:00:00Z"}});
    let container = |state: &Value, last: &Value| {
        let status = json!({"name": "app", "image": "app:1", "imageID": "", "ready": false, "restartCount": 0, "state": state, "lastState": last});
        json!({"containerStatuses": [status]})
    };
    let condition =
        |name: &str, status: &str| json!({"conditions": [{"type": name, "status": status, "message": "cause"}]});
    for (object, status) in [
        (&web, json!({"phase": "Running"})),
        (&web, container(&exit, &json!({}))),
        (&web, container(&json!({"running": {}}), &exit)),
        (&node, condition("Ready", "True")),
        (&node, condition("Ready", "Unknown")),
        (&web, condition("DisruptionTarget", "True")),
        (&web, json!({"phase": "Failed", "reason": "Evicted"})),
        (&node, condition("Ready", "True")),
    ] {
        cluster.write("agent", &object.clone().subresource(Subresource::Status), json!({"status": status})).await;
    }
    assert_eq!(
        lines(&cluster.history, "jane", ListHistoryRequest { user: "agent".into(), ..Default::default() }).await,
        [
            "agent Crashed web container app exited with code 137 (OOMKilled)",
            "agent Lost n1 cause",
            "agent Evicted web cause",
            "agent Returned n1"
        ]
    );
}

#[tokio::test]
async fn role_covers_its_kinds_in_its_namespace_since_that_was_created() {
    let cluster = Cluster::new().await;
    let shop = target("namespaces", None, "shop");
    let former = target("configmaps", Some("shop"), "former");
    cluster.write("jane", &shop, json!({})).await;
    let of_former_tenant = cluster.write("jane", &former, json!({})).await;
    cluster.api.registry.delete_if_exists(&cx(), &former).await.unwrap();
    let delete = Op::Delete { key: keys::object(shop.kind, None, "shop") };
    cluster.api.store.apply(Body::Txn(Txn { success: vec![delete], ..Txn::default() }));
    cluster.write("jane", &shop, json!({})).await;
    let own = cluster.write("jane", &target("configmaps", Some("shop"), "own"), json!({})).await;
    let secret = cluster.write("jane", &target("secrets", Some("shop"), "key"), json!({})).await;
    let foreign = cluster.set("foreign", "1").await;

    let history = &cluster.history;
    assert_eq!(lines(history, "tenant", Default::default()).await, ["jane Created own"]);
    let tenant = RequestContext::new(cx_of("tenant").user, deadline());
    assert_eq!(history.list(&tenant, about("secrets", "shop", "")).await.unwrap_err().code, 403);
    assert_eq!(history.entry(&tenant, own).await.unwrap().target.unwrap().name, "own");
    for revision in [of_former_tenant, secret, foreign, u64::MAX] {
        assert_eq!(history.entry(&tenant, revision).await.unwrap_err().code, 404);
    }
    for (object, revision) in [(former, of_former_tenant), (config_map("foreign"), foreign)] {
        let read = history.read_at(&tenant, &object, &ListOptions::default(), Moment::Revision(revision)).await;
        assert_eq!(read.unwrap_err().code, 403);
    }
    assert_eq!(history.erase(&cx_of("denied-user"), &config_map("foreign")).await.unwrap_err().code, 403);
}

#[tokio::test]
async fn secrets_are_stored_encrypted_and_listed_masked() {
    let cluster = Cluster::new().await;
    let secret = target("secrets", Some("default"), "key");
    let body = json!({"metadata": {"annotations": {"copy": "b2xk"}}, "data": {"text": "b2xk", "same": "b2xk"}});
    let first = cluster.write("jane", &secret, body).await;
    cluster.write("jane", &secret, json!({"data": {"text": "bmV3"}})).await;
    cluster.compact();
    let second = cluster.master("second", config());
    fill(&second, &cluster.history).await;
    for history in [&cluster.history, &second] {
        let listed = everything(history).await.0;
        let seen = format!("{listed:?} {:?}", stored(history));
        assert!(!seen.contains("\"b2xk") && !seen.contains("\"bmV3"), "{seen}");
        let after: Value = serde_json::from_slice(&listed.last().unwrap().after).unwrap();
        assert_eq!(after["data"], json!({"same": "***", "text": "*** (new)"}));
        assert_eq!(text_at(history, &secret, Moment::Revision(first)).await.unwrap(), "b2xk");
    }
}

#[tokio::test]
async fn erasure_reaches_a_master_that_was_down_and_is_not_copied_back() {
    let cluster = Cluster::new().await;
    let leaked = cluster.set("a", "password").await;
    cluster.set("b", "kept").await;
    cluster.set("a", "fixed").await;
    let down = cluster.master("down", config());
    let stale = down.copy(v1::RevisionRange { after: 0, through: u64::MAX }).await.unwrap();
    cluster.history.erase(&cx_of("admin"), &config_map("a")).await.unwrap();
    cluster.compact();
    let new = cluster.master("new", config());
    new.journal.record().unwrap();
    assert!(new.fill(stale).await.unwrap());
    for history in [&cluster.history, &down, &new] {
        assert!(!format!("{:?}", stored(history)).contains("password"));
        fill(history, &cluster.history).await;
        assert_eq!(lines(history, "jane", about("configmaps", "", "")).await, ["jane Created b", "admin Erased a"]);
        assert_eq!(text_at(history, &config_map("a"), Moment::Revision(leaked)).await, Err(410));
        assert_eq!(text_at(history, &config_map("a"), Moment::Revision(leaked + 3)).await.unwrap(), "fixed");
    }
}
