//! The selector for default topology spreading of a pod without its own constraints: pods behind the same Services, or
//! else pods with the same labels. For a Deployment's pod, only pods of its ReplicaSet count, as in kube-scheduler.

use std::collections::{BTreeMap, BTreeSet};

use xebec_model::LabelSelector;
use xebec_model::fit::{PER_POD_LABELS, PodSelector, TEMPLATE_HASH_LABEL};

use crate::cluster::pod_counts::PodIdentity;

/// Maximum number of cached selectors.
const MAX_CACHED: usize = 1024;

type Labels = BTreeMap<String, String>;

#[derive(Default)]
pub(crate) struct Peers {
    /// The selector of each Service, by namespace and name.
    services: BTreeMap<(String, String), Labels>,
    /// The cached selectors, by the digest of namespace and labels.
    cached: BTreeMap<u64, Option<PodSelector>>,
}

impl Peers {
    /// Adds, updates or, for `None`, removes a Service's selector.
    pub(crate) fn apply(&mut self, namespace: &str, name: &str, selector: Option<&Labels>) {
        let service = (namespace.to_owned(), name.to_owned());
        let selector = selector.filter(|selector| !selector.is_empty());
        if self.services.get(&service) == selector {
            return;
        }
        self.cached.clear();
        match selector {
            Some(selector) => self.services.insert(service, selector.clone()),
            None => self.services.remove(&service),
        };
    }

    /// Returns the selector for a pod's peers, or `None` if no label distinguishes them from other pods.
    pub(crate) fn selector_for(&mut self, group: u64, pod: &PodIdentity) -> Option<PodSelector> {
        if let Some(cached) = self.cached.get(&group) {
            return cached.clone();
        }
        if self.cached.len() >= MAX_CACHED {
            self.cached.clear();
        }
        let found = self.find(pod);
        self.cached.insert(group, found.clone());
        found
    }

    fn find(&self, pod: &PodIdentity) -> Option<PodSelector> {
        let mut shared = pod.labels.to_map();
        let revision = shared.remove_entry(TEMPLATE_HASH_LABEL);
        shared.retain(|key, _| !PER_POD_LABELS.contains(&key.as_str()));
        let start = (pod.namespace.clone(), String::new());
        let services = self.services.range(start..).take_while(|((namespace, _), _)| *namespace == pod.namespace);
        let matching =
            services.filter(|(_, selector)| selector.iter().all(|(key, value)| shared.get(key) == Some(value)));
        let selected: Labels = matching.flat_map(|(_, selector)| selector.clone()).collect();
        let mut labels = if selected.is_empty() { shared } else { selected };
        labels.extend(revision);
        (!labels.is_empty()).then(|| PodSelector {
            namespaces: BTreeSet::from([pod.namespace.clone()]),
            namespace_selector: None,
            labels: LabelSelector::from_map(&labels),
            with_deleted: false,
        })
    }
}
