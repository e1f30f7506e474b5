//! Deprecated aliases that keep renamed and moved exports working.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, Response};
use bytes::Bytes;
use http::{Extensions, HeaderMap};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use tokio::time::Instant;
use xebec_kinds::Kind;
use xebec_model::Status;

use crate::admission::cel_variables::AdmissionVariables;
use crate::admission::policies::Policies;
use crate::admission::reinvocation::ReinvocationContext;
use crate::admission::webhooks::Webhooks;
use crate::audit::AuditRecord;
use crate::audit::Auditor;
use crate::authn::bearer::{BearerTokenError, BearerTokens};
use crate::authn::bootstrap_token::BootstrapToken;
use crate::authn::impersonation::ImpersonatedUser;
use crate::authn::service_account::VerifiedToken;
use crate::authn::service_account::request::TokenRequestSpec;
use crate::authn::{Authenticator, User};
use crate::authz::{Attributes, Authorizer};
use crate::cache::{CacheEvent, DeleteOutcome, Listing, Stored};
use crate::conversion::Conversions;
use crate::encryption::Keyring;
use crate::flow_control::{AdmittedRequest, Fairness, RejectedRequest};
use crate::metrics::requests::RequestTracker;
use crate::metrics::{Metrics, RequestMetrics};
use crate::outbound::{Dialer, NodeStreams};
use crate::registry::{Items, ListOptions, RequestContext, Scope};
use crate::request::{Annotations, RequestClass, RequestInfo, RequestLine};
use crate::webhooks::{CallError, Client};

impl Policies {
    #[deprecated(note = "use `has_validators`")]
    pub fn validate_anything(&self) -> bool {
        self.has_validators()
    }
}

impl Webhooks {
    #[deprecated(note = "use `has_validators`")]
    pub fn validate_anything(&self) -> bool {
        self.has_validators()
    }
}

impl Authenticator {
    #[deprecated(note = "use `authenticate`")]
    pub async fn introduce(&self, extensions: &mut Extensions, headers: &HeaderMap) -> Result<(), Status> {
        self.authenticate(extensions, headers).await
    }
}

impl BearerTokenError {
    #[deprecated(note = "use `may_be_stale`")]
    pub fn may_be_too_early(&self) -> bool {
        self.may_be_stale()
    }
}

impl BearerTokens {
    #[deprecated(note = "use `authenticate`")]
    pub fn holder(&self, token: &str, audiences: &[String], now: Timestamp) -> Result<VerifiedToken, BearerTokenError> {
        self.authenticate(token, audiences, now)
    }
}

impl ImpersonatedUser {
    #[deprecated(note = "use `authorize`")]
    pub fn grant(self, caller: &User, authorizer: &dyn Authorizer) -> Result<User, Status> {
        self.authorize(caller, authorizer)
    }
}

impl TokenRequestSpec {
    #[deprecated(note = "use `lifetime_seconds`")]
    pub fn life(&self, issuer: &str) -> i64 {
        self.lifetime_seconds(issuer)
    }
}

impl CacheEvent {
    #[deprecated(note = "use `last_state`")]
    pub fn left(&self) -> Option<Stored> {
        self.last_state()
    }

    #[deprecated(note = "use `current_owned`")]
    pub fn shown(&self) -> Option<Stored> {
        self.current_owned()
    }
}

impl DeleteOutcome {
    #[deprecated(note = "use `response_body`")]
    pub fn answer(&self, kind: &Kind) -> Bytes {
        self.response_body(kind)
    }
}

impl Stored {
    #[deprecated(note = "use `converted_to`")]
    pub fn seen_as(self, kind: &Kind) -> Stored {
        self.converted_to(kind)
    }
}

impl Conversions {
    #[deprecated(note = "use `to_served_version`")]
    pub async fn served<'a>(
        &self,
        kind: &Kind,
        stored_object: &'a serde_json::Value,
        deadline: Instant,
    ) -> Result<Cow<'a, serde_json::Value>, Status> {
        self.to_served_version(kind, stored_object, deadline).await
    }

    #[deprecated(note = "use `to_storage_version`")]
    pub async fn stored(
        &self,
        kind: &Kind,
        object: serde_json::Value,
        deadline: Instant,
    ) -> Result<serde_json::Value, Status> {
        self.to_storage_version(kind, object, deadline).await
    }
}

impl Keyring {
    #[deprecated(note = "use `wait_for_missing_key`")]
    pub async fn lacks_one(&self) {
        self.wait_for_missing_key().await
    }
}

impl Fairness {
    #[deprecated(note = "use `admit`")]
    pub async fn enter(
        &self,
        user: &User,
        request: &RequestInfo,
        seats: u32,
    ) -> Result<AdmittedRequest, RejectedRequest> {
        self.admit(user, request, seats).await
    }

    #[deprecated(note = "use `update_gauges`")]
    pub fn report(&self) {
        self.update_gauges()
    }
}

impl Metrics {
    #[deprecated(note = "use `slis`")]
    pub fn of_service_levels(
        authorizer: Arc<dyn Authorizer>,
        register: impl FnOnce(&mut prometheus_client::registry::Registry),
    ) -> Self {
        Self::slis(authorizer, register)
    }
}

impl RequestMetrics {
    #[deprecated(note = "use `track`")]
    pub fn begin(&self, request: &Request<Body>, line: Option<&RequestLine>, class: RequestClass) -> RequestTracker {
        self.track(request, line, class)
    }
}

impl RequestTracker {
    #[deprecated(note = "use `finish`")]
    pub fn close(self, response: Response<Body>) -> Response<Body> {
        self.finish(response)
    }
}

impl Dialer {
    #[deprecated(note = "use `set_node_streams`")]
    pub fn reach_nodes_by(&self, nodes: &Arc<dyn NodeStreams>) {
        self.set_node_streams(nodes)
    }
}

impl crate::registry::Registry {
    #[deprecated(note = "use `list_lazy`")]
    pub async fn list_as_wanted(
        &self,
        cx: &RequestContext,
        scope: &Scope,
        options: &ListOptions,
    ) -> Result<Listing<Items>, Status> {
        self.list_lazy(cx, scope, options).await
    }

    #[deprecated(note = "use `rewrite_outdated_secrets`")]
    pub async fn settle_secrets(&self) -> Result<u64, Status> {
        self.rewrite_outdated_secrets().await
    }
}

impl RequestContext {
    #[deprecated(note = "use `with_annotations`")]
    pub fn noting(self, annotations: Option<&Annotations>) -> RequestContext {
        self.with_annotations(annotations)
    }
}

impl RequestClass {
    #[deprecated(note = "use `timeout`")]
    pub fn patience(self) -> Option<Duration> {
        self.timeout()
    }
}

impl Client {
    #[deprecated(note = "use `post`")]
    pub async fn ask(
        &self,
        body: &serde_json::Value,
        max_bytes: usize,
        deadline: Instant,
    ) -> Result<serde_json::Value, CallError> {
        self.post(body, max_bytes, deadline).await
    }

    #[deprecated(note = "use `describe_error`")]
    pub fn tell(&self, error: &CallError) -> String {
        self.describe_error(error)
    }

    #[deprecated(note = "use `with_timeout_param`")]
    pub fn within(self, timeout: Duration) -> Client {
        self.with_timeout_param(timeout)
    }
}

impl Auditor {
    #[deprecated(note = "use `start_record`")]
    pub fn begin(&self, request: &mut Request<Body>, info: &RequestInfo, class: RequestClass) -> AuditRecord {
        self.start_record(request, info, class)
    }
}

impl<'a> AdmissionVariables<'a> {
    #[deprecated(note = "use `with_namespace`")]
    pub fn within(self, namespace: xebec_model::cel::Value) -> AdmissionVariables<'a> {
        self.with_namespace(namespace)
    }
}

impl<'a> BootstrapToken<'a> {
    #[deprecated(note = "use `authenticate`")]
    pub fn holder(&self, secret: &Secret, now: Timestamp) -> Option<User> {
        self.authenticate(secret, now)
    }
}

impl<'a> Attributes<'a> {
    #[deprecated(note = "use `forbidden_message`")]
    pub fn refusal(&self) -> String {
        self.forbidden_message()
    }
}

impl<T> ReinvocationContext<T> {
    #[deprecated(note = "use `start_reinvocation`")]
    pub fn begin_again(&mut self) -> bool {
        self.start_reinvocation()
    }

    #[deprecated(note = "use `mark_changed`")]
    pub fn changed(&mut self) {
        self.mark_changed()
    }
}
