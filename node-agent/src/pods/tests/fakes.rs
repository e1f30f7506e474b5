//! A fake network, whose pod addresses are not connected to anything, and fake token issuers.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::watch;
use xebec_node_client::{GrantedToken, PodTokenRequest, TokenError, TokenIssuer};
use xebec_node_network::{NetworkError, NewPod, PodNetwork};
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::network::nft::HostPort;

/// Issues unsigned tokens that name their pod and audience.
pub(super) struct FakeTokenIssuer;

#[async_trait]
impl TokenIssuer for FakeTokenIssuer {
    async fn token(&self, request: &PodTokenRequest<'_>) -> Result<GrantedToken, TokenError> {
        let token = format!("{}/{} {} {}", request.namespace, request.account, request.uid, request.audience);
        Ok(GrantedToken { token, life: Duration::from_secs(request.seconds.unsigned_abs()) })
    }
}

/// Issues a number of already expired tokens, and then never responds again.
pub(super) struct StallingTokenIssuer {
    token_limit: usize,
    request_count: watch::Sender<usize>,
}

impl StallingTokenIssuer {
    pub(super) fn after(token_limit: usize) -> StallingTokenIssuer {
        StallingTokenIssuer { token_limit, request_count: watch::Sender::new(0) }
    }

    /// Waits until `times` tokens have been requested.
    pub(super) async fn wait_for_requests(&self, times: usize) {
        let request_count =
            self.request_count.subscribe().wait_for(|request_count| *request_count >= times).await.map(drop);
        request_count.expect("the issuer holds the sender");
    }
}

#[async_trait]
impl TokenIssuer for StallingTokenIssuer {
    async fn token(&self, request: &PodTokenRequest<'_>) -> Result<GrantedToken, TokenError> {
        self.request_count.send_modify(|request| *request += 1);
        if *self.request_count.borrow() > self.token_limit {
            return std::future::pending().await;
        }
        Ok(GrantedToken { life: Duration::ZERO, ..FakeTokenIssuer.token(request).await? })
    }
}

/// Records which pods are attached.
pub(super) struct FakeNetwork {
    addresses: Mutex<BTreeMap<String, IpAddr>>,
    /// The Service environment variables.
    services: Mutex<Vec<(String, String)>>,
    ready: watch::Sender<bool>,
}

impl FakeNetwork {
    pub(super) fn new() -> FakeNetwork {
        let web = ("WEB_SERVICE_HOST".to_owned(), "10.43.0.9".to_owned());
        FakeNetwork { addresses: Mutex::default(), services: Mutex::new(vec![web]), ready: watch::Sender::new(true) }
    }

    /// Sets the Service environment variables for containers.
    pub(super) fn set_services(&self, variables: Vec<(String, String)>) {
        *self.services.lock().unwrap() = variables;
    }

    /// Sets whether the network state has arrived from the masters.
    pub(super) fn set_ready(&self, ready: bool) {
        self.ready.send_replace(ready);
    }

    pub(super) fn attached(&self) -> usize {
        self.addresses.lock().unwrap().len()
    }
}

#[async_trait]
impl PodNetwork for FakeNetwork {
    async fn attach(&self, pod: NewPod<'_>, netns: &Path) -> Result<Addresses, NetworkError> {
        assert!(netns.exists(), "the namespace is pinned before the pod is attached");
        let mut addresses = self.addresses.lock().unwrap();
        let next = IpAddr::V4(Ipv4Addr::new(10, 42, 0, u8::try_from(addresses.len() + 2).unwrap()));
        Ok((*addresses.entry(pod.uid.to_owned()).or_insert(next)).into())
    }

    fn publish(&self, _pod_uid: &str, _ports: Vec<HostPort>) -> Result<(), NetworkError> {
        Ok(())
    }

    async fn detach(&self, pod_uid: &str) -> Result<(), NetworkError> {
        self.addresses.lock().unwrap().remove(pod_uid);
        Ok(())
    }

    fn ready(&self) -> watch::Receiver<bool> {
        self.ready.subscribe()
    }

    async fn adopt(&self, live: &[(String, IpAddr)]) -> Result<(), NetworkError> {
        *self.addresses.lock().unwrap() = live.iter().cloned().collect();
        Ok(())
    }

    fn service_env(&self, _namespace: &str, _links: bool) -> Vec<(String, String)> {
        if *self.ready.borrow() { self.services.lock().unwrap().clone() } else { Vec::new() }
    }
}
