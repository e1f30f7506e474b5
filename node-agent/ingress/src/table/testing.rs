//! Test fixtures: builders for API objects and for the state that caches them.

use http::Request;
use serde_json::{Value, json};
use xebec_gateway::{CONTROLLER, RouteKind};

use super::{EntryPoint, IngressState, Name, ResolvedRoute, RouteQuery, Table, WatchedKind, normalize};

/// Returns a state with IngressClass `xebec` and `objects`.
pub(crate) fn fixture(objects: &[Value]) -> IngressState {
    let mut state = IngressState::default();
    let class =
        json!({"kind": "IngressClass", "metadata": {"name": "xebec"}, "spec": {"controller": "xebec.io/ingress"}});
    for object in [&class].into_iter().chain(objects) {
        set(&mut state, object);
    }
    state
}

/// Adds or updates an object.
pub(crate) fn set(state: &mut IngressState, object: &Value) {
    let source = match object["kind"].as_str().unwrap() {
        "IngressClass" => WatchedKind::IngressClass,
        "Ingress" => WatchedKind::Ingress,
        "Service" => WatchedKind::Service,
        "EndpointSlice" => WatchedKind::EndpointSlice,
        "Secret" => WatchedKind::Secret,
        "GatewayClass" => WatchedKind::GatewayClass,
        "Gateway" => WatchedKind::Gateway,
        "ReferenceGrant" => WatchedKind::ReferenceGrant,
        "BackendTLSPolicy" => WatchedKind::BackendTlsPolicy,
        "Namespace" => WatchedKind::Namespace,
        "ConfigMap" if object["metadata"]["name"] == "xebec-network" => WatchedKind::Settings,
        "ConfigMap" if object["metadata"]["name"] == "xebec-security" => WatchedKind::Security,
        "ConfigMap" if object["metadata"]["name"] == "xebec-hosts" => WatchedKind::Hosts,
        "ConfigMap" => WatchedKind::Answers,
        other => WatchedKind::Route(RouteKind::ALL.into_iter().find(|kind| kind.name() == other).expect(other)),
    };
    assert!(state.set(source, &name(object), object.to_string().into()), "{object}");
}

pub(crate) fn name(object: &Value) -> Name {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
    Name::new(text("namespace"), text("name"))
}

/// Routes a request, with a random source that always returns zero.
pub(crate) fn find(table: &Table, entry_point: EntryPoint, request: &Request<()>) -> Option<ResolvedRoute> {
    let parts = request.clone().into_parts().0;
    let path = normalize(parts.uri.path()).unwrap();
    table.find(&RouteQuery { entry_point, host: parts.uri.host().unwrap(), path: &path, request: &parts }, &mut |_| 0)
}

/// Returns GatewayClass `xebec` and a Gateway of that class in namespace `shop`, whose UID equals its name.
pub(crate) fn gateway(name: &str, created: &str, listeners: &Value) -> Vec<Value> {
    let version = "gateway.networking.k8s.io/v1";
    let metadata = json!({"name": name, "namespace": "shop", "uid": name, "creationTimestamp": created});
    let spec = json!({"gatewayClassName": "xebec", "listeners": listeners});
    let (class, class_spec) = (json!({"name": "xebec"}), json!({"controllerName": CONTROLLER}));
    vec![
        json!({"apiVersion": version, "kind": "GatewayClass", "metadata": class, "spec": class_spec}),
        json!({"apiVersion": version, "kind": "Gateway", "metadata": metadata, "spec": spec}),
    ]
}

/// Returns a route of this kind in namespace `shop`, attached to a Gateway there.
pub(crate) fn route(kind: &str, name: &str, gateway: &str, hostnames: &[&str], rules: &Value) -> Value {
    let metadata = json!({"name": name, "namespace": "shop", "uid": name});
    let spec = json!({"parentRefs": [{"name": gateway}], "hostnames": hostnames, "rules": rules});
    json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec})
}

/// Returns an Ingress of class `xebec` in namespace `shop`.
pub(crate) fn ingress(name: &str, created: &str, annotations: &Value, mut spec: Value) -> Value {
    spec["ingressClassName"] = "xebec".into();
    let metadata = json!({"name": name, "namespace": "shop", "uid": name, "creationTimestamp": created, "annotations": annotations});
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec})
}

/// Returns an Ingress path that routes to port 80 of a Service.
pub(crate) fn path(kind: &str, path: &str, service: &str) -> Value {
    json!({"pathType": kind, "path": path, "backend": backend(service)})
}

pub(crate) fn backend(service: &str) -> Value {
    json!({"service": {"name": service, "port": {"number": 80}}})
}

/// Returns a Service with port 80 and one EndpointSlice per pod.
pub(crate) fn service(name: &str, app_protocol: Option<&str>, pods: &[std::net::SocketAddr]) -> Vec<Value> {
    let port = json!({"name": "web", "port": 80, "protocol": "TCP", "appProtocol": app_protocol});
    let mut objects = vec![json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "shop"}, "spec": {"ports": [port]},
    })];
    objects.extend(pods.iter().enumerate().map(|(number, pod)| {
        let labels = json!({"kubernetes.io/service-name": name});
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": format!("{name}-{number}"), "namespace": "shop", "labels": labels},
            "endpoints": [{"addresses": [pod.ip().to_string()], "conditions": {"ready": true}}],
            "ports": [{"name": "web", "port": pod.port(), "protocol": "TCP"}],
        })
    }));
    objects
}

/// Returns Services `a` to `d`, whose pods use ports 1 to 4.
pub(crate) fn services() -> Vec<Value> {
    let pod = |port: u16| ([10, 0, 0, 1], port).into();
    ["a", "b", "c", "d"].into_iter().zip(1..).flat_map(|(name, port)| service(name, None, &[pod(port)])).collect()
}

/// Returns a Secret with a new certificate for these hosts.
pub(crate) fn secret(name: &str, hosts: &[&str]) -> Value {
    let key = xebec_proto::key::generate().unwrap();
    let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
    let certificate = rcgen::CertificateParams::new(hosts).unwrap().self_signed(&key).unwrap();
    let encoded = |text: String| serde_json::to_value(k8s_openapi::ByteString(text.into_bytes())).unwrap();
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": "shop"}, "type": "kubernetes.io/tls",
        "data": {"tls.crt": encoded(certificate.pem()), "tls.key": encoded(key.serialize_pem())},
    })
}

/// Returns the security settings ConfigMap with one key.
pub(crate) fn security(key: &str, mode: &str) -> Value {
    let metadata = json!({"name": "xebec-security", "namespace": "kube-system"});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {key: mode}})
}

/// Returns the host ownership ConfigMap of a cluster with these address ranges.
pub(crate) fn host_record(owners: &Value, ranges: &str) -> Value {
    let annotations = json!({"xebec.dev/cluster-ranges": ranges});
    let metadata = json!({"name": "xebec-hosts", "namespace": "kube-system", "annotations": annotations});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": owners})
}

/// Moves an object to another namespace.
pub(crate) fn in_namespace(mut object: Value, namespace: &str) -> Value {
    object["metadata"]["namespace"] = namespace.into();
    object
}
