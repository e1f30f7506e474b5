//! Creates a deleted object again, with what was deleted with it. An interrupted run can be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_model::value;
use xebec_proto::v1::volume_operation::{Action, Revive};
use xebec_proto::v1::{LocalVolume, Target};

use super::taken::{Taken, uid};
use super::{recreate, target_of, warnings};
use crate::client::{Kinds, Session, has_code};
use crate::commands::debugging::why::ignore_forbidden;
use crate::print;

/// Holds the deleted object's UID until all is back. Without it, an object of that name is somebody else's.
const UNFINISHED: &str = "xebec.dev/undoing";
/// What pods need, and what an operator would otherwise generate again.
const FIRST: [&str; 8] = [
    "ServiceAccount",
    "Secret",
    "ConfigMap",
    "PersistentVolumeClaim",
    "NetworkPolicy",
    "Role",
    "RoleBinding",
    "Service",
];
const KIND_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Revival {
    /// The object of the entry comes first.
    items: Vec<Item>,
    pub(super) warnings: BTreeSet<String>,
}

struct Item {
    old_uid: String,
    manifest: Value,
    /// References to other items, which get new UIDs.
    revived_owners: Vec<Value>,
    /// A retained volume that still names the old claim.
    volume: Option<Value>,
    /// A volume that the masters keep for this claim.
    kept: Option<LocalVolume>,
}

pub(super) fn is_unfinished(current: &Value, deleted: &Value) -> bool {
    current["metadata"]["annotations"][UNFINISHED] == deleted["metadata"]["uid"]
}

impl Revival {
    pub(super) async fn plan(session: &Session, kinds: &Kinds, root: &Value, mut taken: Taken) -> Result<Revival> {
        taken.objects.sort_by_cached_key(|object| (rank(object), label(object)));
        taken.objects.insert(0, root.clone());
        let uids = taken.objects.iter().map(uid).collect();
        let mut revival = Revival { items: Vec::new(), warnings: taken.warnings.into_iter().collect() };
        for deleted in &taken.objects {
            let manifest = recreate::manifest(deleted);
            let mut item =
                Item { old_uid: uid(deleted), manifest, revived_owners: Vec::new(), volume: None, kept: None };
            revival.warnings.extend(item.sort_owners(session, kinds, &uids).await?);
            revival.warnings.extend(item.find_volume(session, kinds, deleted).await?);
            revival.warnings.extend(warnings::for_creation(deleted));
            if !item.revived_owners.is_empty() || (revival.items.is_empty() && taken.objects.len() > 1) {
                item.manifest["metadata"]["annotations"][UNFINISHED] = uid(deleted).into();
            }
            revival.items.push(item);
        }
        revival.warnings.extend(warnings::for_managers(&revival.items[0].manifest));
        if revival.items.iter().all(|item| item.volume.is_none() && item.kept.is_none()) {
            revival.warnings.insert(warnings::NO_VOLUME_DATA.to_owned());
        }
        Ok(revival)
    }

    /// The end of a sentence, and a line for each further object.
    pub(super) fn outline(&self) -> String {
        let lines: String = self.items[1..].iter().map(|item| format!("\n    {}", label(&item.manifest))).collect();
        if lines.is_empty() {
            ".".to_owned()
        } else {
            format!(", and what was deleted with it ({}).{lines}", self.items.len() - 1)
        }
    }

    /// A dry run covers only the first object, because the others may need it.
    pub(super) async fn execute(&self, session: &Session, root: &Target, dry_run: bool) -> Result<()> {
        let mut kinds = Kinds::fetch(session).await?;
        if dry_run || self.items.len() == 1 {
            return self.items[0].create(session, &kinds, dry_run).await.map(drop);
        }
        let mut order: Vec<&Item> = self.items.iter().collect();
        order.sort_by_key(|item| rank(&item.manifest));
        let mut created = BTreeMap::new();
        let mut failures = Vec::new();
        for item in order {
            // A workload would start with empty claims, or without its network policies.
            if rank(&item.manifest) > FIRST.len() && failures.iter().any(|(rank, _)| *rank <= FIRST.len()) {
                break;
            }
            match item.create(session, &kinds, false).await {
                Ok(object) => drop(created.insert(item.old_uid.as_str(), object)),
                Err(error) => failures.push((rank(&item.manifest), format!("\n{}: {error:#}", label(&item.manifest)))),
            }
            if item.manifest["kind"] == "CustomResourceDefinition" {
                kinds = wait_for_kind(session, print::name(&item.manifest)).await?;
            }
        }
        let failures: String = failures.into_iter().map(|(_, message)| message).collect();
        ensure!(
            failures.is_empty(),
            "only {} of {} objects are back. Remove the cause, or create these by hand from `xebec get --at`, and repeat the undo:{failures}",
            created.len(),
            self.items.len()
        );
        for item in self.items.iter().filter(|item| !item.revived_owners.is_empty()) {
            item.link_owners(session, &kinds, &created).await?;
        }
        session.merge(root.clone(), &json!({"metadata": {"annotations": {UNFINISHED: null}}}), false).await.map(drop)
    }
}

impl Item {
    /// With a reference to an owner that is gone, the object would be collected at once. Returns warnings.
    async fn sort_owners(
        &mut self,
        session: &Session,
        kinds: &Kinds,
        revived: &BTreeSet<String>,
    ) -> Result<Vec<String>> {
        let mut warnings = Vec::new();
        let mut living = Vec::new();
        for owner in value::list(&self.manifest, "/metadata/ownerReferences") {
            let [kind, name, uid] =
                ["/kind", "/name", "/uid"].map(|field| value::text(owner, field).unwrap_or_default());
            if revived.contains(uid) {
                self.revived_owners.push(owner.clone());
                continue;
            }
            let found = match target_of(session, kinds, owner, namespace(&self.manifest), name) {
                Some(target) => ignore_forbidden(session.find(target).await)?,
                None => Some(None),
            };
            if found.is_none_or(|found| found.is_some_and(|found| found["metadata"]["uid"] == uid)) {
                living.push(owner.clone());
            } else {
                warnings.push(format!(
                    "{} comes back without its owner, {kind} {name}, which was deleted",
                    label(&self.manifest)
                ));
            }
        }
        if let Some(references) = self.manifest.pointer_mut("/metadata/ownerReferences") {
            *references = living.into();
        }
        Ok(warnings)
    }

    /// Returns a warning if this is a claim that does not get its volume back.
    async fn find_volume(&mut self, session: &Session, kinds: &Kinds, deleted: &Value) -> Result<Option<String>> {
        let Some(name) = deleted["spec"]["volumeName"].as_str().filter(|_| deleted["kind"] == "PersistentVolumeClaim")
        else {
            return Ok(None);
        };
        self.kept = kept_volume(session, deleted, name).await?;
        if self.kept.is_some() {
            self.manifest["spec"]["volumeName"] = name.into();
            return Ok(None);
        }
        let target = session.target(kinds.find("persistentvolumes")?, None, name);
        let Some(volume) = ignore_forbidden(session.find(target).await)? else {
            return Ok(Some(format!(
                "{} comes back empty; if its volume {name} was retained, let an administrator do this undo",
                label(deleted)
            )));
        };
        self.volume = volume.filter(|volume| {
            let claim = &volume["spec"]["claimRef"];
            let is_bound_again = claim["uid"].is_null() || volume["status"]["phase"] == "Bound";
            ["name", "namespace"].iter().all(|field| claim[field] == deleted["metadata"][field])
                && (claim["uid"] == self.old_uid || is_bound_again)
                && volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
                && volume["metadata"]["deletionTimestamp"].is_null()
        });
        if self.volume.is_some() {
            self.manifest["spec"]["volumeName"] = name.into();
        }
        Ok(self
            .volume
            .is_none()
            .then(|| format!("{} comes back empty: its volume {name} is not retained for it", label(deleted))))
    }

    /// Returns the object, which may exist already.
    async fn create(&self, session: &Session, kinds: &Kinds, dry_run: bool) -> Result<Value> {
        if let Some(volume) = self.volume.as_ref().filter(|volume| volume["spec"]["claimRef"]["uid"] == self.old_uid) {
            let metadata = json!({"resourceVersion": volume["metadata"]["resourceVersion"]});
            let patch = json!({"metadata": metadata, "spec": {"claimRef": {"uid": null, "resourceVersion": null}}});
            session.merge(target(session, kinds, volume)?, &patch, dry_run).await?;
        }
        if let Some(kept) = self.kept.as_ref().filter(|kept| kept.state == "Deleted" && !dry_run) {
            let revive = Action::Revive(Revive { claim_uid: kept.claim_uid.clone() });
            session.in_namespace(&kept.namespace).operate_on_volume(&kept.claim, revive, &mut drop).await?;
        }
        let target = target(session, kinds, &self.manifest)?;
        let created = session.create(target.clone(), &self.manifest, dry_run).await;
        let Err(error) = created else { return created };
        let existing = session.find(target.clone()).await.ok().flatten().ok_or(error)?;
        // A controller creates this one, but without what users have added.
        if label(&self.manifest) == "ServiceAccount default" {
            return session.merge(target, &self.manifest, dry_run).await;
        }
        if !dry_run {
            print::note(&print::escape(&format!("{} exists, and is left as it is", label(&existing))));
        }
        Ok(existing)
    }

    async fn link_owners(&self, session: &Session, kinds: &Kinds, created: &BTreeMap<&str, Value>) -> Result<()> {
        if created.get(&*self.old_uid).is_none_or(|own| own["metadata"]["annotations"][UNFINISHED] != self.old_uid) {
            return Ok(());
        }
        let renewed = self.revived_owners.iter().filter_map(|owner| {
            let mut renewed = owner.clone();
            renewed["uid"] = uid(created.get(owner["uid"].as_str()?)?).into();
            Some(renewed)
        });
        let owners: Value =
            value::list(&self.manifest, "/metadata/ownerReferences").iter().cloned().chain(renewed).collect();
        let patch = json!({"metadata": {"ownerReferences": owners, "annotations": {UNFINISHED: null}}});
        session.merge(target(session, kinds, &self.manifest)?, &patch, false).await.map(drop)
    }
}

/// Also finds a volume that an interrupted undo has reserved or bound.
async fn kept_volume(session: &Session, claim: &Value, name: &str) -> Result<Option<LocalVolume>> {
    let listed = match session.list_volumes(namespace(claim), print::name(claim)).await {
        Err(error) if has_code(&error, tonic::Code::Unimplemented) => return Ok(None),
        listed => ignore_forbidden(listed)?,
    };
    let Some(volume) = listed.into_iter().flatten().find(|volume| volume.name == name) else { return Ok(None) };
    ensure!(
        volume.claim_uid != uid(claim) || volume.state != "Bound",
        "volume {name} is not released yet; try again in a moment"
    );
    Ok(["Deleted", "Available", "Bound"].contains(&volume.state.as_str()).then_some(volume))
}

async fn wait_for_kind(session: &Session, resource: &str) -> Result<Kinds> {
    let deadline = tokio::time::Instant::now() + KIND_TIMEOUT;
    loop {
        let kinds = Kinds::fetch(session).await?;
        if kinds.find(resource).is_ok() || tokio::time::Instant::now() >= deadline {
            return Ok(kinds);
        }
        tokio::time::sleep(KIND_TIMEOUT / 100).await;
    }
}

/// A quota comes last, because it refuses objects until it is computed, and may have been lowered below their sum.
fn rank(object: &Value) -> usize {
    match value::text(object, "/kind").unwrap_or_default() {
        "Namespace" | "CustomResourceDefinition" => 0,
        "LimitRange" => FIRST.len(),
        "ResourceQuota" => usize::MAX,
        kind => 1 + FIRST.iter().position(|first| *first == kind).unwrap_or(FIRST.len()),
    }
}

fn label(object: &Value) -> String {
    format!("{} {}", value::text(object, "/kind").unwrap_or_default(), print::name(object))
}

fn namespace(object: &Value) -> &str {
    value::text(object, "/metadata/namespace").unwrap_or_default()
}

fn target(session: &Session, kinds: &Kinds, object: &Value) -> Result<Target> {
    target_of(session, kinds, object, namespace(object), print::name(object)).context("its kind is no longer served")
}
