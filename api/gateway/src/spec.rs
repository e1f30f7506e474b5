//! The fields that Xebec reads from Gateway API objects, for any CRD version. Fields not listed here have no effect.
//! Unsupported fields that restrict access are listed, so that they can be rejected by name.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The spec of a GatewayClass.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayClassSpec {
    /// The controller that implements Gateways of this class.
    pub controller_name: String,
    /// A reference to controller-specific configuration.
    pub parameters_ref: Option<Value>,
}

/// The spec of a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewaySpec {
    pub gateway_class_name: String,
    pub listeners: Vec<Listener>,
    /// The requested addresses.
    pub addresses: Vec<Address>,
    pub infrastructure: Infrastructure,
    /// TLS settings for all listeners.
    pub tls: GatewayTls,
}

/// A port and hostname on which a Gateway listens.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Listener {
    /// Unique within the Gateway.
    pub name: String,
    /// Empty matches all hosts.
    pub hostname: String,
    pub port: u16,
    /// `HTTP`, `HTTPS`, `TLS`, `TCP`, `UDP` or another protocol.
    pub protocol: String,
    /// Applies to the HTTPS and TLS protocols.
    pub tls: ListenerTls,
    pub allowed_routes: AllowedRoutes,
    /// Filters that run before a route is selected.
    pub filters: Option<Value>,
}

/// The TLS settings of a listener.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ListenerTls {
    /// `Terminate` (the default) or `Passthrough`.
    pub mode: String,
    /// Secrets that hold the certificates.
    pub certificate_refs: Vec<Reference>,
    /// Implementation-specific options. None are supported.
    pub options: BTreeMap<String, String>,
    /// Client certificate validation, as configured before Gateway API 1.4.
    pub frontend_validation: Option<Value>,
}

/// The routes that may attach to a listener.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AllowedRoutes {
    pub namespaces: RouteNamespaces,
    /// Empty allows all kinds that suit the listener's protocol.
    pub kinds: Vec<RouteGroupKind>,
}

/// The namespaces from which routes may attach.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteNamespaces {
    /// `Same` (the default), `All` or `Selector`.
    pub from: String,
    /// A namespace label selector.
    pub selector: Option<Value>,
}

/// A route kind.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteGroupKind {
    /// Defaults to the Gateway API group.
    pub group: Option<String>,
    pub kind: String,
}

/// An address requested for a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Address {
    /// The address type. Defaults to `IPAddress`.
    #[serde(rename = "type")]
    pub of: String,
    /// Empty requests any address.
    pub value: String,
}

/// Infrastructure settings of a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Infrastructure {
    /// Labels for the objects created for the Gateway.
    pub labels: BTreeMap<String, String>,
    /// Annotations for the objects created for the Gateway.
    pub annotations: BTreeMap<String, String>,
    /// A reference to controller-specific configuration.
    pub parameters_ref: Option<Value>,
}

/// Gateway-wide TLS settings.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayTls {
    /// Client certificate validation.
    pub frontend: Option<Value>,
}

/// A reference to an object, with a port if it is a Service.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Reference {
    /// Empty for the core group.
    pub group: String,
    /// Defaults to the usual kind for the referring field.
    pub kind: Option<String>,
    /// Defaults to the namespace of the referring object.
    pub namespace: Option<String>,
    pub name: String,
    /// The Service port.
    pub port: Option<u16>,
}

/// The spec of an HTTPRoute. GRPCRoutes are converted to it, and other route kinds use a subset of its fields.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteSpec {
    /// The parents that the route attaches to.
    pub parent_refs: Vec<ParentRef>,
    /// Empty matches all hostnames of the listener.
    pub hostnames: Vec<String>,
    pub rules: Vec<RouteRule>,
}

/// A reference to a route's parent. It is copied unchanged into the route's status.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ParentRef {
    /// Defaults to the Gateway API group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Defaults to `Gateway`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Defaults to the route's namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    pub name: String,
    /// Selects a listener by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
    /// Selects the listeners on this port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

/// How matching requests are handled.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteRule {
    /// A request must satisfy one of these. Empty matches all requests.
    pub matches: Vec<Match>,
    pub filters: Vec<RouteFilter>,
    pub backend_refs: Vec<BackendRef>,
    pub timeouts: Timeouts,
    pub retry: Option<Retry>,
    /// Sends a client's requests to the same pod.
    pub session_persistence: Option<Value>,
}

/// Conditions on a request, all of which must be met.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Match {
    pub path: PathMatch,
    pub headers: Vec<ValueMatch>,
    pub query_params: Vec<ValueMatch>,
    /// Empty matches any method.
    pub method: String,
}

/// A condition on the request path.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PathMatch {
    /// `Exact`, `PathPrefix` (the default) or `RegularExpression`.
    #[serde(rename = "type")]
    pub of: String,
    /// Empty means `/`.
    pub value: String,
}

/// A condition on a header or query parameter.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ValueMatch {
    /// `Exact` (the default) or `RegularExpression`.
    #[serde(rename = "type")]
    pub of: String,
    /// The header or parameter name.
    pub name: String,
    pub value: String,
}

/// A processing step for requests or responses.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteFilter {
    /// The filter type, which determines the field that is set.
    #[serde(rename = "type")]
    pub of: String,
    pub request_header_modifier: HeaderChanges,
    pub response_header_modifier: HeaderChanges,
    pub request_mirror: Mirror,
    pub request_redirect: Redirect,
    pub url_rewrite: UrlRewrite,
    pub cors: Cors,
}

/// Header modifications.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HeaderChanges {
    /// Replaces existing values.
    pub set: Vec<Header>,
    /// Appends to existing values.
    pub add: Vec<Header>,
    /// Names of the headers to remove.
    pub remove: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Header {
    pub name: String,
    pub value: String,
}

/// The backend that receives mirrored requests, and the share of requests to mirror.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Mirror {
    pub backend_ref: Reference,
    /// The share of requests, as a percentage.
    pub percent: Option<u32>,
    /// The share of requests, as a fraction.
    pub fraction: Option<Fraction>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Fraction {
    pub numerator: u32,
    /// Defaults to 100.
    pub denominator: Option<u32>,
}

/// A redirect response.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Redirect {
    /// Defaults to the request's scheme.
    pub scheme: Option<String>,
    /// Defaults to the request's host.
    pub hostname: Option<String>,
    /// Defaults to the request's path.
    pub path: Option<PathChange>,
    /// Defaults to the scheme's port, or else the listener's.
    pub port: Option<u16>,
    /// Defaults to 302.
    pub status_code: Option<u16>,
}

/// Changes to the request URL before it is forwarded.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UrlRewrite {
    pub hostname: Option<String>,
    pub path: Option<PathChange>,
}

/// A path replacement.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PathChange {
    /// `ReplaceFullPath` or `ReplacePrefixMatch`.
    #[serde(rename = "type")]
    pub of: String,
    /// Replaces the whole path.
    pub replace_full_path: String,
    /// Replaces the matched prefix.
    pub replace_prefix_match: String,
}

/// A cross-origin resource sharing (CORS) policy.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Cors {
    pub allow_origins: Vec<String>,
    /// Whether requests may include credentials.
    pub allow_credentials: bool,
    pub allow_methods: Vec<String>,
    /// The allowed request headers.
    pub allow_headers: Vec<String>,
    /// The response headers that scripts may read.
    pub expose_headers: Vec<String>,
    /// How long a browser may cache a preflight response, in seconds. Zero means five.
    pub max_age: u32,
}

/// A backend and its share of the traffic.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BackendRef {
    #[serde(flatten)]
    pub reference: Reference,
    /// Relative to the other backends. Defaults to 1.
    pub weight: Option<u32>,
    /// Filters that apply only to this backend.
    pub filters: Vec<RouteFilter>,
}

/// Request timeouts.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Timeouts {
    /// For the whole request, including retries.
    pub request: Option<String>,
    /// For a single attempt.
    pub backend_request: Option<String>,
}

/// A retry policy.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Retry {
    /// The response status codes that trigger a retry.
    pub codes: Vec<u16>,
    /// Maximum number of retries, excluding the first attempt.
    pub attempts: Option<u32>,
    /// The delay between attempts.
    pub backoff: Option<String>,
}

/// The spec of a ReferenceGrant, which allows objects in other namespaces to reference objects in its own.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GrantSpec {
    /// The kinds and namespaces of the objects that may hold a reference.
    pub from: Vec<GrantFrom>,
    /// The objects that may be referenced.
    pub to: Vec<GrantTo>,
}

/// The objects that may hold a reference.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GrantFrom {
    pub group: String,
    pub kind: String,
    pub namespace: String,
}

/// The objects that may be referenced.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GrantTo {
    pub group: String,
    pub kind: String,
    /// `None` allows all objects of the kind.
    pub name: Option<String>,
}

/// The spec of a BackendTLSPolicy.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TlsPolicySpec {
    /// The Services that must be reached over TLS.
    pub target_refs: Vec<Reference>,
}
