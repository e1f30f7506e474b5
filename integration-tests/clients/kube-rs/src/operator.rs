//! An operator for the `Ferry` custom resource. It maintains one ConfigMap per ferry, updates the status, records
//! Events and cleans up with a finalizer. Its caches sync by streaming lists.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::events::v1::Event as EventObject;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::runtime::controller::Action;
use kube::runtime::events::{Event, EventType, Recorder};
use kube::runtime::finalizer::{Event as Finalizer, finalizer};
use kube::runtime::watcher::Config;
use kube::runtime::{Controller, reflector, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use serde_json::json;

use crate::ferry::{Ferry, FerrySpec};
use crate::wait_until;

const FINALIZER: &str = "kube-rs.example.com/harbour";

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("API request failed")]
    Api(#[from] kube::Error),
    #[error("finalizer failed")]
    Finalizer(#[source] Box<kube::runtime::finalizer::Error<Error>>),
}

struct OperatorContext {
    client: Client,
    recorder: Recorder,
    cleaned: AtomicUsize,
}

async fn reconcile(ferry: Arc<Ferry>, context: Arc<OperatorContext>) -> Result<Action, Error> {
    let api: Api<Ferry> = Api::default_namespaced(context.client.clone());
    let handle_event = async |event| match event {
        Finalizer::Apply(ferry) => apply_ferry(&context, &api, &ferry).await,
        Finalizer::Cleanup(_) => {
            context.cleaned.fetch_add(1, Ordering::Relaxed);
            Ok(Action::await_change())
        }
    };
    finalizer(&api, FINALIZER, ferry, handle_event).await.map_err(|error| Error::Finalizer(Box::new(error)))
}

async fn apply_ferry(context: &OperatorContext, api: &Api<Ferry>, ferry: &Ferry) -> Result<Action, Error> {
    let name = ferry.name_any();
    let config = ConfigMap {
        metadata: ObjectMeta {
            name: Some(name.clone()),
            owner_references: ferry.controller_owner_ref(&()).map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        data: Some([("home".to_owned(), ferry.spec.home.clone())].into()),
        ..ConfigMap::default()
    };
    let apply = PatchParams::apply("harbour").force();
    let configs: Api<ConfigMap> = Api::default_namespaced(context.client.clone());
    configs.patch(&name, &apply, &Patch::Apply(&config)).await?;
    let status = json!({"status": {"observedGeneration": ferry.metadata.generation, "decks": ferry.spec.decks}});
    api.patch_status(&name, &PatchParams::default(), &Patch::Merge(status)).await?;
    let event = Event {
        type_: EventType::Normal,
        reason: "Sailing".to_owned(),
        note: Some(format!("{name} has {} decks", ferry.spec.decks)),
        action: "Sail".to_owned(),
        secondary: None,
    };
    context.recorder.publish(&event, &ferry.object_ref(&())).await?;
    Ok(Action::requeue(Duration::from_secs(300)))
}

pub(crate) async fn run(client: &Client) -> Result<()> {
    let api: Api<Ferry> = Api::default_namespaced(client.clone());
    let first = Ferry::new("first", FerrySpec { home: "Kiel".to_owned(), decks: 3 });
    // Created before the caches start, so it arrives with the initial events.
    api.create(&PostParams::default(), &first).await.context("create a ferry")?;
    let context = Arc::new(OperatorContext {
        client: client.clone(),
        recorder: Recorder::new(client.clone(), "harbour".into()),
        cleaned: AtomicUsize::new(0),
    });
    let running = tokio::spawn(run_controller(client.clone(), context.clone()));
    let result = check_reconciliation(client, &api, &context).await;
    running.abort();
    result
}

/// Runs the controller until the future is dropped.
async fn run_controller(client: Client, context: Arc<OperatorContext>) {
    let ferries: Api<Ferry> = Api::default_namespaced(client.clone());
    let configs: Api<ConfigMap> = Api::default_namespaced(client);
    let streaming = Config::default().streaming_lists();
    let retry = |_: Arc<Ferry>, error: &Error, _: Arc<OperatorContext>| {
        eprintln!("reconcile: {error:?}");
        Action::requeue(Duration::from_millis(500))
    };
    let controller = Controller::new(ferries, streaming.clone()).owns(configs, streaming);
    controller.run(reconcile, retry, context).for_each(|_| std::future::ready(())).await;
}

async fn check_reconciliation(client: &Client, api: &Api<Ferry>, context: &OperatorContext) -> Result<()> {
    let configs: Api<ConfigMap> = Api::default_namespaced(client.clone());
    let home = async |name: &str| {
        Ok(configs.get_opt(name).await?.and_then(|config| config.data).and_then(|data| data.get("home").cloned()))
    };
    ensure!(
        wait_until("the ferry's ConfigMap exists", async || home("first").await).await? == "Kiel",
        "the ConfigMap has the wrong home"
    );
    wait_for_observed_generation(api, "first").await?;
    let owner = configs
        .get("first")
        .await?
        .owner_references()
        .first()
        .cloned()
        .context("the ConfigMap has no owner reference")?;
    ensure!(owner.kind == "Ferry" && owner.controller == Some(true), "{owner:?}");
    check_reflector(api).await.context("the reflector")?;
    check_schema_validation(api).await?;

    api.patch("first", &PatchParams::default(), &Patch::Merge(json!({"spec": {"home": "Husum"}}))).await?;
    let moved = async || Ok(home("first").await?.filter(|home| home == "Husum"));
    wait_until("the ConfigMap has the new home", moved).await?;
    configs.delete("first", &DeleteParams::default()).await.context("delete the ferry's ConfigMap")?;
    wait_until("the ConfigMap is recreated", async || home("first").await).await?;
    let five = Patch::Merge(json!({"spec": {"replicas": 5}}));
    let scale = api.patch_scale("first", &PatchParams::default(), &five).await.context("scale the ferry")?;
    ensure!(scale.spec.and_then(|spec| spec.replicas) == Some(5), "the scale has the wrong spec.replicas");
    wait_for_observed_generation(api, "first").await?;
    ensure!(
        api.get_scale("first").await?.status.map(|status| status.replicas) == Some(5),
        "the scale has the wrong status.replicas"
    );

    let events: Api<EventObject> = Api::default_namespaced(client.clone());
    let recorded = events.list(&ListParams::default().fields("regarding.name=first,reason=Sailing")).await?;
    ensure!(!recorded.items.is_empty(), "the ferry has no events");
    api.delete("first", &DeleteParams::default()).await.context("delete the ferry")?;
    let deleted = async || Ok(api.get_opt("first").await?.is_none().then_some(()));
    wait_until("the ferry is deleted", deleted).await?;
    ensure!(context.cleaned.load(Ordering::Relaxed) >= 1, "the finalizer did not run before the deletion");
    let collected = async || Ok(configs.get_opt("first").await?.is_none().then_some(()));
    wait_until("the ConfigMap is garbage collected", collected).await
}

/// Waits until `status.observedGeneration` equals the current generation.
async fn wait_for_observed_generation(api: &Api<Ferry>, name: &str) -> Result<()> {
    let seen = async || {
        let ferry = api.get_status(name).await?;
        let observed = ferry.status.as_ref().map(|status| status.observed_generation);
        Ok((observed == ferry.metadata.generation).then_some(()))
    };
    wait_until("the status reports the current generation", seen).await
}

/// Fills a reflector cache, first by a streaming list and then by a paginated list.
async fn check_reflector(api: &Api<Ferry>) -> Result<()> {
    for config in [Config::default().streaming_lists(), Config::default().page_size(1)] {
        let (reader, writer) = reflector::store::<Ferry>();
        let mut changes = std::pin::pin!(reflector(writer, watcher(api.clone(), config)));
        let filled = async {
            while reader.state().is_empty() {
                changes.try_next().await?.context("the watch ended unexpectedly")?;
            }
            anyhow::Ok(())
        };
        crate::with_timeout("the cache is synced", filled).await??;
        ensure!(reader.state()[0].spec.home == "Kiel", "the cached ferry has the wrong home");
    }
    Ok(())
}

async fn check_schema_validation(api: &Api<Ferry>) -> Result<()> {
    let tall = Ferry::new("tall", FerrySpec { home: "Kiel".to_owned(), decks: 10 });
    let result = api.create(&PostParams::default(), &tall).await;
    ensure!(
        matches!(&result, Err(kube::Error::Api(status)) if status.code == 422 && status.message.contains("spec.decks")),
        "{result:?}"
    );
    Ok(())
}
