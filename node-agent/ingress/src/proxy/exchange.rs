//! One request and its answer: whose it is, whether it may, and then a pod's or the proxy's own words.

use std::borrow::Cow;
use std::sync::Arc;

use http::header::{HOST, ORIGIN, SET_COOKIE, STRICT_TRANSPORT_SECURITY};
use http::request::Parts;
use http::{HeaderValue, Request, Response, StatusCode, Version};
use http_body::Body;
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use tokio::time::Instant;
use xebec_api::gateway::RouteKind;

use super::access::AccessLogEntry;
use super::admission::Admitted;
use super::auth::Authentication;
use super::client::Client;
use super::connections::Busy;
use super::download::Download;
use super::forward::{Forwarder, Outgoing, target};
use super::peers::Work;
use super::redirect::elsewhere;
use super::refusal::Refusal;
use super::request_target::RequestTarget;
use super::upload::Upload;
use super::{Shared, cors, headers, mirror, tunnel};
use crate::table::{EntryPoint, Kind, Protocol, ResolvedRoute, RouteQuery, change_headers};

/// A request that has come.
pub(super) struct Exchange {
    pub(super) shared: Arc<Shared>,
    pub(super) client: Client,
    pub(super) busy: Busy,
}

/// What a request leads to.
struct RoutedRequest {
    asked: RequestTarget,
    found: ResolvedRoute,
}

impl Exchange {
    pub(super) async fn answer(mut self, request: Request<Incoming>) -> Response<Download> {
        let begun = Instant::now();
        let shared = self.shared.clone();
        let (parts, body) = request.into_parts();
        if let Some(answer) = self.answer_authority(&parts) {
            return answer;
        }
        self.client = self.client.forwarded(&parts.headers, shared.table.load().trusted_proxies());
        let entry = AccessLogEntry::of(self.client, &parts);
        let body = Upload::new(&parts, body);
        let origin = parts.headers.get(ORIGIN).cloned();
        let mut hsts = None;
        let (rule, answer) = match self.lead(&parts) {
            Err(refusal) => (None, Err(refusal)),
            Ok(onward) => {
                let rule = (onward.found.route.clone(), onward.found.filters.clone());
                hsts = self.hsts(&onward);
                (Some(rule), self.pass(parts, body, &onward).await)
            }
        };
        let mut answer = answer.unwrap_or_else(|refusal| refusal.answer());
        if let Some((_, Some(filters))) = &rule
            && let Some(cors) = &filters.cors
        {
            cors::permit(cors, origin.as_ref(), answer.headers_mut());
        }
        if let Some(hsts) = hsts {
            answer.headers_mut().entry(STRICT_TRANSPORT_SECURITY).or_insert(hsts);
        }
        let (owner, status, took) = (rule.as_ref().map(|(route, _)| &route.owner), answer.status(), begun.elapsed());
        shared.metrics.count(owner, status, took);
        if let Some(entry) = entry {
            entry.write(owner, status, took);
        }
        answer
    }

    /// Shows that hosts are the cluster's, whatever rules they have.
    fn answer_authority(&self, parts: &Parts) -> Option<Response<Download>> {
        let table = self.shared.table.load();
        let answer = table.answer(parts.uri.path()).filter(|_| self.client.entry_point == EntryPoint::Http)?;
        Some(Response::new(Download::text(answer.to_owned())))
    }

    /// What an answer for an Ingress says over HTTPS, unless the pod says it.
    fn hsts(&self, onward: &RoutedRequest) -> Option<HeaderValue> {
        let is_meant = self.client.entry_point == EntryPoint::Https && onward.found.route.owner.kind == Kind::Ingress;
        self.shared.table.load().hsts(&onward.asked.host).filter(|_| is_meant).cloned()
    }

    fn lead(&self, parts: &Parts) -> Result<RoutedRequest, Refusal> {
        let mut asked = RequestTarget::read(parts)?;
        let query =
            RouteQuery { entry_point: self.client.entry_point, host: &asked.host, path: &asked.path, request: parts };
        let found = self.shared.table.load().find(&query, &mut |below| rand::random_range(0..below));
        // It has chosen the rule; pods and clients hear of the host that the client asks for.
        asked.authority = self.client.forwarded_host(&parts.headers).unwrap_or(asked.authority);
        Ok(RoutedRequest { found: found.ok_or(Refusal::NoRule)?, asked })
    }

    async fn pass(
        self,
        mut parts: Parts,
        mut body: Upload,
        onward: &RoutedRequest,
    ) -> Result<Response<Download>, Refusal> {
        onward.asked.admit(&parts, self.client, &self.shared.table.load(), &onward.found)?;
        if let Some(answer) = onward.settle(&parts, self.client)? {
            return Ok(answer);
        }
        let ResolvedRoute { route, filters, backend, mirrors, .. } = &onward.found;
        let backend = backend.as_ref().ok_or_else(|| onward.no_backend())?;
        let is_multiplexed = is_http2(backend.protocol) && parts.version == Version::HTTP_2 && self.busy.has_company();
        let admitted = self.shared.admission.admit(route, self.client.address, is_multiplexed)?;
        body.limit(route.options.largest_body);
        for mirror in mirrors {
            let copy = onward.request(self.client, parts.clone(), body.copy(), mirror.protocol)?;
            mirror::send(&self.shared, copy, mirror.clone(), route.clone());
        }
        let upgrade = headers::upgrade(&parts.headers).filter(|_| !is_http2(backend.protocol));
        let upgrade = upgrade.zip(parts.extensions.remove::<OnUpgrade>());
        let authentication =
            Authentication { shared: &self.shared, client: self.client, asked: &onward.asked, parts: &parts };
        let auth_headers = authentication.admit(route).await?;
        let backend = self.shared.resolve(backend, route).await;
        let affinity = &route.options.affinity;
        let preferred = affinity.find(&parts, &backend.endpoints);
        let mut request = onward.request(self.client, parts, body, backend.protocol)?;
        auth_headers.tell_pod(request.headers_mut());
        if let Some((protocol, _)) = &upgrade {
            headers::set_upgrade(request.headers_mut(), protocol.clone());
        }
        let shared = self.shared.clone();
        let forwarder =
            Forwarder { peers: &shared.peers, connector: &shared.connector, backend: &backend, route, preferred };
        let (mut answer, work) = forwarder.try_for(request).await?;
        if let Some(cookie) = affinity.remember(preferred, work.pod(), &route.path, self.client.is_secure) {
            answer.headers_mut().append(SET_COOKIE, cookie);
        }
        auth_headers.tell_client(answer.headers_mut());
        if answer.status() == StatusCode::SWITCHING_PROTOCOLS {
            return self.change(answer, (work, admitted), upgrade, &onward.found);
        }
        let length = answer.body().size_hint().exact();
        headers::back(answer.headers_mut(), length);
        if let Some(filters) = filters {
            change_headers(answer.headers_mut(), &filters.response);
        }
        *answer.version_mut() = Version::HTTP_11;
        Ok(answer.map(|body| Download::pod(body, route.options.read_timeout, (self.busy, work, admitted))))
    }

    /// The pod agrees to another protocol: from here on its connection and the client's are one.
    fn change(
        self,
        mut answer: Response<Incoming>,
        in_use: (Work, Admitted),
        wanted: Option<(HeaderValue, OnUpgrade)>,
        found: &ResolvedRoute,
    ) -> Result<Response<Download>, Refusal> {
        // Nobody has asked for it.
        let (wanted, client) = wanted.ok_or(Refusal::Lost)?;
        let protocol = answer.headers().get(http::header::UPGRADE).cloned().unwrap_or(wanted);
        let pod = hyper::upgrade::on(&mut answer);
        let (mut parts, _) = answer.into_parts();
        headers::back(&mut parts.headers, None);
        headers::set_upgrade(&mut parts.headers, protocol);
        let (tasks, read_timeout) = (self.shared.tasks.clone(), found.route.options.read_timeout);
        tasks.spawn(async move {
            self.busy.aborted().run_until_cancelled(tunnel::join(client, pod, read_timeout)).await;
            drop((self.busy, in_use));
        });
        Ok(Response::from_parts(parts, Download::text(String::new())))
    }
}

impl RoutedRequest {
    /// The answer, if the rule has one that needs no pod.
    fn settle(&self, parts: &Parts, client: Client) -> Result<Option<Response<Download>>, Refusal> {
        let Some(filters) = &self.found.filters else { return Ok(None) };
        let preflight = filters.cors.as_ref().and_then(|cors| cors::preflight(cors, parts));
        match &filters.redirect {
            Some(redirect) if preflight.is_none() => {
                Err(elsewhere(redirect, self.found.path.as_deref(), client, &self.asked, &parts.uri))
            }
            _ => Ok(preflight),
        }
    }

    /// Callers by gRPC take 503 for a service that is not there now.
    fn no_backend(&self) -> Refusal {
        let is_grpc = self.found.route.owner.kind == Kind::Route(RouteKind::Grpc);
        let status = if is_grpc { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::INTERNAL_SERVER_ERROR };
        Refusal::NoBackend(status)
    }

    /// What is sent to a pod that speaks this protocol.
    fn request(&self, client: Client, mut parts: Parts, body: Upload, speaks: Protocol) -> Result<Outgoing, Refusal> {
        let is_http2 = is_http2(speaks);
        headers::onward(&mut parts.headers, client, &self.asked.authority, is_http2);
        let mut authority = Cow::Borrowed(&self.asked.authority);
        if let Some(filters) = &self.found.filters {
            headers::drop_lookalikes(&mut parts.headers, &filters.request);
            change_headers(&mut parts.headers, &filters.request);
            if let Some(host) = &filters.host {
                authority = Cow::Owned(host.parse().map_err(|_| self.no_backend())?);
            }
            if let Some(host) = parts.headers.get_mut(HOST) {
                *host = HeaderValue::from_str(authority.as_str()).map_err(|_| Refusal::Malformed)?;
            }
        }
        headers::frame(&mut parts.headers, body.size_hint().exact(), is_http2);
        let mut request = Box::new(Request::new(body));
        *request.uri_mut() =
            target(&parts.uri, self.found.path.as_deref(), &authority, speaks).ok_or(Refusal::Malformed)?;
        *request.method_mut() = parts.method;
        *request.version_mut() = if is_http2 { Version::HTTP_2 } else { Version::HTTP_11 };
        *request.headers_mut() = parts.headers;
        Ok(request)
    }
}

fn is_http2(protocol: Protocol) -> bool {
    matches!(protocol, Protocol::H2c | Protocol::H2)
}
