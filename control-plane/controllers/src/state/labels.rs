//! The label index: pods by their labels, and Services, PodDisruptionBudgets and workloads by one label that their
//! selector requires.
//!
//! A pod change therefore costs the same with ten Services as with ten thousand, and a Service change is independent of
//! the total number of pods. Lookups return candidates; the caller must still match the selector.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use xebec_model::selectors::{LabelSelector, Operator};

use super::Entry;
use super::buckets::{Buckets, add, entries, remove_from};
use crate::resource::Resource;

/// The hash of a namespace and label. A collision only adds candidates.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LabelHash(u64);

impl LabelHash {
    /// `None` is the wildcard key that stands for any labels.
    fn new(namespace: &str, label: Option<(&String, &String)>) -> LabelHash {
        let mut hasher = DefaultHasher::new();
        (namespace, label).hash(&mut hasher);
        LabelHash(hasher.finish())
    }

    fn all_of(entry: &Entry) -> impl Iterator<Item = LabelHash> {
        entry.meta().labels.iter().map(|label| LabelHash::new(&entry.reference.namespace, Some(label)))
    }

    fn all_and_any_of(entry: &Entry) -> impl Iterator<Item = LabelHash> {
        LabelHash::all_of(entry).chain([LabelHash::new(&entry.reference.namespace, None)])
    }
}

#[derive(Default)]
pub(super) struct LabelIndex {
    pods: Buckets<LabelHash>,
    /// Objects that a workload could adopt, under each of their labels and under the wildcard key.
    orphans: BTreeMap<Resource, Buckets<LabelHash>>,
    /// Objects with a selector, each under the labels of one of its requirements.
    selecting: BTreeMap<Resource, Buckets<LabelHash>>,
}

impl LabelIndex {
    pub(super) fn insert(&mut self, entry: &Arc<Entry>) {
        let reference = &entry.reference;
        if reference.resource == Resource::PODS {
            LabelHash::all_of(entry).for_each(|label| add(&mut self.pods, label, entry));
        }
        if is_orphan(entry) {
            let orphans = self.orphans.entry(reference.resource).or_default();
            LabelHash::all_and_any_of(entry).for_each(|label| add(orphans, label, entry));
        }
        let Some(selector) = entry.facts.any_selector() else { return };
        let buckets = self.selecting.entry(reference.resource).or_default();
        let most_selective = most_selective(buckets, &reference.namespace, selector);
        let labels = most_selective.unwrap_or_else(|| BTreeSet::from([LabelHash::new(&reference.namespace, None)]));
        labels.into_iter().for_each(|label| add(buckets, label, entry));
    }

    pub(super) fn remove(&mut self, entry: &Entry) {
        let reference = &entry.reference;
        if reference.resource == Resource::PODS {
            LabelHash::all_of(entry).for_each(|label| remove_from(&mut self.pods, &label, reference));
        }
        if let Some(orphans) = self.orphans.get_mut(&reference.resource).filter(|_| is_orphan(entry)) {
            LabelHash::all_and_any_of(entry).for_each(|label| remove_from(orphans, &label, reference));
        }
        let Some(selector) = entry.facts.any_selector() else { return };
        let Some(buckets) = self.selecting.get_mut(&reference.resource) else { return };
        let labels =
            required(&reference.namespace, selector).flatten().chain([LabelHash::new(&reference.namespace, None)]);
        labels.for_each(|label| remove_from(buckets, &label, reference));
    }

    /// Returns the objects of a resource that may select `entry`.
    pub(super) fn selecting<'a>(&'a self, resource: Resource, entry: &'a Entry) -> impl Iterator<Item = &'a Entry> {
        let buckets = self.selecting.get(&resource).into_iter();
        buckets.flat_map(move |buckets| LabelHash::all_and_any_of(entry).flat_map(|label| entries(buckets.get(&label))))
    }

    /// Returns the objects of a resource that have no controller and may match the selector; for `None`, all in the
    /// namespace.
    pub(super) fn orphans(&self, resource: Resource, namespace: &str, selector: Option<&LabelSelector>) -> Vec<&Entry> {
        let Some(buckets) = self.orphans.get(&resource) else { return Vec::new() };
        let labels = selector.and_then(|selector| most_selective(buckets, namespace, selector));
        let labels = labels.unwrap_or_else(|| BTreeSet::from([LabelHash::new(namespace, None)]));
        let found = labels.iter().flat_map(|label| entries(buckets.get(label)));
        found.filter(|entry| &*entry.reference.namespace == namespace).collect()
    }

    /// Returns the pods that may match a selector, or `None` if it requires no specific label.
    pub(super) fn pods(&self, namespace: &str, selector: &LabelSelector) -> Option<Vec<&Entry>> {
        let labels = most_selective(&self.pods, namespace, selector)?;
        Some(labels.iter().flat_map(|label| entries(self.pods.get(label))).collect())
    }
}

/// Whether a controller could adopt the object.
fn is_orphan(entry: &Entry) -> bool {
    is_adoptable(entry.reference.resource) && entry.controller_uid().is_none()
}

/// Whether any workload kind adopts objects of this resource.
fn is_adoptable(resource: Resource) -> bool {
    matches!(resource, Resource::PODS | Resource::REPLICA_SETS | Resource::CONTROLLER_REVISIONS)
}

/// Returns, for each `In` requirement, the labels of which a matching object must have one.
fn required<'a>(namespace: &'a str, selector: &'a LabelSelector) -> impl Iterator<Item = BTreeSet<LabelHash>> + 'a {
    selector.requirements().iter().filter_map(move |requirement| match &requirement.operator {
        Operator::In(values) => {
            Some(values.iter().map(|value| LabelHash::new(namespace, Some((&requirement.key, value)))).collect())
        }
        _ => None,
    })
}

/// Returns the labels of the most selective requirement. This matters because all components of an application may
/// share a label such as its name.
fn most_selective(
    buckets: &Buckets<LabelHash>,
    namespace: &str,
    selector: &LabelSelector,
) -> Option<BTreeSet<LabelHash>> {
    let count =
        |labels: &BTreeSet<LabelHash>| labels.iter().filter_map(|label| buckets.get(label)).map(BTreeSet::len).sum();
    required(namespace, selector).min_by_key::<usize, _>(count)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::{Value, json};
    use xebec_model::Object;

    use super::super::{ClusterState, ObjectInfo, Settings};
    use super::*;
    use crate::resource::ObjectRef;

    fn entry(resource: Resource, namespace: &str, name: &str, labels: &Value, selector: Option<&str>) -> Arc<Entry> {
        let object = json!({"metadata": {"name": name, "namespace": namespace, "labels": labels}});
        let object = Object::from_stored_with_info(object.to_string().into()).unwrap();
        let info = ObjectInfo::Chooser(selector.map(|text| Box::new(LabelSelector::parse(text).unwrap())));
        Arc::new(Entry { reference: ObjectRef::new(resource, namespace, name), object, revision: 1, facts: info })
    }

    fn names<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Vec<&'a str> {
        entries.into_iter().map(|entry| &*entry.reference.name).collect()
    }

    #[test]
    fn lookups_do_not_scan_unrelated_services_and_pods() {
        let mut labels = LabelIndex::default();
        let selector = |part: usize| format!("instance=shop,name=part-{part}");
        let pod = |part: usize| {
            let pod_labels = json!({"instance": "shop", "name": format!("part-{part}")});
            entry(Resource::PODS, "shop", &format!("p{part}"), &pod_labels, None)
        };
        for part in 0..5_000 {
            labels.insert(&entry(Resource::SERVICES, "shop", &format!("s{part}"), &json!({}), Some(&selector(part))));
            labels.insert(&pod(part));
        }
        assert_eq!(names(labels.selecting(Resource::SERVICES, &pod(7))), ["s0", "s7"]);
        assert_eq!(names(labels.pods("shop", &LabelSelector::parse(&selector(7)).unwrap()).unwrap()), ["p7"]);
        let selector = LabelSelector::parse(&selector(7)).unwrap();
        assert_eq!(names(labels.orphans(Resource::PODS, "shop", Some(&selector))), ["p7"]);
    }

    const SELECTORS: [&str; 7] = ["", "a=1", "a=1,b=2", "a in (1,2)", "a,b notin (1)", "!b", "b in (1,2),a=2"];

    /// Generates a change: whether it is a pod, its namespace and name, and its labels `a` and `b` or its selector
    /// (`None` for a deletion).
    fn change() -> impl Strategy<Value = (bool, usize, usize, Option<(usize, usize, usize)>)> {
        (
            any::<bool>(),
            0..2_usize,
            0..4_usize,
            prop::option::weighted(0.8, (0..3_usize, 0..3_usize, 0..SELECTORS.len())),
        )
    }

    fn empty_state() -> ClusterState {
        let cluster_cidr = "10.42.0.0/16".parse().unwrap();
        ClusterState::with_catalogue(
            Settings { cluster_cidr, node_monitor_grace: Default::default(), serving_ca: String::new() },
            Box::new(xebec_kinds::Catalogue::default()),
        )
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn index_lookups_match_a_full_scan(changes in prop::collection::vec(change(), 0..40)) {
            let mut state = empty_state();
            for (is_pod, namespace, name, current) in changes {
                let resource = if is_pod { Resource::PODS } else { Resource::BUDGETS };
                let (namespace, name) = (format!("n{namespace}"), format!("o{name}"));
                state.objects.remove(&ObjectRef::new(resource, &namespace, &name)).inspect(|old| state.index.labels.remove(old));
                let Some((a, b, selector)) = current else { continue };
                let labels = [("a", a), ("b", b)].into_iter().filter(|(_, value)| *value > 0);
                let labels: Value = labels.map(|(key, value)| (key, value.to_string())).collect();
                let new = entry(resource, &namespace, &name, &labels, (!is_pod).then_some(SELECTORS[selector]));
                state.index.labels.insert(&new);
                state.objects.insert(new.reference.clone(), new);
            }
            let selects = |budget: &Entry, pod: &Entry| {
                budget.reference.namespace == pod.reference.namespace && budget.facts.selects(&pod.meta().labels)
            };
            for pod in state.all(Resource::PODS) {
                let mut found = names(state.selecting(Resource::BUDGETS, pod));
                found.sort_unstable();
                prop_assert_eq!(found, names(state.all(Resource::BUDGETS).filter(|budget| selects(budget, pod))));
            }
            for budget in state.all(Resource::BUDGETS) {
                let expected_pods = state.all(Resource::PODS).filter(|pod| selects(budget, pod));
                let expected_pods = names(expected_pods);
                prop_assert_eq!(&names(state.pods_of(&budget.reference)), &expected_pods);
                let (namespace, selector) = (&budget.reference.namespace, budget.facts.pod_selector().unwrap());
                prop_assert_eq!(names(state.orphans_selected(Resource::PODS, namespace, selector)), expected_pods);
            }
        }
    }
}
