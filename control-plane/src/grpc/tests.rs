//! Tests of the gRPC service, called the way the listener calls it.

use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use serde_json::{Value, json};
use tonic::{Code, Request};
use xebec_apiserver::testing::{EchoNode, Fixture, target};
use xebec_model::Subresource;
use xebec_proto::v1::objects_server::Objects;
use xebec_proto::v1::watch_event::Type;
use xebec_proto::v1::{self, Representation};

use super::*;

fn service(fixture: &Fixture) -> ObjectsService {
    let (_, masters) = tokio::sync::watch::channel(vec!["m1:6443".to_owned()]);
    ObjectsService { registry: fixture.registry.clone(), streams: Arc::new(EchoNode), masters }
}

fn as_user<T>(user: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(Arc::new(User::new(user, [])));
    request
}

fn grpc_target(group: &str, resource: &str, name: &str) -> Option<v1::Target> {
    Some(v1::Target {
        group: group.into(),
        version: "v1".into(),
        resource: resource.into(),
        namespace: "default".into(),
        name: name.into(),
        subresource: String::new(),
    })
}

fn create(resource: &str, body: &Value) -> Request<v1::CreateRequest> {
    as_user(
        "jane",
        v1::CreateRequest { target: grpc_target("", resource, ""), json: Bytes::from(body.to_string()), options: None },
    )
}

fn status(error: &tonic::Status) -> Value {
    serde_json::from_slice(xebec_proto::status::details_json(error).unwrap()).unwrap()
}

#[tokio::test]
async fn server_side_apply_detects_conflicts_and_honors_force() {
    let f = Fixture::new().await;
    let s = service(&f);
    let apply = |manager: &str, data: &Value, force: bool| {
        let config = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": data});
        let options = v1::WriteOptions { field_manager: manager.into(), ..Default::default() };
        let request = v1::PatchRequest {
            target: grpc_target("", "configmaps", "a"),
            r#type: v1::patch_request::Type::Apply.into(),
            patch: Bytes::from(config.to_string()),
            options: Some(options),
            force,
        };
        as_user("jane", request)
    };
    s.patch(apply("one", &json!({"k": "v"}), false)).await.unwrap();
    let error = s.patch(apply("two", &json!({"k": "w"}), false)).await.unwrap_err();
    assert_eq!((error.code(), &status(&error)["details"]["causes"][0]["field"]), (Code::Aborted, &json!(".data.k")));
    let no_manager = s.patch(apply("", &json!({"k": "w"}), true)).await.unwrap_err();
    assert_eq!((no_manager.code(), &status(&no_manager)["code"]), (Code::InvalidArgument, &json!(422)));
    let forced = s.patch(apply("two", &json!({"k": "w"}), true)).await.unwrap().into_inner();
    let object: Value = serde_json::from_slice(&forced.json).unwrap();
    assert_eq!((&object["data"]["k"], object["metadata"]["managedFields"].as_array().unwrap().len()), (&json!("w"), 1));
    let mut merge = apply("two", &json!({}), true);
    merge.get_mut().r#type = v1::patch_request::Type::Merge.into();
    assert_eq!(s.patch(merge).await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn create_update_patch_get_and_delete_an_object() {
    let f = Fixture::new().await;
    let s = service(&f);
    let created = s
        .create(create("configmaps", &json!({"metadata": {"name": "a"}, "data": {"k": "v"}})))
        .await
        .unwrap()
        .into_inner();
    let mut body: Value = serde_json::from_slice(&created.json).unwrap();
    assert_eq!(body["metadata"]["resourceVersion"], created.revision.to_string());
    body["data"]["k"] = json!("w");
    let update = v1::UpdateRequest {
        target: grpc_target("", "configmaps", "a"),
        json: Bytes::from(body.to_string()),
        options: None,
    };
    s.update(as_user("jane", update.clone())).await.unwrap();
    let stale = s.update(as_user("jane", update)).await.unwrap_err();
    assert_eq!((stale.code(), &status(&stale)["reason"]), (Code::Aborted, &json!("Conflict")));
    let patch = v1::PatchRequest {
        target: grpc_target("", "configmaps", "a"),
        r#type: v1::patch_request::Type::Merge.into(),
        patch: Bytes::from(r#"{"data":{"m":"1"}}"#),
        ..Default::default()
    };
    s.patch(as_user("jane", patch)).await.unwrap();
    let get = v1::GetRequest {
        target: grpc_target("", "configmaps", "a"),
        representation: Representation::Table.into(),
        ..Default::default()
    };
    let table: Value =
        serde_json::from_slice(&s.get(as_user("jane", get.clone())).await.unwrap().into_inner().json).unwrap();
    assert_eq!((&table["kind"], &table["rows"][0]["cells"][1]), (&json!("Table"), &json!(2)), "{table}");
    let delete = v1::DeleteRequest { target: grpc_target("", "configmaps", "a"), options_json: Bytes::new() };
    let deleted: Value =
        serde_json::from_slice(&s.delete(as_user("jane", delete)).await.unwrap().into_inner().json).unwrap();
    assert_eq!(deleted["status"], "Success");
    assert_eq!(s.get(as_user("jane", get)).await.unwrap_err().code(), Code::NotFound);
}

#[tokio::test]
async fn rejected_requests_carry_a_status_and_store_nothing() {
    let f = Fixture::new().await;
    let s = service(&f);
    let before = f.cache.revision();
    let cases = [
        ("widgets", json!({}), 404, "NotFound", ""),
        ("configmaps", json!({"metadata": {"name": "Not_A_Label"}}), 422, "Invalid", "metadata.name"),
        ("configmaps", json!([]), 400, "BadRequest", ""),
        ("configmaps", json!({"metadata": {"name": "a"}, "dta": {}}), 400, "BadRequest", ""),
        ("pods", json!({"metadata": {"name": "a"}, "spec": {}}), 422, "Invalid", "spec.containers"),
        ("pods", json!({"metadata": {"name": "a"}, "spec": {"containers": 7}}), 400, "BadRequest", ""),
    ];
    for (resource, body, code, reason, field) in cases {
        let error = s.create(create(resource, &body)).await.unwrap_err();
        let status = status(&error);
        assert_eq!((&status["code"], &status["reason"]), (&json!(code), &json!(reason)), "{body}: {status}");
        let causes = status["details"]["causes"].as_array().cloned().unwrap_or_default();
        assert!(field.is_empty() || causes.iter().any(|cause| cause["field"] == field), "{status}");
    }
    let malformed = v1::CreateRequest {
        target: grpc_target("", "configmaps", ""),
        json: Bytes::from_static(b"a: ["),
        options: None,
    };
    assert_eq!(s.create(as_user("jane", malformed)).await.unwrap_err().code(), Code::InvalidArgument);
    let list = v1::ListRequest { target: grpc_target("", "configmaps", ""), ..Default::default() };
    assert_eq!(s.list(Request::new(list.clone())).await.err().unwrap().code(), Code::Unauthenticated);
    assert_eq!(s.list(as_user("denied-user", list)).await.err().unwrap().code(), Code::PermissionDenied);
    assert_eq!(f.cache.revision(), before);
}

#[tokio::test]
async fn lists_and_watches_stream() {
    let f = Fixture::new().await;
    let s = service(&f);
    let empty = v1::ListRequest { target: grpc_target("", "configmaps", ""), ..Default::default() };
    let chunks: Vec<_> = s.list(as_user("jane", empty.clone())).await.unwrap().into_inner().collect().await;
    assert_eq!(chunks.len(), 1);
    let large = "x".repeat(400_000);
    for name in ["a", "b", "c"] {
        f.config_map(name, &large).await.unwrap();
    }
    let chunks: Vec<_> = s.list(as_user("jane", empty)).await.unwrap().into_inner().collect().await;
    assert_eq!(chunks.iter().map(|chunk| chunk.as_ref().unwrap().items.len()).collect::<Vec<_>>(), [2, 1]);
    let watch =
        v1::WatchRequest { target: grpc_target("", "configmaps", ""), send_initial_events: true, ..Default::default() };
    let mut events = s.watch(as_user("jane", watch)).await.unwrap().into_inner();
    f.config_map("d", "x").await.unwrap();
    let mut seen = Vec::new();
    while seen.len() < 5 {
        seen.push(events.next().await.unwrap().unwrap().r#type());
    }
    assert_eq!(seen, [Type::Added, Type::Added, Type::Added, Type::Bookmark, Type::Added]);
}

/// Creates pod `p` and binds it to node `n1`.
async fn run_pod(f: &Fixture, s: &ObjectsService) {
    s.create(create(
        "pods",
        &json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": "app", "image": "i"}]}}),
    ))
    .await
    .unwrap();
    let bind = target("pods", Some("default"), "p").subresource(Subresource::Binding);
    f.create(&bind, json!({"target": {"kind": "Node", "name": "n1"}})).await.unwrap();
}

#[tokio::test]
async fn attach_ends_with_the_process() {
    let f = Fixture::new().await;
    let s = service(&f);
    run_pod(&f, &s).await;
    let cx = context(&as_user("jane", ())).unwrap();
    let attach = |command: &[&str]| {
        let command = command.iter().map(|word| (*word).to_owned()).collect();
        let open = v1::ExecOpen { namespace: "default".into(), pod: "p".into(), command, ..Default::default() };
        let open = v1::ExecInput { input: Some(v1::exec_input::Input::Open(open)) };
        s.start_attach(&cx, Box::pin(futures::stream::iter([Ok(open)])))
    };
    let outputs: Vec<_> = attach(&[]).await.unwrap().map(|output| output.unwrap().output.unwrap()).collect().await;
    assert_eq!(outputs, [v1::exec_output::Output::Stdout(Bytes::from_static(b"app on n1\n"))]);
    assert_eq!(attach(&["cat"]).await.err().unwrap().code, 400);
}

#[tokio::test]
async fn logs_exec_and_port_forward_are_relayed_from_the_node() {
    let f = Fixture::new().await;
    let s = service(&f);
    run_pod(&f, &s).await;
    let logs = v1::LogsRequest { namespace: "default".into(), pod: "p".into(), ..Default::default() };
    let chunks: Vec<_> = s.logs(as_user("jane", logs)).await.unwrap().into_inner().collect().await;
    assert_eq!(chunks[0].as_ref().unwrap().data, "app on n1\n");

    let input = |input| Ok(v1::ExecInput { input: Some(input) });
    let open = v1::ExecOpen {
        namespace: "default".into(),
        pod: "p".into(),
        command: vec!["cat".into()],
        stdin: true,
        ..Default::default()
    };
    let inputs = vec![
        input(v1::exec_input::Input::Open(open)),
        input(v1::exec_input::Input::Stdin(Bytes::from_static(b"hello"))),
        input(v1::exec_input::Input::StdinClosed(true)),
    ];
    let cx = context(&as_user("jane", ())).unwrap();
    let outputs = s.start_exec(&cx, Box::pin(futures::stream::iter(inputs))).await.unwrap();
    let outputs: Vec<_> = outputs.map(|output| output.unwrap().output.unwrap()).collect().await;
    let expected = [
        v1::exec_output::Output::Stdout(Bytes::from_static(b"app on n1\n")),
        v1::exec_output::Output::Stdout(Bytes::from_static(b"hello")),
        v1::exec_output::Output::ExitCode(3),
    ];
    assert_eq!(outputs, expected);

    let forward = |port: u32| {
        let open = v1::PortForwardOpen { namespace: "default".into(), pod: "p".into(), port };
        let open = v1::PortForwardInput { input: Some(v1::port_forward_input::Input::Open(open)) };
        s.start_port_forward(&cx, Box::pin(futures::stream::iter([Ok(open)])))
    };
    let chunks: Vec<_> = forward(80).await.unwrap().collect().await;
    assert_eq!(chunks[0].as_ref().unwrap().data, " on n1\n", "no container, and the right node");
    assert_eq!(forward(65_536).await.err().unwrap().code, 400);
}

#[tokio::test]
async fn writing_an_unsupported_field_returns_a_warning() {
    let f = Fixture::new().await;
    let s = service(&f);
    let driver = json!({"metadata": {"name": "disk.example.com"}, "spec": {"seLinuxMount": true}});
    let (target, json) = (grpc_target("storage.k8s.io", "csidrivers", ""), driver.to_string().into());
    let created = s.create(as_user("jane", v1::CreateRequest { target, json, options: None })).await.unwrap();
    let warnings = xebec_proto::warnings::from_metadata(created.metadata());
    assert_eq!(warnings, ["spec.seLinuxMount: field has no effect"]);
    let created = s.create(create("configmaps", &json!({"metadata": {"name": "a"}}))).await.unwrap();
    assert!(xebec_proto::warnings::from_metadata(created.metadata()).is_empty());
}

#[tokio::test]
async fn kinds_response_lists_kinds_and_masters() {
    let f = Fixture::new().await;
    let response = service(&f).kinds(as_user("jane", v1::KindsRequest {})).await.unwrap().into_inner();
    assert_eq!(response.masters, ["m1:6443"]);
    let kinds = response.kinds;
    assert!(kinds.iter().any(|kind| kind.plural == "deployments" && kind.group == "apps" && kind.namespaced));
}
