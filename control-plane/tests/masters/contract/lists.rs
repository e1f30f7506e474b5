//! List requests: selectors, pagination and resource versions.

use serde_json::{Value, json};

use super::request::*;

fn labelled(name: &str, labels: Value) -> Case {
    create(SECRETS, json!({"metadata": {"name": name, "labels": labels}})).succeeds()
}

/// Expects the label selector to return exactly these names, in order.
fn selects(selector: &str, names: &[&'static str]) -> Case {
    const NAME_POINTERS: [&str; 4] =
        ["/items/0/metadata/name", "/items/1/metadata/name", "/items/2/metadata/name", "/items/3/metadata/name"];
    let case = list(SECRETS).with("labelSelector", selector).succeeds();
    NAME_POINTERS.iter().enumerate().fold(case, |case, (index, pointer)| match names.get(index) {
        Some(name) => case.at(pointer, *name),
        None => case.at(pointer, Value::Null),
    })
}

/// List requests that succeed.
pub(super) fn cases() -> Vec<Case> {
    let mut cases = vec![
        labelled("l1", json!({"tier": "web", "env": "prod", "n": "1"})),
        labelled("l2", json!({"tier": "web", "env": "test", "n": "5"})),
        labelled("l3", json!({"tier": "db", "env": "prod"})),
        selects("tier=web", &["l1", "l2"]),
        selects("tier==web,env!=test", &["l1"]),
        selects("tier in (web,db),env=prod", &["l1", "l3"]),
        selects("tier,tier notin (db)", &["l1", "l2"]),
        selects("tier,!n", &["l3"]),
        selects("n>3", &["l2"]),
        selects("n<3", &["l1"]),
        selects("tier=nothing", &[]),
        selects(" tier in ( web ) ", &["l1", "l2"]),
    ];
    let by_field = |selector: &str| list(SECRETS).with("fieldSelector", selector).succeeds();
    cases.extend([
        by_field("metadata.name=l2").at("/items/0/metadata/name", "l2").at("/items/1", Value::Null),
        by_field("metadata.name=l2,metadata.namespace={ns}").at("/items/1", Value::Null),
        by_field("metadata.name=l2,metadata.name!=l2").at("/items", json!([])),
        by_field("type=Opaque,metadata.name=l1").at("/items/0/metadata/name", "l1"),
        list(SECRETS)
            .with("labelSelector", "tier=web")
            .with("fieldSelector", "metadata.name!=l1")
            .succeeds()
            .at("/items/0/metadata/name", "l2"),
        list(PODS).with("fieldSelector", "spec.nodeName=,status.phase!=Failed,status.phase!=Succeeded").succeeds(),
        list(NODES).with("fieldSelector", "metadata.name=none").succeeds().at("/items", json!([])),
        list(SECRETS).with("limit", "1").succeeds().at("/items/1", Value::Null),
        list(SECRETS).with("resourceVersion", "0").succeeds(),
        list(SECRETS).namespace("nowhere").succeeds().at("/items", json!([])),
        list(SECRETS).namespace("").with("labelSelector", "n=5").succeeds().at("/items/0/metadata/name", "l2"),
    ]);
    cases
}

/// List requests that are rejected.
pub(super) fn rejections() -> Vec<Case> {
    let labels =
        ["=x", "a=b=c", "a in", "a in (", "a in (b", "a in b", "!!a", "a,,b", "a notin ()x", "(a)", "-a=b", "a=b c"];
    let labels = labels.map(|selector| list(SECRETS).with("labelSelector", selector).fails(400, "BadRequest"));
    let fields = ["spec.color=red", "metadata.name", "metadata.name=a=b", "=x", "metadata.uid=x"];
    let fields = fields.map(|selector| list(SECRETS).with("fieldSelector", selector).fails(400, "BadRequest"));
    let both = [("resourceVersion", "7"), ("resourceVersionMatch", "Exact"), ("continue", "eyJ9")];
    let query = |pairs: &[(&'static str, &str)]| {
        pairs.iter().fold(list(SECRETS), |request, (key, value)| request.with(key, value))
    };
    labels
        .into_iter()
        .chain(fields)
        .chain([
            query(&[("continue", "nonsense")]).fails(400, "BadRequest"),
            query(&[("continue", "e30")]).fails(400, "BadRequest"),
            query(&[("resourceVersionMatch", "Exact")]).fails(422, "Invalid").field("resourceVersionMatch"),
            query(&[("resourceVersionMatch", "Exact"), ("resourceVersion", "0")]).fails(422, "Invalid"),
            query(&[("resourceVersionMatch", "Newest"), ("resourceVersion", "5")]).fails(422, "Invalid"),
            query(&both).fails(422, "Invalid"),
            query(&[("continue", "eyJ9"), ("resourceVersion", "7")]).fails(400, "BadRequest"),
            query(&[("sendInitialEvents", "true")]).fails(422, "Invalid").field("sendInitialEvents"),
        ])
        .collect()
}

/// Deleting a collection by selector.
pub(super) fn deletes() -> Vec<Case> {
    let delete_collection =
        |selector: &str| request(Verb::DeleteCollection, SECRETS, "").with("labelSelector", selector);
    vec![
        delete_collection("!!").fails(400, "BadRequest"),
        delete_collection("n").with("dryRun", "All").succeeds().at("/items/0/metadata/name", "l1"),
        selects("tier", &["l1", "l2", "l3"]),
        delete_collection("n").succeeds().at("/items/0/metadata/name", "l1").at("/items/1/metadata/name", "l2"),
        delete_collection("n").succeeds().at("/items", json!([])),
        delete_collection("tier")
            .with("fieldSelector", "metadata.name=l3")
            .with("propagationPolicy", "Background")
            .succeeds(),
    ]
}
