//! The parsed request line of an HTTP request: method, path and query.
//!
//! It is parsed once, on arrival. Fair queuing, audit, metrics, authorization and routing all use the result, so that
//! they cannot interpret the same URL differently.

use http::{Method, Request, Uri};
use xebec_model::Status;

use super::RequestInfo;
use super::path::{self, Address, Route};
use super::query::Query;

/// The request line of a REST request, with any errors from parsing its path and query.
#[derive(Clone, Debug)]
pub struct RequestLine {
    pub(crate) method: Method,
    pub(crate) route: Result<Route, Status>,
    pub(crate) query: Result<Query, Status>,
}

impl RequestLine {
    pub fn read(method: &Method, uri: &Uri) -> RequestLine {
        let query = Query::parse(uri.query().unwrap_or_default());
        RequestLine { method: method.clone(), route: path::parse(uri.path()), query }
    }

    /// Takes the line from the request's extensions, or parses it if it is not there.
    pub(crate) fn take<B>(request: &mut Request<B>) -> RequestLine {
        let known = request.extensions_mut().remove();
        known.unwrap_or_else(|| RequestLine::read(request.method(), request.uri()))
    }

    pub(crate) fn route(&self) -> Result<&Route, Status> {
        self.route.as_ref().map_err(Clone::clone)
    }

    pub(crate) fn query(&self) -> Result<&Query, Status> {
        self.query.as_ref().map_err(Clone::clone)
    }

    /// Whether the response lasts as long as the client wants.
    pub(crate) fn is_stream(&self) -> bool {
        let Ok(Route::Resource(resource)) = &self.route else { return false };
        match (&self.method, resource.subresource.as_deref()) {
            (&Method::GET | &Method::POST, Some("attach" | "exec" | "portforward"))
            | (&Method::GET, Some("log"))
            | (_, Some("proxy")) => true,
            (&Method::GET, None) => self.watches(resource),
            _ => false,
        }
    }

    fn watches(&self, resource: &Address) -> bool {
        let has_watch_flag = || self.query.as_ref().is_ok_and(|query| query.flag("watch"));
        resource.watches || (resource.name.is_none() && has_watch_flag())
    }

    /// Returns the request's attributes. `path` is the path as it was sent.
    pub fn info(&self, path: &str) -> RequestInfo {
        let path = path.to_owned();
        let Ok(Route::Resource(resource)) = &self.route else {
            return RequestInfo { verb: verb_of_path(&self.method), path, ..RequestInfo::default() };
        };
        let limit = self.query.as_ref().ok().and_then(|query| query.number("limit").ok().flatten());
        RequestInfo {
            verb: verb_of_api(&self.method, resource.name.is_some(), self.watches(resource)),
            is_resource: true,
            group: resource.group.clone(),
            version: resource.version.clone(),
            resource: resource.plural.clone(),
            subresource: resource.subresource.clone().unwrap_or_default(),
            namespace: resource.namespace.clone(),
            name: resource.name.clone().unwrap_or_default(),
            path,
            limit: limit.unwrap_or_default(),
        }
    }
}

/// Returns the authorization verb of a resource request.
pub(crate) fn verb_of_api(method: &Method, has_name: bool, watches: bool) -> &'static str {
    match *method {
        Method::GET | Method::HEAD if watches => "watch",
        Method::GET | Method::HEAD if !has_name => "list",
        Method::GET | Method::HEAD => "get",
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE if !has_name => "deletecollection",
        Method::DELETE => "delete",
        _ => "",
    }
}

/// Returns the verb of a non-resource request: the method in lower case.
pub(crate) fn verb_of_path(method: &Method) -> &'static str {
    lower(method_label(method))
}

fn lower(method_name: &'static str) -> &'static str {
    let words = [
        ("GET", "get"),
        ("HEAD", "head"),
        ("POST", "post"),
        ("PUT", "put"),
        ("PATCH", "patch"),
        ("DELETE", "delete"),
        ("OPTIONS", "options"),
    ];
    words.into_iter().find(|(upper, _)| *upper == method_name).map_or("", |(_, lower)| lower)
}

/// Returns the method as a metric label value.
pub(super) fn method_label(method: &Method) -> &'static str {
    let known_methods = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
    known_methods.into_iter().find(|known| *known == method.as_str()).unwrap_or("other")
}
