//! Tests of the decisions, against a model of a workload and its pods.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;
use xebec_model::workloads::rollback::STABLE_SECONDS;

use super::plan::*;

const SETTINGS: &str = "ConfigMap settings";

struct Workload {
    record: Record,
    observed: Observed,
}

fn serving(spec: &str) -> Version {
    Version { template: json!({"spec": spec}), desired: 2, available: 2, is_alone: true, ..Version::default() }
}

fn failure(lacks_only_room: bool) -> Failure {
    Failure { cause: "it crashes".into(), lacks_only_room }
}

impl Workload {
    fn healthy() -> Workload {
        let observed = Observed { current: serving("good"), ..Observed::default() };
        let mut workload = Workload { record: Record::default(), observed };
        assert_eq!(workload.configure("first", 5), "");
        workload
    }

    fn step(&mut self) -> String {
        for (name, content) in &mut self.observed.config {
            content.previous = self.record.digests.get(name).unwrap_or(&content.digest).clone();
        }
        let step = next(self.record.clone(), &self.observed);
        self.record = serde_json::from_value(json!(step.record)).unwrap();
        self.observed.replaced = None;
        if let Some(template) = step.template {
            self.observed.current = Version { template, is_alone: false, ..self.observed.current.clone() };
            self.observed.failure = None;
        }
        step.event.map(|(reason, message)| format!("{reason}: {message}")).unwrap_or_default()
    }

    fn configure(&mut self, digest: &str, revision: u64) -> String {
        let content = Content { digest: digest.into(), revision, edits: Some(vec![revision]), ..Content::default() };
        self.observed.config.insert(SETTINGS.into(), content);
        self.step()
    }

    fn crash(&mut self) -> String {
        self.observed.current.is_alone = false;
        self.observed.failure = Some(failure(false));
        self.step()
    }
}

#[test]
fn broken_template_goes_back_once() {
    let mut workload = Workload::healthy();
    workload.observed.current.template = json!({"spec": "bad"});
    assert_eq!(workload.step(), "", "briefly complete");
    assert_eq!(workload.crash(), "RolledBack: Went back to the last healthy template: it crashes");
    assert_eq!(workload.observed.current.template, json!({"spec": "good"}));
    assert_eq!(workload.crash(), "");
    workload.observed.current.template = json!({"spec": "bad"});
    assert!(workload.crash().contains("already rolled back once"));
    assert_eq!(workload.crash(), "");
    assert_eq!(workload.observed.current.template, json!({"spec": "bad"}));
}

#[test]
fn rollback_names_further_edits_that_it_takes_back() {
    let mut workload = Workload::healthy();
    workload.observed.current = Version { is_alone: false, ..serving("bad") };
    workload.step();
    workload.observed.current.template = json!({"spec": "bad, and more"});
    assert!(workload.crash().contains("All 2 edits since the healthy template were taken back"));
}

#[test]
fn failure_after_a_stable_rollout_changes_nothing() {
    let mut workload = Workload::healthy();
    workload.observed.current.template = json!({"spec": "new"});
    workload.step();
    workload.observed.now += STABLE_SECONDS;
    workload.step();
    assert_eq!(workload.crash(), "");
}

#[test]
fn template_that_crashes_between_two_looks_is_not_healthy() {
    let mut workload = Workload::healthy();
    workload.observed.current.template = json!({"spec": "new"});
    workload.step();
    workload.observed.now += STABLE_SECONDS;
    workload.observed.has_dipped = true;
    workload.step();
    assert!(workload.crash().starts_with("RolledBack"));
}

#[test]
fn broken_configuration_stops_and_names_the_undo() {
    let mut workload = Workload::healthy();
    assert_eq!([workload.configure("first", 6), workload.configure("", 0), workload.configure("first", 8)], [""; 3]);
    assert_eq!(workload.configure("second", 9), "ConfigChanged: Rolling out the change of ConfigMap settings");
    assert!(
        workload.crash().ends_with("it crashes. ConfigMap settings changed before it; to revert that: xebec undo 9")
    );
    assert_eq!(workload.observed.current.template, json!({"spec": "good"}));
    assert_eq!(workload.step(), "");
    workload.configure("first", 12);
    assert_eq!(workload.observed.current.template["metadata"]["annotations"][CONFIG_ANNOTATION], "12");
}

#[test]
fn first_rollout_goes_back_only_to_a_template_that_worked() {
    let current = Version { is_alone: false, ..serving("bad") };
    let observed = Observed { current, failure: Some(failure(false)), ..Observed::default() };
    assert_eq!(next(Record::default(), &observed).event.unwrap().0, "RolloutFailed");
    let observed = Observed { replaced: Some(serving("good")), ..observed };
    assert_eq!(next(Record::default(), &observed).template, Some(json!({"spec": "good"})));
}

#[test]
fn record_of_the_first_release_is_continued() {
    let stored = json!({"template": {"spec": "bad"}, "digests": {SETTINGS: "first"}, "healthy": {"spec": "good"},
        "changes": {SETTINGS: 5}, "reverted": null, "phase": {"Rolling": {"since": 0, "complete_since": null}}});
    let mut workload = Workload { record: serde_json::from_value(stored).unwrap(), ..Workload::healthy() };
    workload.observed.current.template = json!({"spec": "bad"});
    assert!(workload.crash().ends_with("ConfigMap settings changed before it; see xebec history"));
    assert_eq!(workload.observed.current.template, json!({"spec": "good"}));
}

/// What has really happened, in a cluster with room for three pods.
struct Model {
    workload: Workload,
    served: serde_json::Value,
    worked: String,
    /// Each edit of the configuration, with the content that it replaced.
    edits: Vec<(u64, String)>,
}

impl Model {
    fn config(&self) -> String {
        self.workload.observed.config[SETTINGS].digest.clone()
    }

    fn edit(&mut self, spec: u8) {
        let Observed { current, replaced, failure, .. } = &mut self.workload.observed;
        if current.template["spec"] != spec {
            *replaced = Some(current.clone()).filter(|old| old.is_alone);
            current.template["spec"] = spec.into();
            current.is_alone = false;
            *failure = None;
        }
        assert_eq!(self.workload.step(), "");
    }

    fn configure(&mut self, digest: &str) {
        let revision = 10 + self.edits.len() as u64;
        self.edits.push((revision, self.config()));
        self.workload.configure(digest, revision);
    }

    fn succeed(&mut self, desired: i64) {
        let config = self.config();
        let observed = &mut self.workload.observed;
        observed.current = Version { desired, available: desired.min(3), is_alone: true, ..observed.current.clone() };
        observed.failure = (desired > 3).then(|| failure(true));
        if self.served != observed.current.template {
            self.served = observed.current.template.clone();
            self.worked = config;
        }
        for _ in 0..2 {
            self.workload.observed.now += STABLE_SECONDS;
            assert_eq!(self.workload.step(), "", "only a failure is rolled back");
        }
    }

    fn fail(&mut self) {
        let before = self.workload.observed.current.clone();
        let was_stuck = self.workload.record.phase == Phase::Stuck;
        let event = self.workload.crash();
        let after = &mut self.workload.observed.current;
        if before.template == self.served || was_stuck || event.contains("already rolled back once") {
            assert_eq!(after.template, before.template);
            *after = before;
        } else if before.template["spec"] == self.served["spec"] {
            assert_eq!(after.template, self.served);
        } else {
            assert_eq!(after.template["spec"], self.served["spec"]);
            let keeps_config = after.template["metadata"] == before.template["metadata"];
            assert!(keeps_config || self.config() == self.worked);
        }
        if let Some((_, entries)) = event.split_once("xebec undo ") {
            let oldest: u64 = entries.rsplit(' ').next().unwrap().parse().unwrap();
            assert!(self.edits.contains(&(oldest, self.worked.clone())) && self.config() != self.worked, "{event}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn rollback_goes_to_what_last_served_and_keeps_other_changes(steps in prop::collection::vec((0..4u8, 0..4u8), 1..40)) {
        let served = serving("good").template;
        let mut model = Model { workload: Workload::healthy(), served, worked: "first".into(), edits: Vec::new() };
        for (action, choice) in steps {
            match action {
                0 => model.edit(choice),
                1 => model.configure(&choice.to_string()),
                2 => model.succeed(i64::from(choice) + 2),
                _ => model.fail(),
            }
        }
    }
}
