//! The `Ferry` custom resource, defined by a Rust type.

use anyhow::{Context, Result, ensure};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::GroupVersionKind;
use kube::runtime::wait::{await_condition, conditions};
use kube::{Api, Client, CustomResource, CustomResourceExt, Discovery};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An example custom resource.
#[derive(CustomResource, Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[kube(group = "kube-rs.example.com", version = "v1", kind = "Ferry", plural = "ferries", namespaced, shortname = "fy")]
#[kube(status = "FerryStatus")]
#[kube(scale(spec_replicas_path = ".spec.decks", status_replicas_path = ".status.decks"))]
#[kube(printcolumn(name = "Decks", type_ = "integer", json_path = ".spec.decks"))]
#[kube(selectable = ".spec.home")]
pub(crate) struct FerrySpec {
    /// The home port.
    pub(crate) home: String,
    /// The number of decks, used as the replica count.
    #[schemars(range(min = 1, max = 9))]
    #[serde(default = "default_decks")]
    pub(crate) decks: i32,
}

fn default_decks() -> i32 {
    2
}

/// The state that the operator has reconciled.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
pub(crate) struct FerryStatus {
    /// The last reconciled generation.
    #[serde(rename = "observedGeneration")]
    pub(crate) observed_generation: i64,
    /// The observed number of decks.
    pub(crate) decks: i32,
}

const NAME: &str = "ferries.kube-rs.example.com";

pub(crate) async fn install_crd(client: &Client) -> Result<()> {
    let definitions: Api<CustomResourceDefinition> = Api::all(client.clone());
    let apply = PatchParams::apply("kube-rs-scenario").force();
    definitions.patch(NAME, &apply, &Patch::Apply(Ferry::crd())).await.context("apply the CRD")?;
    let established = await_condition(definitions, NAME, conditions::is_crd_established());
    crate::with_timeout("the CRD is established", established).await??;
    Ok(())
}

/// Finds the resource through discovery, as a dynamic client does.
pub(crate) async fn check_discovery(client: &Client) -> Result<()> {
    let kind = GroupVersionKind::gvk("kube-rs.example.com", "v1", "Ferry");
    let aggregated = Discovery::new(client.clone()).run_aggregated().await.context("run aggregated discovery")?;
    let plain = Discovery::new(client.clone()).run().await.context("run per-group discovery")?;
    let (resource, capabilities) = aggregated.resolve_gvk(&kind).context("find the kind in aggregated discovery")?;
    let (other, _) = plain.resolve_gvk(&kind).context("find the kind in per-group discovery")?;
    ensure!(resource == other, "discovery results differ: {resource:?} and {other:?}");
    ensure!(
        capabilities.subresources.len() == 2,
        "expected the status and scale subresources, got {:?}",
        capabilities.subresources
    );
    let dynamic: Api<DynamicObject> = Api::all_with(client.clone(), &resource);
    let none =
        dynamic.list(&ListParams::default().fields("spec.home=nowhere")).await.context("list by a selectable field")?;
    ensure!(none.items.is_empty(), "expected no ferries yet");
    Ok(())
}

pub(crate) async fn delete_crd(client: &Client) -> Result<()> {
    let definitions: Api<CustomResourceDefinition> = Api::all(client.clone());
    let parameters = DeleteParams::default();
    let deleting = kube::runtime::wait::delete::delete_and_finalize(definitions, NAME, &parameters);
    crate::with_timeout("the CRD is deleted", deleting).await?.context("delete the CRD")
}
