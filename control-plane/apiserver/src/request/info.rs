//! The attributes of a request for authorization, fair queuing and audit: verb, resource and namespace, or verb and
//! path.
//!
//! They come from the request head alone, so they are available before the body arrives. A gRPC call names its object
//! in its message. Until that is read, only the verb is known, and only wildcard resource rules match.

/// The parsed attributes of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestInfo {
    /// `get`, `list`, `watch`, `create` and so on. For a non-resource request, the HTTP method in lower case.
    pub verb: &'static str,
    /// Whether the request is for API objects.
    pub is_resource: bool,
    pub group: String,
    pub version: String,
    /// The plural name.
    pub resource: String,
    /// Empty for the object itself.
    pub subresource: String,
    /// `None` for all namespaces or a cluster-scoped resource.
    pub namespace: Option<String>,
    /// The object's name, if it has one yet.
    pub name: String,
    /// The path, without its query.
    pub path: String,
    /// The `limit` of a list. Zero means all objects.
    pub limit: u64,
}

impl RequestInfo {
    /// `pods`, or `pods/log`.
    pub fn resource_path(&self) -> String {
        match self.subresource.as_str() {
            "" => self.resource.clone(),
            subresource => format!("{}/{subresource}", self.resource),
        }
    }

    /// Returns the attributes of a gRPC call.
    pub fn of_grpc(path: &str) -> RequestInfo {
        let method = path.strip_prefix("/xebec.v1.Objects/");
        let verb = match method {
            Some("Get") => "get",
            Some("List") => "list",
            Some("Watch") => "watch",
            Some("Create") => "create",
            Some("Update") => "update",
            Some("Patch") => "patch",
            Some("Delete") => "delete",
            Some("DeleteCollection") => "deletecollection",
            _ => "post",
        };
        RequestInfo { verb, is_resource: method.is_some(), path: path.to_owned(), ..RequestInfo::default() }
    }
}
