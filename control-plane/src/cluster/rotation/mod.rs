//! Implements `xebec certificate rotate-authority`: generates new CAs and moves the cluster through the
//! [stages](crate::pki::rotation) in which they replace the old ones.
//!
//! The CLI sends a request to any master, which forwards it to the leader. If no master, node or object lags behind the
//! current stage (see `progress`), the leader writes the next stage to the store. Each master then applies that stage
//! and passes it on to nodes, pods and aggregated API servers.
//!
//! The ServiceAccount token signing key goes through the same stages. At the end the Secrets encryption key is rotated
//! and all join tokens are deleted, so that nothing on the disk of a removed master still grants access to the cluster.
//!
//! Stages never advance automatically, so an operator can stop at any point and resume later through any master.

mod progress;

use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Code, Response, Status};
use xebec_apiserver::authn::token_secrets;
use xebec_apiserver::blocking::run_blocking;
use xebec_kinds::kinds::{CONFIG_MAP, NAMESPACE, NODE};
use xebec_kv::{State, Txn};
use xebec_model::Object;
use xebec_model::value::{list, text};
use xebec_proto::tls::fingerprint_of_all;
use xebec_proto::v1::{
    AddMemberRequest, AuthorityKeys, AuthorityStage, RotateAuthoritiesRequest, RotateAuthoritiesResponse,
    RotationChange, ShareAuthoritiesRequest, ShareAuthoritiesResponse, Straggler,
};
use xebec_store::StoreStatus;

use self::progress::{DesiredCas, NodeRotationState, StageTransition};
use super::changes::retry_until_leader;
use super::deadlines::FORWARDED_CHANGE_TIMEOUT;
use super::key_distribution::{
    KEY_EXCHANGE_TIMEOUT, NO_CA_ROTATION_SUPPORT, SharedKeys, older_release_message, pki_status,
};
use super::peers::{MasterClient, forwarded};
use super::service::{ClusterService, tokens_status};
use super::status::others;
use super::store_status;
use crate::pki::CaSet;
use crate::pki::rotation::{CaRotation, RotationError, RotationStage};

/// How long to wait for agents to report whether they support CA rotation. A newly connected agent does so within a
/// second.
const AGENT_REPORT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Keeps the response small regardless of how many Secrets are pending.
const MAX_NAMED_SECRETS: usize = 100;
/// The ConfigMap in each namespace with the CA bundle that pods use to verify the API server.
const ROOT_CA_CONFIG_MAP: &str = "kube-root-ca.crt";

impl MasterClient {
    /// Sends the next CAs, if any, to another master and returns the newest CAs that it has.
    pub async fn share_authorities(&self, address: &str, offered: Option<&CaSet>) -> Result<CaSet, Status> {
        let message = ShareAuthoritiesRequest { given: offered.map(CaSet::reveal) };
        let shared = self.query_with_timeout(address, KEY_EXCHANGE_TIMEOUT, |mut master| async move {
            master.share_authorities(forwarded(message, KEY_EXCHANGE_TIMEOUT)).await
        });
        let newest = shared.await?.newest.unwrap_or_default();
        CaSet::from_keys(&newest).map_err(|error| pki_status(&error))
    }
}

impl ClusterService {
    /// Applies the requested change unless a straggler blocks it, and returns the resulting progress.
    pub(super) async fn rotate(
        &self,
        request: &RotateAuthoritiesRequest,
        change: RotationChange,
        may_forward: bool,
    ) -> Result<RotateAuthoritiesResponse, Status> {
        retry_until_leader(may_forward, |deadline| self.rotate_once(request, change, may_forward, deadline)).await
    }

    async fn rotate_once(
        &self,
        rotate_request: &RotateAuthoritiesRequest,
        change: RotationChange,
        may_forward: bool,
        deadline: Instant,
    ) -> Result<RotateAuthoritiesResponse, Status> {
        let status = self.store.status();
        if !status.leadership.is_leader {
            let request = forwarded(rotate_request.clone(), FORWARDED_CHANGE_TIMEOUT);
            let answer = self.leader(&status, may_forward).await?.rotate_authorities(request).await;
            return answer.map(Response::into_inner).map_err(|status| match status.code() {
                Code::Unimplemented => {
                    Status::failed_precondition(older_release_message("the leader", NO_CA_ROTATION_SUPPORT))
                }
                _ => status,
            });
        }
        self.check_nodes(&rotate_request.left_behind)?;
        self.store.read_barrier(deadline).await.map_err(store_status)?;
        self.advance(&rotate_request.left_behind, change, deadline).await?;
        self.progress(&rotate_request.left_behind)
    }

    async fn advance(&self, skipped_nodes: &[String], change: RotationChange, deadline: Instant) -> Result<(), Status> {
        let state = self.store.state();
        let current = CaRotation::read(&state).map_err(rotation_status)?;
        if change == RotationChange::Begin {
            let should_start = match &current {
                Some((rotation, _)) => self.are_new_cas_lost(rotation).await,
                None => true,
            };
            return if should_start {
                self.start_rotation(revision_of(current.as_ref()), deadline).await
            } else {
                Ok(())
            };
        }
        let Some((rotation, revision)) = current else { return Ok(()) };
        let is_ready = self.stragglers(&rotation, skipped_nodes)?.is_empty();
        match progress::next_transition(rotation.stage, change, is_ready) {
            StageTransition::Stay => Ok(()),
            StageTransition::To(stage) => {
                self.check_token_keys().await?;
                tracing::warn!(?stage, left_behind = ?skipped_nodes, "CA rotation is advancing to the next stage");
                self.write(CaRotation { stage, ..rotation }.replace(revision), deadline).await
            }
            StageTransition::End => {
                // This must come last: until the old CAs were dropped, anyone holding their keys could fetch a new key
                // and create tokens. Also, the secret of an old token would work with the new CA's hash, which is
                // public.
                self.tokens.delete_all(deadline).await.map_err(tokens_status)?;
                crate::users::revoke_all(&self.store, deadline).await?;
                self.rotate_secrets_key(deadline).await?;
                tracing::warn!("CA rotation completed");
                self.write(CaRotation::end(&state, revision), deadline).await
            }
        }
    }

    /// Generates new CAs, distributes them to all masters, and enters the trust stage. Does nothing if the rotation
    /// record has changed since `revision`.
    async fn start_rotation(&self, revision: u64, deadline: Instant) -> Result<(), Status> {
        let timed_out = |_| Status::deadline_exceeded("a concurrent request is still starting the CA rotation");
        let _start_guard = timeout_at(deadline, self.beginning.lock()).await.map_err(timed_out)?;
        let current = CaRotation::read(&self.store.state()).map_err(rotation_status)?;
        if revision_of(current.as_ref()) != revision {
            return Ok(());
        }
        self.check_agents().await?;
        let next = self.pki.cas().successors(Timestamp::now()).map_err(|error| pki_status(&error))?;
        self.distribute_keys(SharedKeys::Cas(&next)).await?;
        run_blocking(true, || self.pki.store_next_cas(&next)).map_err(|error| pki_status(&error))?;
        tracing::warn!("starting CA rotation");
        self.write(CaRotation { stage: RotationStage::Trust, to: next.id() }.replace(revision), deadline).await
    }

    /// Fails if a master lacks the new token signing key, which happens if it joined with an older release after the
    /// rotation started.
    async fn check_token_keys(&self) -> Result<(), Status> {
        let (status, newest) = (self.store.status(), self.pki.newest_cas().map_err(|error| pki_status(&error))?);
        let Some(key) = newest.token_keys.signer_id() else { return Ok(()) };
        let masters: Vec<_> = others(&status).collect();
        for master in masters {
            // This master has applied the current stage. If it has become unreachable since, the next stage waits for
            // it.
            let Ok(peer_cas) = self.masters.share_authorities(&master.api_address, None).await else { continue };
            if peer_cas.token_keys.signer_id() != Some(key) {
                return Err(Status::failed_precondition(format!(
                    "{0} lacks the new ServiceAccount token signing key: remove it with `xebec cluster \
                     remove-member {0}`, upgrade it, and join it again",
                    master.name
                )));
            }
        }
        Ok(())
    }

    /// If a concurrent request has changed the record, that change wins and nothing is written.
    async fn write(&self, txn: Txn, deadline: Instant) -> Result<(), Status> {
        self.store.txn(txn, deadline).await.map(drop).map_err(store_status)
    }

    /// Whether all masters respond and none has the new CAs, which means that they were restored with an older copy of
    /// `pki/`.
    async fn are_new_cas_lost(&self, rotation: &CaRotation) -> bool {
        if self.pki.newest_cas().is_ok_and(|newest| newest.id() == rotation.to) {
            return false;
        }
        let status = self.store.status();
        let requests = others(&status).map(|master| self.masters.share_authorities(&master.api_address, None));
        let answers = join_all(requests).await;
        answers.iter().all(|answer| answer.as_ref().is_ok_and(|newest| newest.id() != rotation.to))
    }

    fn progress(&self, skipped_nodes: &[String]) -> Result<RotateAuthoritiesResponse, Status> {
        let Some((rotation, _)) = CaRotation::read(&self.store.state()).map_err(rotation_status)? else {
            return Ok(RotateAuthoritiesResponse::default());
        };
        let newest = self.pki.newest_cas().map_err(|error| pki_status(&error))?;
        Ok(RotateAuthoritiesResponse {
            stage: AuthorityStage::from(rotation.stage).into(),
            stragglers: self.stragglers(&rotation, skipped_nodes)?,
            serving_ca_sha256: newest.serving.hash().to_vec().into(),
            client_ca_sha256: newest.client.hash().to_vec().into(),
        })
    }

    /// Lists the masters, nodes and objects that block the next stage.
    fn stragglers(&self, rotation: &CaRotation, skipped_nodes: &[String]) -> Result<Vec<Straggler>, Status> {
        let (cas, newest) = (self.pki.cas(), self.pki.newest_cas().map_err(|error| pki_status(&error))?);
        let desired = DesiredCas { trusted: fingerprint_of_all(&cas.serving.trusted()), signer: newest.client.hash() };
        let mut stragglers = lagging_masters(rotation, &self.store.state(), &self.store.status());
        let nodes = self.nodes().into_iter().filter(|node| !skipped_nodes.contains(&node.name));
        stragglers.extend(nodes.filter_map(|node| {
            let tokens = || progress::token_blocking_reason(rotation.stage, &node, || self.has_tokens(&node.name));
            let reason = progress::blocking_reason(rotation.stage, &node, &desired).or_else(tokens)?.to_owned();
            Some(Straggler { name: format!("node {}", node.name), reason })
        }));
        if rotation.stage == RotationStage::Trust {
            stragglers.extend(run_blocking(true, || self.outdated_config_maps(&cas)));
        }
        if rotation.stage == RotationStage::Renew {
            let outdated = run_blocking(true, || token_secrets::outdated(&self.certificates.cache, &cas.token_keys));
            stragglers.extend(outdated.iter().take(MAX_NAMED_SECRETS).map(|secret| Straggler {
                name: format!("Secret {}/{}", secret.namespace, secret.name),
                reason: "has no token signed by the new key yet; if this persists, check the leader's log".to_owned(),
            }));
        }
        Ok(stragglers)
    }

    /// Whether the token signing key is being rotated and a running pod on the node has a ServiceAccount token.
    fn has_tokens(&self, node: &str) -> bool {
        let is_rotated = self.pki.token_keys().ids().count() > 1;
        is_rotated && self.certificates.cache.pods_on_node(node).iter().any(|pod| runs_with_token(&pod.object))
    }

    fn nodes(&self) -> Vec<NodeRotationState> {
        let (cache, nodes) = (&self.certificates.cache, &self.certificates.nodes);
        let node = |name: String| NodeRotationState {
            is_connected: nodes.report(&name).is_some_and(|report| report.connected),
            certificate: nodes.certificate(&name),
            name,
        };
        cache.list(&NODE, None).iter().map(|stored| node(stored.object.meta().name.clone())).collect()
    }

    /// Lists the outdated ConfigMaps among those that pods and aggregated API servers use to verify masters.
    fn outdated_config_maps(&self, cas: &CaSet) -> Vec<Straggler> {
        let cache = &self.certificates.cache;
        let is_up_to_date = |namespace: &str, name: &str, key: &str, expected: &str| {
            let found = cache.get(&CONFIG_MAP, Some(namespace), name);
            // A ConfigMap that is created later gets the new CAs. In a namespace that allows no more ConfigMaps, it
            // will never exist.
            found.is_none_or(|found| found.to_value()["data"][key] == expected)
        };
        let (serving, client) = (cas.serving.bundle(), cas.client.bundle());
        let namespaces = cache.list(&NAMESPACE, None);
        let namespaces = namespaces.iter().filter(|stored| !is_deleting(&stored.object));
        let behind = namespaces
            .filter(|stored| !is_up_to_date(&stored.object.meta().name, ROOT_CA_CONFIG_MAP, "ca.crt", &serving))
            .count();
        let reason = "does not contain the new CAs yet".to_owned();
        let pods = (behind > 0).then(|| Straggler {
            name: format!("ConfigMap {ROOT_CA_CONFIG_MAP} in {behind} namespaces"),
            reason: reason.clone(),
        });
        let servers = ("kube-system", "extension-apiserver-authentication");
        let is_behind = !is_up_to_date(servers.0, servers.1, "client-ca-file", &client);
        let servers = is_behind.then(|| Straggler { name: format!("ConfigMap {}/{}", servers.0, servers.1), reason });
        pods.into_iter().chain(servers).collect()
    }

    /// Fails if a name in `skipped_nodes` is not a node.
    fn check_nodes(&self, skipped_nodes: &[String]) -> Result<(), Status> {
        let is_node = |name: &&String| self.certificates.cache.get(&NODE, None, name).is_some();
        let unknown = skipped_nodes.iter().find(|name| !is_node(name));
        unknown.map_or(Ok(()), |name| {
            Err(Status::invalid_argument(format!(
                "node {name:?} not found; masters cannot be skipped: start them, or remove them with `xebec \
                 cluster remove-member`"
            )))
        })
    }

    /// Fails if the agent of a connected node does not support CA rotation.
    async fn check_agents(&self) -> Result<(), Status> {
        let deadline = Instant::now() + AGENT_REPORT_TIMEOUT;
        loop {
            let older = self.nodes().into_iter().filter(|node| node.is_connected && node.is_older_release());
            let older: Vec<String> = older.map(|node| node.name).collect();
            if older.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(Status::failed_precondition(older_release_message(
                    &format!("node {}", older.join(", node ")),
                    NO_CA_ROTATION_SUPPORT,
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Stores the CAs that another master sent, if any, and returns the newest CAs of this master.
    pub(super) fn exchange_ca_keys(&self, offered: Option<&AuthorityKeys>) -> Result<ShareAuthoritiesResponse, Status> {
        if let Some(offered) = offered {
            let next = CaSet::from_keys(offered).map_err(|error| Status::invalid_argument(error.to_string()))?;
            let newest = self.pki.newest_cas().map_err(|error| pki_status(&error))?;
            let current = CaRotation::read(&self.store.state()).map_err(rotation_status)?;
            if current.is_some_and(|(rotation, _)| rotation.to == newest.id() && rotation.to != next.id()) {
                return Err(Status::aborted("a rotation to different CAs is already in progress"));
            }
            run_blocking(true, || self.pki.store_next_cas(&next)).map_err(|error| pki_status(&error))?;
        }
        let newest = self.pki.newest_cas().map_err(|error| pki_status(&error))?;
        Ok(ShareAuthoritiesResponse { newest: Some(newest.reveal()) })
    }

    /// During a rotation, rejects a joining master that does not support CA rotation.
    pub(super) fn check_ca_rotation_support(&self, joiner: &AddMemberRequest) -> Result<(), Status> {
        let is_supported =
            joiner.replaces_authorities || CaRotation::read(&self.store.state()).map_err(rotation_status)?.is_none();
        if is_supported {
            Ok(())
        } else {
            Err(Status::failed_precondition(older_release_message(&joiner.name, NO_CA_ROTATION_SUPPORT)))
        }
    }
}

fn revision_of(record: Option<&(CaRotation, u64)>) -> u64 {
    record.map_or(0, |(_, revision)| *revision)
}

fn lagging_masters(rotation: &CaRotation, state: &State, status: &StoreStatus) -> Vec<Straggler> {
    let behind = status.members.iter().filter(|entry| !rotation.is_applied_by(state, entry.member.id));
    let straggler = |entry: &xebec_store::MemberStatus| {
        let name = &entry.member.name;
        let reason = match entry.reachable {
            Some(false) => {
                format!("cannot be reached: start it, or remove it with `xebec cluster remove-member {name}`")
            }
            _ => "has not applied this stage yet; if this persists, check its log".to_owned(),
        };
        Straggler { name: format!("master {name}"), reason }
    };
    behind.map(straggler).collect()
}

fn runs_with_token(pod: &Object) -> bool {
    let value = pod.to_value();
    let mut sources = list(&value, "/spec/volumes").iter().flat_map(|volume| list(volume, "/projected/sources"));
    let is_running = text(&value, "/status/phase") == Some("Running") && !is_deleting(pod);
    is_running && sources.any(|source| source.get("serviceAccountToken").is_some())
}

fn is_deleting(object: &Object) -> bool {
    object.meta().deletion_timestamp.is_some()
}

fn rotation_status(error: RotationError) -> Status {
    Status::internal(error.to_string())
}
