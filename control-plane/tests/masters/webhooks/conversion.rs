//! Conversion webhook tests, with a custom resource whose `v1` has a number in `spec.size` and whose `v2` has it as a
//! string in `spec.width`.

use serde_json::{Value, json};

use super::WebhookFixture;
use super::server::Reply;
use crate::support::*;

const CRDS_PATH: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const CRD_NAME: &str = "carts.shop.example";

pub(crate) async fn run(fixture: &WebhookFixture) {
    fixture.webhook.set_handler(|_, request| convert(request));
    let (code, body) = fixture.create(CRDS_PATH, definition(fixture, "v1")).await;
    assert_eq!(code, 201, "{body}");
    object_written_in_one_version_is_readable_in_the_other(fixture).await;
    every_kind_of_write_works_in_the_other_version(fixture).await;
    list_makes_one_webhook_call(fixture).await;
    watch_returns_the_requested_version(fixture).await;
    each_version_is_selected_by_its_own_fields(fixture).await;
    objects_migrate_on_update_after_the_storage_version_changes(fixture).await;
    conversion_failures_are_reported(fixture).await;
}

fn definition(fixture: &WebhookFixture, stored: &str) -> Value {
    let version = |name: &str, field: &str, field_type: &str| {
        let spec = json!({"type": "object", "properties": {field: {"type": field_type}}});
        let schema = json!({"type": "object", "properties": {"spec": spec}});
        let selectable = json!([{"jsonPath": format!(".spec.{field}")}]);
        json!({
            "name": name, "served": true, "storage": name == stored, "schema": {"openAPIV3Schema": schema},
            "selectableFields": selectable,
        })
    };
    let webhook = json!({"clientConfig": fixture.webhook.client_config("convert"), "conversionReviewVersions": ["v1"]});
    json!({
        "metadata": {"name": CRD_NAME},
        "spec": {
            "group": "shop.example", "scope": "Namespaced", "names": {"plural": "carts", "kind": "Cart"},
            "versions": [version("v1", "size", "integer"), version("v2", "width", "string")],
            "conversion": {"strategy": "Webhook", "webhook": webhook},
        },
    })
}

fn convert(request: &Value) -> Reply {
    let wanted = request["desiredAPIVersion"].as_str().unwrap();
    let objects: Vec<Value> =
        request["objects"].as_array().unwrap().iter().map(|cart| converted(cart, wanted)).collect();
    Reply::Response(json!({"convertedObjects": objects, "result": {"status": "Success"}}))
}

fn converted(cart: &Value, wanted: &str) -> Value {
    let mut out = cart.clone();
    out["apiVersion"] = json!(wanted);
    out["spec"] = match wanted {
        "shop.example/v1" => json!({"size": cart["spec"]["width"].as_str().unwrap_or("0").parse::<i64>().unwrap()}),
        _ => json!({"width": cart["spec"]["size"].as_i64().unwrap_or_default().to_string()}),
    };
    out["metadata"]["annotations"]["converted"] = json!(wanted);
    out["metadata"]["finalizers"] = json!(["made.up/by-the-webhook"]);
    out
}

fn carts(version: &str) -> String {
    format!("/apis/shop.example/{version}/namespaces/default/carts")
}

fn cart(name: &str, spec: Value) -> Value {
    json!({"metadata": {"name": name}, "spec": spec})
}

async fn object_written_in_one_version_is_readable_in_the_other(fixture: &WebhookFixture) {
    let (code, created) = fixture.create(&carts("v2"), cart("a", json!({"width": "7", "nonsense": 1}))).await;
    assert_eq!((code, &created["spec"]), (201, &json!({"width": "7"})), "{created}");
    assert_eq!(created["apiVersion"], "shop.example/v2");
    assert_eq!(
        created["metadata"]["finalizers"],
        Value::Null,
        "a conversion may change only labels and annotations in the metadata"
    );
    let (_, old) = fixture.get(&format!("{}/a", carts("v1"))).await;
    assert_eq!((&old["apiVersion"], &old["spec"]), (&json!("shop.example/v1"), &json!({"size": 7})));
    assert_eq!(old["metadata"]["uid"], created["metadata"]["uid"]);
    assert_eq!(old["metadata"]["resourceVersion"], created["metadata"]["resourceVersion"]);
    let (code, error) = fixture.create(&carts("v2"), cart("b", json!({"width": 7}))).await;
    assert_eq!(code, 422, "each version has its schema: {error}");
}

async fn every_kind_of_write_works_in_the_other_version(fixture: &WebhookFixture) {
    let path = format!("{}/a", carts("v2"));
    let (_, mut current) = fixture.get(&path).await;
    current["spec"]["width"] = json!("8");
    let (code, updated) = fixture.send("PUT", &path, current).await;
    assert_eq!((code, &updated["spec"]), (200, &json!({"width": "8"})), "{updated}");
    let merge = [("content-type", "application/merge-patch+json")];
    let body = Some(json!({"spec": {"width": "9"}}));
    let (head, patched) = exchange(&fixture.master, &fixture.admin, "PATCH", &path, &merge, body).await;
    assert_eq!((head.status.as_u16(), &patched["spec"]), (200, &json!({"width": "9"})), "{patched}");
    let apply = [("content-type", "application/apply-patch+yaml")];
    let mut config = cart("a", json!({"width": "10"}));
    (config["apiVersion"], config["kind"]) = (json!("shop.example/v2"), json!("Cart"));
    let query = format!("{path}?fieldManager=me&force=true");
    let (head, applied) = exchange(&fixture.master, &fixture.admin, "PATCH", &query, &apply, Some(config)).await;
    assert_eq!((head.status.as_u16(), &applied["spec"]), (200, &json!({"width": "10"})), "{applied}");
    assert_eq!(fixture.get(&format!("{}/a", carts("v1"))).await.1["spec"], json!({"size": 10}));
}

async fn list_makes_one_webhook_call(fixture: &WebhookFixture) {
    for index in 0..20 {
        assert_eq!(fixture.create(&carts("v1"), cart(&format!("many-{index}"), json!({"size": index}))).await.0, 201);
    }
    fixture.webhook.set_handler(|_, request| convert(request));
    let (code, list) = fixture.get(&carts("v2")).await;
    assert_eq!(code, 200);
    let items = list["items"].as_array().unwrap();
    assert_eq!((items.len(), &items[2]["spec"]), (21, &json!({"width": "1"})));
    assert_eq!(fixture.webhook.requests().len(), 1);
    assert_eq!(fixture.get(&carts("v1")).await.1["items"].as_array().unwrap().len(), 21);
    assert_eq!(fixture.webhook.requests().len(), 1, "reading the storage version does not call the webhook");
    let metric = "apiserver_crd_webhook_conversion_duration_seconds_count{crd_name=\"carts.shop.example\",\
        from_version=\"v1\",to_version=\"v2\",succeeded=\"true\"}";
    assert!(fixture.metrics().await.contains(metric));
}

async fn watch_returns_the_requested_version(fixture: &WebhookFixture) {
    let path = format!("{}?watch=true&timeoutSeconds=2&resourceVersion=0", carts("v2"));
    let watching = fixture.get(&path);
    let changing = async { fixture.create(&carts("v1"), cart("late", json!({"size": 99}))).await };
    let ((_, text), (code, _)) = tokio::join!(watching, changing);
    assert_eq!(code, 201);
    let events: Vec<Value> = text.as_str().unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(events.len(), 22, "{text}");
    assert!(events.iter().all(|event| event["type"] == "ADDED" && event["object"]["apiVersion"] == "shop.example/v2"));
    let late = events.iter().find(|event| event["object"]["metadata"]["name"] == "late").unwrap();
    assert_eq!(late["object"]["spec"], json!({"width": "99"}));
}

async fn each_version_is_selected_by_its_own_fields(fixture: &WebhookFixture) {
    let selected = |version: &str, field: &str| format!("{}?fieldSelector=spec.{field}%3D5", carts(version));
    for (version, field) in [("v1", "size"), ("v2", "width")] {
        let (code, list) = fixture.get(&selected(version, field)).await;
        let items = list["items"].as_array().unwrap();
        assert_eq!((code, items.len(), &items[0]["metadata"]["name"]), (200, 1, &json!("many-5")), "{version}: {list}");
    }
    let (_, list) = fixture.get(&selected("v2", "width")).await;
    let since = list["metadata"]["resourceVersion"].as_str().unwrap().to_owned();
    let merge = [("content-type", "application/merge-patch+json")];
    for (name, size) in [("many-6", 5), ("many-5", 6)] {
        let (path, body) = (format!("{}/{name}", carts("v1")), Some(json!({"spec": {"size": size}})));
        let (head, _) = exchange(&fixture.master, &fixture.admin, "PATCH", &path, &merge, body).await;
        assert_eq!(head.status.as_u16(), 200);
    }
    let watch = format!("{}&watch=true&timeoutSeconds=1&resourceVersion={since}", selected("v2", "width"));
    let (_, text) = fixture.get(&watch).await;
    let events = text.as_str().unwrap().lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let summaries: Vec<String> =
        events.map(|event| format!("{} {}", event["type"], event["object"]["metadata"]["name"])).collect();
    assert_eq!(summaries, [r#""MODIFIED" "many-6""#, r#""DELETED" "many-5""#]);
    assert_eq!(fixture.send("DELETE", &selected("v2", "width"), json!({})).await.0, 200);
    assert_eq!(fixture.get(&format!("{}/many-6", carts("v1"))).await.0, 404);
}

async fn objects_migrate_on_update_after_the_storage_version_changes(fixture: &WebhookFixture) {
    let path = format!("{CRDS_PATH}/{CRD_NAME}");
    let (_, current) = fixture.get(&path).await;
    let mut changed = definition(fixture, "v2");
    changed["metadata"]["resourceVersion"] = current["metadata"]["resourceVersion"].clone();
    let (code, body) = fixture.send("PUT", &path, changed).await;
    assert_eq!((code, &body["status"]["storedVersions"]), (200, &json!(["v1", "v2"])), "{body}");
    let path = format!("{}/a", carts("v2"));
    assert_eq!(fixture.get(&path).await.1["spec"], json!({"width": "10"}));
    fixture.webhook.set_handler(|_, request| convert(request));
    let (_, seen) = fixture.get(&path).await;
    assert_eq!(fixture.webhook.requests().len(), 1, "the object is still stored in the old version");
    let mut unversioned = seen.clone();
    unversioned["metadata"].as_object_mut().unwrap().remove("resourceVersion");
    assert_eq!(fixture.send("PUT", &path, unversioned).await.0, 422, "an update requires a resourceVersion");
    let (code, written) = fixture.send("PUT", &path, seen.clone()).await;
    assert_eq!(code, 200, "{written}");
    assert_ne!(
        written["metadata"]["resourceVersion"], seen["metadata"]["resourceVersion"],
        "an unchanged update rewrites the object"
    );
    fixture.webhook.set_handler(|_, request| convert(request));
    assert_eq!(fixture.get(&path).await.1["spec"], json!({"width": "10"}));
    assert_eq!(fixture.webhook.requests().len(), 0, "the object is now stored in the new version");
}

async fn conversion_failures_are_reported(fixture: &WebhookFixture) {
    let path = format!("{}/many-3", carts("v2"));
    let failed = |message: &str| Reply::Response(json!({"result": {"status": "Failure", "message": message}}));
    let failures = [
        (failed("no such size"), "no such size"),
        (Reply::Code(500, ""), "status code 500"),
        (
            Reply::Response(json!({"convertedObjects": [], "result": {"status": "Success"}})),
            "expected 1 converted objects, got 0",
        ),
    ];
    for (reply, expected) in failures {
        fixture.webhook.set_handler(move |_, _| reply.clone());
        let (code, body) = fixture.get(&path).await;
        let message = body["message"].as_str().unwrap();
        assert_eq!(code, 500, "{message}");
        assert!(
            message.contains("conversion webhook for shop.example/v1, Kind=Cart failed: ")
                && message.contains(expected),
            "{message}"
        );
        let (code, body) = fixture.send("PUT", &path, cart("many-3", json!({"width": "1"}))).await;
        assert!(
            code == 500 && body["message"].as_str().unwrap().contains(expected),
            "an update fails if the stored object cannot be converted: {body}"
        );
    }
    assert_eq!(
        fixture.send("DELETE", &path, json!({})).await.0,
        200,
        "an object that cannot be converted can still be deleted"
    );
    assert_eq!(fixture.send("DELETE", &format!("{CRDS_PATH}/{CRD_NAME}"), json!({})).await.0, 200);
    eventually("the CRD is deleted", async || (fixture.get(&carts("v2")).await.0 == 404).then_some(())).await;
}
