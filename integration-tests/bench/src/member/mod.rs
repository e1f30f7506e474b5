//! One store member as a standalone process, serving etcd's gRPC API.

mod convert;
mod grpc;
mod kv;
mod maintenance;
mod membership;
mod options;
mod ranges;
mod tls;
mod watch;

use std::sync::Arc;

use anyhow::{Context, Result};
pub use options::{MemberAddress, MemberOptions};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use xebec_store::{Environment, NoObserver, Store, StoreConfig, Tuning};

pub use crate::compat::deprecated_member_aliases::*;

/// Runs a member until SIGTERM, SIGINT, or an error.
pub async fn run(options: MemberOptions) -> Result<()> {
    let config = config(&options).await?;
    let store = Store::open(config).await.context("open the store")?;
    if options.me()?.is_first(&options.members) && !store.is_initialized() {
        store.initialize().await.context("initialize the cluster")?;
    }
    let growing = tokio::spawn(membership::add_missing_members(store.clone(), options.members.clone()));
    serve(&options, &store).await?;
    growing.abort();
    store.shutdown().await;
    Ok(())
}

async fn config(options: &MemberOptions) -> Result<StoreConfig> {
    let local_member = options.me()?;
    let peer_listener = TcpListener::bind(&local_member.address)
        .await
        .with_context(|| format!("listen on {}", local_member.address))?;
    Ok(StoreConfig {
        has_history: options.has_history || options.data_dir.join("member.json").exists(),
        data_dir: options.data_dir.clone(),
        cluster_id: options.cluster_id.clone(),
        node_id: local_member.id,
        name: local_member.name(),
        peer_address: local_member.address.clone(),
        api_address: options.client_address.to_string(),
        world: Environment::real(peer_listener, tls::peer_tls(&options.tls_dir)?),
        observer: Arc::new(NoObserver),
        tuning: Tuning::default(),
    })
}

async fn serve(options: &MemberOptions, store: &Store) -> Result<()> {
    let address = options.client_address;
    let listener = TcpListener::bind(address).await.with_context(|| format!("listen on {address}"))?;
    let mut terminate = signal(SignalKind::terminate()).context("wait for SIGTERM")?;
    tokio::select! {
        served = grpc::serve(listener, store.clone()) => served,
        _ = terminate.recv() => Ok(()),
        interrupted = tokio::signal::ctrl_c() => interrupted.context("wait for SIGINT"),
    }
}
