//! Extracts the audit attributes (verb, resource, name) from gRPC messages.

use xebec_apiserver::request::RequestInfo;
use xebec_proto::v1;

/// A message that names an object or a kind.
pub(super) trait AuditInfo {
    /// Returns the audit attributes, or `None` if the message has no target.
    fn audit_info(&self) -> Option<RequestInfo>;
}

fn of_target(verb: &'static str, target: Option<&v1::Target>) -> Option<RequestInfo> {
    let target = target?.clone();
    Some(RequestInfo {
        verb,
        is_resource: true,
        group: target.group,
        version: target.version,
        resource: target.resource,
        subresource: target.subresource,
        namespace: Some(target.namespace).filter(|namespace| !namespace.is_empty()),
        name: target.name,
        ..RequestInfo::default()
    })
}

macro_rules! about {
    ($($message:ident: $verb:literal),* $(,)?) => {
        $(impl AuditInfo for v1::$message {
            fn audit_info(&self) -> Option<RequestInfo> {
                of_target($verb, self.target.as_ref())
            }
        })*
    };
}

about! {
    GetRequest: "get",
    ListRequest: "list",
    WatchRequest: "watch",
    CreateRequest: "create",
    UpdateRequest: "update",
    PatchRequest: "patch",
    DeleteRequest: "delete",
    DeleteCollectionRequest: "deletecollection",
}

/// The history of an object is logged as its subresource.
fn of_history(verb: &'static str, target: Option<&v1::Target>) -> Option<RequestInfo> {
    let info = of_target(verb, target.filter(|target| !target.resource.is_empty()))?;
    Some(RequestInfo { subresource: "history".to_owned(), ..info })
}

impl AuditInfo for v1::ListHistoryRequest {
    fn audit_info(&self) -> Option<RequestInfo> {
        of_history("list", self.target.as_ref())
    }
}

impl AuditInfo for v1::ReadAtRequest {
    fn audit_info(&self) -> Option<RequestInfo> {
        of_history("get", self.list.as_ref()?.target.as_ref())
    }
}

impl AuditInfo for v1::EraseHistoryRequest {
    fn audit_info(&self) -> Option<RequestInfo> {
        of_history("delete", self.target.as_ref())
    }
}

impl AuditInfo for v1::GetHistoryEntryRequest {
    fn audit_info(&self) -> Option<RequestInfo> {
        let group = xebec_apiserver::authz::cluster::GROUP.to_owned();
        let name = self.revision.to_string();
        of_target("get", Some(&v1::Target { group, resource: "history".to_owned(), name, ..v1::Target::default() }))
    }
}

impl AuditInfo for v1::LogsRequest {
    fn audit_info(&self) -> Option<RequestInfo> {
        Some(RequestInfo {
            verb: "get",
            is_resource: true,
            version: "v1".to_owned(),
            resource: "pods".to_owned(),
            subresource: "log".to_owned(),
            namespace: Some(self.namespace.clone()),
            name: self.pod.clone(),
            ..RequestInfo::default()
        })
    }
}
