//! Determines which listeners of a Gateway are accepted, and which route kinds they support.

use serde_json::Value;
use xebec_model::LabelSelector;

use super::protocol::ListenerProtocol;
use super::spec::{GatewaySpec, Listener, RouteGroupKind, RouteNamespaces};
use super::{GROUP, Rejection, RouteKind, host};

/// The key of client certificate validation settings, at any depth in `spec.tls.frontend`.
const VALIDATION: &str = "validation";

/// The result of validating a listener, on its own and against the other listeners of its Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerValidation {
    /// The route kinds that the listener accepts.
    pub kinds: Vec<RouteKind>,
    /// Whether the listener also lists unsupported kinds.
    pub has_other_kinds: bool,
    /// The namespaces from which it accepts routes.
    pub origins: AllowedNamespaces,
    /// Why the listener is not served.
    pub refusal: Option<Rejection>,
    /// Whether the cause is a conflict with another listener.
    pub is_conflicted: bool,
    /// Whether another listener terminates TLS for some of the same hosts.
    pub overlaps: bool,
}

/// The namespaces from which a listener accepts routes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum AllowedNamespaces {
    /// The Gateway's own namespace.
    #[default]
    Same,
    All,
    /// Namespaces that match a label selector.
    Labelled(LabelSelector),
}

impl AllowedNamespaces {
    /// An invalid value allows no namespaces.
    fn read(namespaces: &RouteNamespaces) -> AllowedNamespaces {
        let selector = || namespaces.selector.as_ref().and_then(|selector| LabelSelector::from_json(selector).ok());
        match namespaces.from.as_str() {
            "" | "Same" => AllowedNamespaces::Same,
            "All" => AllowedNamespaces::All,
            "Selector" => AllowedNamespaces::Labelled(selector().unwrap_or_else(LabelSelector::nothing)),
            _ => AllowedNamespaces::Labelled(LabelSelector::nothing()),
        }
    }
}

impl Listener {
    /// Returns the accepted route kinds, and whether unsupported kinds are listed too.
    fn kinds(&self) -> (Vec<RouteKind>, bool) {
        let supported = self.listener_protocol().map_or(&[][..], ListenerProtocol::kinds);
        let named = &self.allowed_routes.kinds;
        if supported.is_empty() || named.is_empty() {
            return (supported.to_vec(), false);
        }
        let is_kind = |entry: &RouteGroupKind, kind: &RouteKind| {
            entry.kind == kind.name() && entry.group.as_deref().is_none_or(|group| group == GROUP)
        };
        let kinds = supported.iter().copied().filter(|kind| named.iter().any(|entry| is_kind(entry, kind))).collect();
        (kinds, named.iter().any(|entry| !supported.iter().any(|kind| is_kind(entry, kind))))
    }

    /// Returns why the listener is not supported, regardless of other listeners.
    fn rejection(&self, spec: &GatewaySpec) -> Option<Rejection> {
        let unsupported =
            |feature: &str| Some(Rejection::new("UnsupportedValue", format!("{feature} is not supported")));
        let Some(listener_protocol) = self.listener_protocol() else {
            let message = format!("protocol {} is not supported; use HTTP, HTTPS, TLS, TCP or UDP", self.protocol);
            return Some(Rejection::new("UnsupportedProtocol", message));
        };
        match self {
            this if this.filters.is_some() => unsupported("setting filters on a listener"),
            this if this.tls.mode == "Passthrough" && listener_protocol != ListenerProtocol::Passthrough => {
                unsupported("tls.mode Passthrough for a protocol other than TLS")
            }
            this if !this.hostname.is_empty() && !listener_protocol.port_protocol().carries_hostname() => {
                unsupported(&format!("a hostname for protocol {}", this.protocol))
            }
            this if !this.tls.options.is_empty() => unsupported("tls.options"),
            // Ignoring this setting would admit clients that it is meant to reject.
            this if this.tls.frontend_validation.is_some() => unsupported("tls.frontendValidation"),
            _ if listener_protocol.terminates_tls()
                && spec.tls.frontend.as_ref().is_some_and(requires_client_certificates) =>
            {
                unsupported("client certificate validation (spec.tls.frontend)")
            }
            _ => None,
        }
    }

    /// Returns the conflict with `other`, if their traffic cannot be distinguished.
    fn conflict(&self, other: &Listener) -> Option<Rejection> {
        let (own_protocol, other_protocol) =
            (self.listener_protocol()?.port_protocol(), other.listener_protocol()?.port_protocol());
        if self.port != other.port || own_protocol.transport() != other_protocol.transport() {
            return None;
        }
        let message = |attribute: &str| format!("listener {} has the same port and {attribute}", other.name);
        if own_protocol != other_protocol {
            return Some(Rejection::new("ProtocolConflict", message("a different protocol")));
        }
        if !own_protocol.carries_hostname() {
            return Some(Rejection::new("ProtocolConflict", message("a protocol that cannot be routed by hostname")));
        }
        (self.hostname == other.hostname).then(|| Rejection::new("HostnameConflict", message("the same hostname")))
    }
}

/// Validates each listener and returns the results in order.
pub fn validate_listeners(spec: &GatewaySpec) -> Vec<ListenerValidation> {
    let validate = |(index, listener): (usize, &Listener)| {
        let others = || {
            spec.listeners.iter().enumerate().filter(move |(other, _)| *other != index).map(|(_, listener)| listener)
        };
        let (kinds, has_unsupported_kinds) = listener.kinds();
        let rejection = listener.rejection(spec);
        let conflict = others().filter(|_| rejection.is_none()).find_map(|other| listener.conflict(other));
        let shares_hosts = |other: &Listener| {
            other.terminates_tls()
                && other.port == listener.port
                && host::intersect(&listener.hostname, &other.hostname)
        };
        ListenerValidation {
            kinds,
            has_other_kinds: has_unsupported_kinds,
            origins: AllowedNamespaces::read(&listener.allowed_routes.namespaces),
            is_conflicted: conflict.is_some(),
            refusal: rejection.or(conflict),
            overlaps: listener.terminates_tls() && others().any(shares_hosts),
        }
    };
    spec.listeners.iter().enumerate().map(validate).collect()
}

/// Returns why the Gateway as a whole is not accepted.
pub fn rejection(spec: &GatewaySpec) -> Option<Rejection> {
    if spec.infrastructure.parameters_ref.is_some() {
        let message = "infrastructure.parametersRef is not supported: this controller has no parameters";
        return Some(Rejection::new("InvalidParameters", message));
    }
    let other = spec.addresses.iter().find(|address| !matches!(&*address.of, "" | "IPAddress"))?;
    let message = format!("addresses of type {} are not supported; use type IPAddress", other.of);
    Some(Rejection::new("UnsupportedAddress", message))
}

fn requires_client_certificates(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields
            .iter()
            .any(|(name, field)| (name == VALIDATION && !field.is_null()) || requires_client_certificates(field)),
        Value::Array(items) => items.iter().any(requires_client_certificates),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Asserts each listener's accepted route kinds and rejection reason.
    fn check(spec: Value, expected: &[(&str, &str)]) {
        let spec: GatewaySpec = serde_json::from_value(spec).unwrap();
        let summary = |verdict: &ListenerValidation| {
            let kinds: Vec<&str> = verdict.kinds.iter().map(|kind| kind.name()).collect();
            (kinds.join(" "), verdict.refusal.as_ref().map_or("", |rejection| rejection.reason).to_owned())
        };
        let expected: Vec<(String, String)> =
            expected.iter().map(|(kinds, reason)| ((*kinds).to_owned(), (*reason).to_owned())).collect();
        assert_eq!(validate_listeners(&spec).iter().map(summary).collect::<Vec<_>>(), expected);
    }

    const HTTP_KINDS: &str = "HTTPRoute GRPCRoute";

    #[test]
    fn each_protocol_accepts_its_route_kinds() {
        let tls = |port: u16, mode: &str, kinds: Value| json!({"port": port, "protocol": "TLS", "tls": {"mode": mode}, "allowedRoutes": {"kinds": kinds}});
        let both = json!([{"kind": "TCPRoute"}, {"kind": "TLSRoute"}]);
        let spec = json!({"listeners": [
            {"port": 1, "protocol": "TCP"}, {"port": 1, "protocol": "UDP"},
            tls(2, "Terminate", json!([])), tls(3, "Passthrough", json!([])), tls(4, "Passthrough", both.clone()), tls(5, "", both),
        ]});
        check(
            spec.clone(),
            &[
                ("TCPRoute", ""),
                ("UDPRoute", ""),
                ("TLSRoute TCPRoute", ""),
                ("TLSRoute", ""),
                ("TLSRoute", ""),
                ("TLSRoute TCPRoute", ""),
            ],
        );
        let spec: GatewaySpec = serde_json::from_value(spec).unwrap();
        let others: Vec<bool> = validate_listeners(&spec).iter().map(|verdict| verdict.has_other_kinds).collect();
        assert_eq!(others, [false, false, false, false, true, false]);
    }

    #[test]
    fn unsupported_listeners_are_rejected_with_reason() {
        let options = json!({"mode": "Terminate", "options": {"example.org/min-version": "1.3"}});
        check(
            json!({"listeners": [
                {"name": "a", "port": 80, "protocol": "HTTP"},
                {"name": "b", "port": 1111, "protocol": "SCTP"},
                {"name": "c", "port": 443, "protocol": "HTTPS", "tls": options},
                {"name": "d", "port": 81, "protocol": "HTTP", "filters": {"requests": []}},
                {"name": "e", "port": 444, "protocol": "HTTPS", "tls": {"frontendValidation": {"caCertificateRefs": []}}},
                {"name": "f", "port": 445, "protocol": "HTTPS", "tls": {"mode": "Passthrough"}},
                {"name": "g", "port": 1112, "protocol": "TCP", "hostname": "a.example"},
            ]}),
            &[
                (HTTP_KINDS, ""),
                ("", "UnsupportedProtocol"),
                (HTTP_KINDS, "UnsupportedValue"),
                (HTTP_KINDS, "UnsupportedValue"),
                (HTTP_KINDS, "UnsupportedValue"),
                (HTTP_KINDS, "UnsupportedValue"),
                ("TCPRoute", "UnsupportedValue"),
            ],
        );
        let frontend = json!({"default": {"validation": {"caCertificateRefs": []}}});
        let listeners =
            json!([{"name": "a", "port": 80, "protocol": "HTTP"}, {"name": "b", "port": 443, "protocol": "HTTPS"}]);
        check(
            json!({"tls": {"frontend": frontend}, "listeners": listeners}),
            &[(HTTP_KINDS, ""), (HTTP_KINDS, "UnsupportedValue")],
        );
    }

    #[test]
    fn accepted_kinds_are_listed_and_supported() {
        let listener =
            |port: u16, kinds: Value| json!({"port": port, "protocol": "HTTP", "allowedRoutes": {"kinds": kinds}});
        let spec = json!({"listeners": [
            listener(1, json!([{"kind": "HTTPRoute"}])),
            listener(2, json!([{"group": GROUP, "kind": "GRPCRoute"}, {"kind": "OtherRoute"}])),
            listener(3, json!([{"group": "example.org", "kind": "HTTPRoute"}])),
        ]});
        check(spec.clone(), &[("HTTPRoute", ""), ("GRPCRoute", ""), ("", "")]);
        let spec: GatewaySpec = serde_json::from_value(spec).unwrap();
        let others: Vec<bool> = validate_listeners(&spec).iter().map(|verdict| verdict.has_other_kinds).collect();
        assert_eq!(others, [false, true, true]);
    }

    #[test]
    fn conflicting_listeners_are_all_rejected() {
        let listener = |port: u16, protocol: &str, hostname: &str| json!({"port": port, "protocol": protocol, "hostname": hostname});
        check(
            json!({"listeners": [
                listener(80, "HTTP", "a.example"), listener(80, "HTTP", "*.example"), listener(80, "HTTP", ""),
                listener(81, "HTTP", "a.example"), listener(81, "HTTP", "a.example"),
                listener(82, "HTTP", ""), listener(82, "HTTPS", "a.example"), listener(82, "UDP", ""),
                listener(83, "TCP", ""), listener(83, "TCP", ""),
                listener(84, "TLS", "a.example"), listener(84, "HTTPS", "a.example"), listener(84, "HTTPS", "b.example"),
            ]}),
            &[
                (HTTP_KINDS, ""),
                (HTTP_KINDS, ""),
                (HTTP_KINDS, ""),
                (HTTP_KINDS, "HostnameConflict"),
                (HTTP_KINDS, "HostnameConflict"),
                (HTTP_KINDS, "ProtocolConflict"),
                (HTTP_KINDS, "ProtocolConflict"),
                ("UDPRoute", ""),
                ("TCPRoute", "ProtocolConflict"),
                ("TCPRoute", "ProtocolConflict"),
                ("TLSRoute TCPRoute", "HostnameConflict"),
                (HTTP_KINDS, "HostnameConflict"),
                (HTTP_KINDS, ""),
            ],
        );
    }

    #[test]
    fn overlapping_tls_hostnames_are_detected() {
        let listener = |hostname: &str| json!({"port": 443, "protocol": "HTTPS", "hostname": hostname});
        let spec = json!({"listeners": [listener("a.example"), listener("b.test"), listener("*.example")]});
        let spec: GatewaySpec = serde_json::from_value(spec).unwrap();
        let overlapping: Vec<bool> = validate_listeners(&spec).iter().map(|verdict| verdict.overlaps).collect();
        assert_eq!(overlapping, [true, false, true]);
    }

    #[test]
    fn gateway_with_unsupported_settings_is_rejected() {
        let reason = |spec: Value| rejection(&serde_json::from_value(spec).unwrap()).map(|rejection| rejection.reason);
        assert_eq!(reason(json!({"addresses": [{"value": "192.0.2.1"}, {"type": "IPAddress"}]})), None);
        assert_eq!(
            reason(json!({"addresses": [{"type": "Hostname", "value": "a.example"}]})),
            Some("UnsupportedAddress")
        );
        let infrastructure = json!({"parametersRef": {"group": "", "kind": "ConfigMap", "name": "a"}});
        assert_eq!(reason(json!({"infrastructure": infrastructure})), Some("InvalidParameters"));
    }
}
