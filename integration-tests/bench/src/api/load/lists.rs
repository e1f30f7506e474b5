//! The list workload: all pods of a namespace in one request.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::Method;
use serde::Deserialize;
use tokio::time::Instant;

use super::Pods;
use super::pods::PodFields;
use crate::api::client::{ApiResponse, Connection};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListResult {
    /// From the request to the last byte.
    pub took: Duration,
    /// Size of the response.
    pub bytes: usize,
}

#[derive(Deserialize)]
struct List<'a> {
    metadata: Metadata,
    #[serde(borrow)]
    items: Vec<PodFields<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) resource_version: String,
    #[serde(default)]
    r#continue: String,
}

/// Lists the pods and checks that exactly the first `count` exist.
pub async fn list(connection: &Connection, pods: &Pods, count: usize) -> Result<ListResult> {
    let start = Instant::now();
    let response = connection.request(Method::GET, &pods.collection(), Bytes::new()).await?;
    let listed = ListResult { took: start.elapsed(), bytes: response.size() };
    check(&response, pods, &(0..count).collect::<Vec<_>>())?;
    Ok(listed)
}

/// Checks that exactly the pods with these numbers exist. `numbers` must be sorted.
pub(super) async fn check_all_exist(connection: &Connection, pods: &Pods, numbers: &[usize]) -> Result<()> {
    let response = connection.request(Method::GET, &pods.collection(), Bytes::new()).await?;
    check(&response, pods, numbers).map(drop)
}

fn check(response: &ApiResponse, pods: &Pods, numbers: &[usize]) -> Result<()> {
    let body = response.expect(200)?.body();
    let list: List<'_> = serde_json::from_slice(&body).context("parse the pod list")?;
    ensure!(list.metadata.r#continue.is_empty(), "a list without a limit returned a continue token");
    let revision: u64 = list.metadata.resource_version.parse().context("parse the list's resourceVersion")?;
    ensure!(list.items.len() == numbers.len(), "{} pods were created, {} are listed", numbers.len(), list.items.len());
    for (number, item) in numbers.iter().zip(list.items) {
        let newest = pods.check(&item, *number)?;
        ensure!(newest <= revision, "a list of revision {revision} has a pod of revision {newest}");
    }
    Ok(())
}
