//! Who selects whom: pods by their labels, and Services, budgets and workloads by a label that they ask for.
//!
//! So a pod's change costs the same among ten Services as among ten thousand, and a Service's among any number of pods. What is found here
//! may be meant; the selector says whether it is.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use xebec_api::selectors::{LabelSelector, Operator};

use super::Entry;
use super::buckets::{Buckets, add, entries, take};
use crate::resource::Resource;
use crate::workload::owners::are_adopted;

/// A label in a namespace, as a number. Two that share one only mean more to look at.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Label(u64);

impl Label {
    /// `None`: any labels at all.
    fn new(namespace: &str, label: Option<(&String, &String)>) -> Label {
        let mut hasher = DefaultHasher::new();
        (namespace, label).hash(&mut hasher);
        Label(hasher.finish())
    }

    fn all_of(entry: &Entry) -> impl Iterator<Item = Label> {
        entry.meta().labels.iter().map(|label| Label::new(&entry.reference.namespace, Some(label)))
    }

    fn all_and_any_of(entry: &Entry) -> impl Iterator<Item = Label> {
        Label::all_of(entry).chain([Label::new(&entry.reference.namespace, None)])
    }
}

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Labels {
    pods: Buckets<Label>,
    /// What a workload might adopt, also under any labels at all.
    orphans: BTreeMap<Resource, Buckets<Label>>,
    /// Each under the labels of one of its requirements.
    selecting: BTreeMap<Resource, Buckets<Label>>,
}

impl Labels {
    pub(super) fn insert(&mut self, entry: &Arc<Entry>) {
        let reference = &entry.reference;
        if reference.resource == Resource::PODS {
            Label::all_of(entry).for_each(|label| add(&mut self.pods, label, entry));
        }
        if is_orphan(entry) {
            let orphans = self.orphans.entry(reference.resource).or_default();
            Label::all_and_any_of(entry).for_each(|label| add(orphans, label, entry));
        }
        let Some(selector) = entry.facts.any_selector() else { return };
        let buckets = self.selecting.entry(reference.resource).or_default();
        let rarest = rarest(buckets, &reference.namespace, selector);
        let labels = rarest.unwrap_or_else(|| BTreeSet::from([Label::new(&reference.namespace, None)]));
        labels.into_iter().for_each(|label| add(buckets, label, entry));
    }

    pub(super) fn remove(&mut self, entry: &Entry) {
        let reference = &entry.reference;
        if reference.resource == Resource::PODS {
            Label::all_of(entry).for_each(|label| take(&mut self.pods, &label, reference));
        }
        if let Some(orphans) = self.orphans.get_mut(&reference.resource).filter(|_| is_orphan(entry)) {
            Label::all_and_any_of(entry).for_each(|label| take(orphans, &label, reference));
        }
        let Some(selector) = entry.facts.any_selector() else { return };
        let Some(buckets) = self.selecting.get_mut(&reference.resource) else { return };
        let labels = required(&reference.namespace, selector).flatten().chain([Label::new(&reference.namespace, None)]);
        labels.for_each(|label| take(buckets, &label, reference));
    }

    /// The objects of a resource that may select this one.
    pub(super) fn selecting<'a>(&'a self, resource: Resource, entry: &'a Entry) -> impl Iterator<Item = &'a Entry> {
        let buckets = self.selecting.get(&resource).into_iter();
        buckets.flat_map(move |buckets| Label::all_and_any_of(entry).flat_map(|label| entries(buckets.get(&label))))
    }

    /// The objects of a resource that nothing controls, and that a selector may mean. `None`: all of the namespace.
    pub(super) fn orphans(&self, resource: Resource, namespace: &str, selector: Option<&LabelSelector>) -> Vec<&Entry> {
        let Some(buckets) = self.orphans.get(&resource) else { return Vec::new() };
        let labels = selector.and_then(|selector| rarest(buckets, namespace, selector));
        let labels = labels.unwrap_or_else(|| BTreeSet::from([Label::new(namespace, None)]));
        let found = labels.iter().flat_map(|label| entries(buckets.get(label)));
        found.filter(|entry| &*entry.reference.namespace == namespace).collect()
    }

    /// The pods that a selector may mean. `None`: it names no label that they must have.
    pub(super) fn pods(&self, namespace: &str, selector: &LabelSelector) -> Option<Vec<&Entry>> {
        let labels = rarest(&self.pods, namespace, selector)?;
        Some(labels.iter().flat_map(|label| entries(self.pods.get(label))).collect())
    }
}

/// Whether a controller might adopt it.
fn is_orphan(entry: &Entry) -> bool {
    are_adopted(entry.reference.resource) && entry.controller_uid().is_none()
}

/// For each requirement that names them, the labels of which an object must have one.
fn required<'a>(namespace: &'a str, selector: &'a LabelSelector) -> impl Iterator<Item = BTreeSet<Label>> + 'a {
    selector.requirements().iter().filter_map(move |one| match &one.operator {
        Operator::In(values) => {
            Some(values.iter().map(|value| Label::new(namespace, Some((&one.key, value)))).collect())
        }
        _ => None,
    })
}

/// Of these, the ones with the fewest objects: all parts of an application may share its name.
fn rarest(buckets: &Buckets<Label>, namespace: &str, selector: &LabelSelector) -> Option<BTreeSet<Label>> {
    let count =
        |labels: &BTreeSet<Label>| labels.iter().filter_map(|label| buckets.get(label)).map(BTreeSet::len).sum();
    required(namespace, selector).min_by_key::<usize, _>(count)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use serde_json::{Value, json};
    use xebec_api::Object;

    use super::super::{Facts, Settings, World};
    use super::*;
    use crate::resource::ObjectRef;

    fn entry(resource: Resource, namespace: &str, name: &str, labels: &Value, selector: Option<&str>) -> Arc<Entry> {
        let object = json!({"metadata": {"name": name, "namespace": namespace, "labels": labels}});
        let object = Object::from_stored_with_facts(object.to_string().into()).unwrap();
        let facts = Facts::Chooser(selector.map(|text| Box::new(LabelSelector::parse(text).unwrap())));
        Arc::new(Entry { reference: ObjectRef::new(resource, namespace, name), object, revision: 1, facts })
    }

    fn names<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Vec<&'a str> {
        entries.into_iter().map(|entry| &*entry.reference.name).collect()
    }

    #[test]
    fn thousands_of_services_and_pods_are_not_looked_at() {
        let mut labels = Labels::default();
        let selector = |part: usize| format!("instance=shop,name=part-{part}");
        let pod = |part: usize| {
            let own = json!({"instance": "shop", "name": format!("part-{part}")});
            entry(Resource::PODS, "shop", &format!("p{part}"), &own, None)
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

    /// Whether it is a pod, its namespace and name; its labels `a` and `b` or its selector, unless it goes.
    fn change() -> impl Strategy<Value = (bool, usize, usize, Option<(usize, usize, usize)>)> {
        (
            any::<bool>(),
            0..2_usize,
            0..4_usize,
            prop::option::weighted(0.8, (0..3_usize, 0..3_usize, 0..SELECTORS.len())),
        )
    }

    fn world() -> World {
        let cluster_cidr = "10.42.0.0/16".parse().unwrap();
        World::new(Settings { cluster_cidr, node_monitor_grace: Default::default(), serving_ca: String::new() })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn what_is_found_is_what_a_look_at_all_finds(changes in prop::collection::vec(change(), 0..40)) {
            let mut world = world();
            for (is_pod, namespace, name, current) in changes {
                let resource = if is_pod { Resource::PODS } else { Resource::BUDGETS };
                let (namespace, name) = (format!("n{namespace}"), format!("o{name}"));
                world.objects.remove(&ObjectRef::new(resource, &namespace, &name)).inspect(|old| world.index.labels.remove(old));
                let Some((a, b, selector)) = current else { continue };
                let labels = [("a", a), ("b", b)].into_iter().filter(|(_, value)| *value > 0);
                let labels: Value = labels.map(|(key, value)| (key, value.to_string())).collect();
                let new = entry(resource, &namespace, &name, &labels, (!is_pod).then_some(SELECTORS[selector]));
                world.index.labels.insert(&new);
                world.objects.insert(new.reference.clone(), new);
            }
            let selects = |budget: &Entry, pod: &Entry| {
                budget.reference.namespace == pod.reference.namespace && budget.facts.chooses(&pod.meta().labels)
            };
            for pod in world.all(Resource::PODS) {
                let mut found = names(world.selecting(Resource::BUDGETS, pod));
                found.sort_unstable();
                prop_assert_eq!(found, names(world.all(Resource::BUDGETS).filter(|budget| selects(budget, pod))));
            }
            for budget in world.all(Resource::BUDGETS) {
                let all = world.all(Resource::PODS).filter(|pod| selects(budget, pod));
                let all = names(all);
                prop_assert_eq!(&names(world.pods_of(&budget.reference)), &all);
                let (namespace, selector) = (&budget.reference.namespace, budget.facts.chooser().unwrap());
                prop_assert_eq!(names(world.orphans_selected(Resource::PODS, namespace, selector)), all);
            }
        }
    }
}
