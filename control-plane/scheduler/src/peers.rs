//! Which pods are a pod's like when it does not say so itself: those behind the same Services, or else those with the same labels.
//! For a pod of a Deployment only those of its ReplicaSet count, as in kube-scheduler.

use std::collections::{BTreeMap, BTreeSet};

use xebec_api::LabelSelector;
use xebec_api::fit::{OWN_LABELS, PodSelector, TEMPLATE_HASH_LABEL};

use crate::census::Identity;

/// Answers that are kept.
const REMEMBERED: usize = 1024;

type Labels = BTreeMap<String, String>;

#[derive(Default)]
pub(crate) struct Peers {
    /// What each Service selects, by namespace and name.
    services: BTreeMap<(String, String), Labels>,
    /// Answers, by the digest of namespace and labels.
    known: BTreeMap<u64, Option<PodSelector>>,
}

impl Peers {
    /// A Service selects this now, or is gone.
    pub(crate) fn apply(&mut self, namespace: &str, name: &str, selector: Option<&Labels>) {
        let service = (namespace.to_owned(), name.to_owned());
        let selector = selector.filter(|selector| !selector.is_empty());
        if self.services.get(&service) == selector {
            return;
        }
        self.known.clear();
        match selector {
            Some(selector) => self.services.insert(service, selector.clone()),
            None => self.services.remove(&service),
        };
    }

    /// Selects the like of a pod. `None` if nothing tells them from others.
    pub(crate) fn of(&mut self, group: u64, pod: &Identity) -> Option<PodSelector> {
        if let Some(known) = self.known.get(&group) {
            return known.clone();
        }
        if self.known.len() >= REMEMBERED {
            self.known.clear();
        }
        let found = self.find(pod);
        self.known.insert(group, found.clone());
        found
    }

    fn find(&self, pod: &Identity) -> Option<PodSelector> {
        let mut shared = pod.labels.to_map();
        let revision = shared.remove_entry(TEMPLATE_HASH_LABEL);
        shared.retain(|key, _| !OWN_LABELS.contains(&key.as_str()));
        let begin = (pod.namespace.clone(), String::new());
        let services = self.services.range(begin..).take_while(|((namespace, _), _)| *namespace == pod.namespace);
        let own = services.filter(|(_, selector)| selector.iter().all(|(key, value)| shared.get(key) == Some(value)));
        let selected: Labels = own.flat_map(|(_, selector)| selector.clone()).collect();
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
