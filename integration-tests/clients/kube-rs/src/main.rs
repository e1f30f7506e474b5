//! Exercises a cluster as kube-rs applications do: an operator installs a custom resource and manages ConfigMaps for
//! it, then a client streams to a pod. Exits at the first failure.
//!
//! Reads the cluster from `KUBECONFIG` and works in the namespace of the current context.

// Modules in layers, lowest first: each uses only earlier groups.

// The sample custom resource.
mod ferry;
mod objects;
mod pods;

mod operator;

use std::time::Duration;

use anyhow::{Context, Result};
use kube::Client;

/// Timeout for each wait.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<()> {
    let client = Client::try_default().await.context("load the kubeconfig")?;
    ferry::install_crd(&client).await.context("create the CRD")?;
    ferry::check_discovery(&client).await.context("discovery")?;
    objects::check_config_maps(&client).await.context("lists and metadata")?;
    objects::check_lease(&client).await.context("lease")?;
    operator::run(&client).await.context("operator")?;
    pods::run(&client).await.context("pod streams")?;
    ferry::delete_crd(&client).await.context("remove the CRD")
}

/// Awaits `future` for at most [`WAIT_TIMEOUT`].
async fn with_timeout<T>(description: &str, future: impl Future<Output = T>) -> Result<T> {
    tokio::time::timeout(WAIT_TIMEOUT, future)
        .await
        .with_context(|| format!("{description}: timed out after {WAIT_TIMEOUT:?}"))
}

/// Polls `attempt` until it returns a value or the timeout expires.
async fn wait_until<T>(description: &str, mut attempt: impl AsyncFnMut() -> Result<Option<T>>) -> Result<T> {
    let tries = async {
        loop {
            if let Some(found) = attempt().await? {
                return Ok(found);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    with_timeout(description, tries).await?
}
