//! Fault injection: crashes the leader after any given action and lets a new leader continue from the stored state.

use serde_json::Value;
use xebec_controllers::{Action, ClusterState, Key, ObjectChange, ObjectRef, Resource};
use xebec_model::Object;

use super::{Cluster, at, reference, settings};

/// The number of actions applied so far, and the action after which the leader crashes.
#[derive(Default)]
pub struct CrashPlan {
    done: usize,
    after: Option<usize>,
    /// A summary of each applied action, without its content.
    action_log: Vec<String>,
    /// Simulates having no leader while objects change: each settle starts with a new leader, which sees the current
    /// objects but not the deletions.
    restarts_on_settle: bool,
}

/// Runs a scenario once without a crash and once with a crash after each of its actions. Its assertions must hold in
/// every run.
pub fn run_with_crashes(objects: &dyn Fn() -> Vec<Value>, scenario: &dyn Fn(&mut Cluster)) {
    for after in 0.. {
        let mut cluster = Cluster::of(objects());
        cluster.crash.after = Some(after);
        scenario(&mut cluster);
        if cluster.crash.done < after {
            return;
        }
    }
}

/// Runs a scenario normally, with a crash after each of its actions, and with a new leader after every change, and
/// asserts that the objects of these kinds always end up the same. Returns the normal run's actions on those kinds, one
/// per line.
pub fn assert_crash_consistent(
    kinds: &[Resource],
    objects: &dyn Fn() -> Vec<Value>,
    scenario: &dyn Fn(&mut Cluster),
) -> String {
    let mut baseline = Cluster::of(objects());
    scenario(&mut baseline);
    let expected = baseline.final_objects(kinds);
    run_with_crashes(objects, &|cluster| {
        scenario(cluster);
        assert_eq!(
            cluster.final_objects(kinds),
            expected,
            "the leader crashes after {:?} actions",
            cluster.crash.after
        );
    });
    let mut restarted = Cluster::of(objects());
    restarted.crash.restarts_on_settle = true;
    scenario(&mut restarted);
    assert_eq!(restarted.final_objects(kinds), expected, "no leader is active while objects change");
    let is_about = |line: &&String| kinds.iter().any(|kind| line.contains(&format!(" {kind}/")));
    let lines: Vec<&str> = baseline.crash.action_log.iter().filter(is_about).map(String::as_str).collect();
    lines.join("\n") + "\n"
}

impl Cluster {
    /// Returns the objects of these kinds without their UIDs, which depend on the order of creation.
    fn final_objects(&self, kinds: &[Resource]) -> Vec<Value> {
        let mut objects: Vec<Value> = kinds.iter().flat_map(|kind| self.all(*kind)).cloned().collect();
        objects.iter_mut().for_each(strip_uids);
        objects
    }

    /// Applies the actions of one reconcile, treating each step of an ordered sequence separately. Steps after a crash
    /// are dropped.
    pub fn apply_actions(&mut self, key: &Key, actions: &[Action]) {
        for step in actions.iter().flat_map(steps) {
            match self.apply_action(step) {
                // As with the registry, "already exists" counts as success: the crashed leader created the object.
                Err(_) if self.crash.has_happened() && already_exists(self, step) => {}
                done => done.unwrap_or_else(|error| panic!("{key}: {step:?}: {error}")),
            }
            self.crash.done += 1;
            self.crash.action_log.extend(summarize(step));
            if self.crash.after == Some(self.crash.done) {
                return self.elect_new_leader();
            }
        }
    }

    /// Starts a new leader if the test simulates leaders that miss all changes.
    pub fn restart_leader_if_configured(&mut self) {
        if self.crash.restarts_on_settle {
            self.elect_new_leader();
        }
    }

    /// Starts a new leader, which rebuilds its state from the stored objects.
    pub fn elect_new_leader(&mut self) {
        self.state = ClusterState::new(settings());
        self.due.clear();
        self.timers.clear();
        let stored = self.objects.iter().map(|(name, (object, revision))| ObjectChange {
            object: name.clone(),
            current: Some(Object::from_value(object.clone()).unwrap()),
            revision: *revision,
        });
        let stored: Vec<ObjectChange> = stored.collect();
        stored.into_iter().for_each(|change| self.notify(change));
        let nodes = self.all(Resource::NODES).into_iter().map(|node| reference(node).name);
        let node_names: Vec<_> = nodes.collect();
        node_names.iter().for_each(|node| self.due.extend(self.state.record_heartbeat(node, at(self.now).uptime)));
    }
}

impl CrashPlan {
    fn has_happened(&self) -> bool {
        self.after.is_some_and(|after| (1..=self.done).contains(&after))
    }
}

/// Whether the action creates an object that already exists.
fn already_exists(cluster: &Cluster, step: &Action) -> bool {
    match step {
        Action::Create { object, .. } => cluster.get(&reference(object)).is_some(),
        Action::Followed { action, .. } => already_exists(cluster, action),
        _ => false,
    }
}

fn strip_uids(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("uid");
            fields.values_mut().for_each(strip_uids);
        }
        Value::Array(items) => items.iter_mut().for_each(strip_uids),
        _ => {}
    }
}

/// Summarizes an action as its verb and object. Events are omitted, because they change nothing.
fn summarize(step: &Action) -> Option<String> {
    let line = match step {
        Action::Create { resource, namespace, object } => {
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            format!("create {}", ObjectRef::new(*resource, namespace, name))
        }
        Action::Patch { target, status: true, .. } => format!("patch status {}", target.object),
        Action::Patch { target, .. } => format!("patch {}", target.object),
        Action::IssueToken { secret, .. } => format!("issue a token to {}", secret.object),
        Action::Scale { target, replicas } => format!("scale {} to {replicas}", target.object),
        Action::Delete { target, .. } => format!("delete {}", target.object),
        Action::Followed { action, .. } => return summarize(action),
        Action::Emit(_) | Action::InOrder(_) => return None,
    };
    Some(line)
}

fn steps(action: &Action) -> Vec<&Action> {
    match action {
        Action::InOrder(all) => all.iter().flat_map(steps).collect(),
        other => vec![other],
    }
}
