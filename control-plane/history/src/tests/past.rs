//! The past equals what was served then.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use xebec_apiserver::registry::{Scope, Stored};
use xebec_model::Subresource;

use super::*;

const KINDS: [&str; 3] = ["configmaps", "secrets", "pods"];
const NAMES: [&str; 3] = ["a", "a-b", "b"];

/// An operation, a kind and a name.
type Step = (u8, usize, usize);

async fn apply(cluster: &Cluster, (operation, kind, name): Step, number: usize) {
    let object = target(KINDS[kind], Some("default"), NAMES[name]);
    let registry = &cluster.api.registry;
    let merge = async |object: &Target, body| registry.merge(&cx(), object, body, "test").await;
    let content =
        if kind == 2 { pod() } else { json!({"data": {"text": format!("{number:04}").repeat(number * 100)}}) };
    let result = match operation {
        0..=2 => registry.merge_or_create(&cx(), &object, content, "test").await,
        3 => merge(&object, json!({"metadata": {"finalizers": ["example.com/hold"]}})).await,
        4 => merge(&object, json!({"metadata": {"finalizers": null, "labels": {"step": number.to_string()}}})).await,
        5 | 6 => registry.delete_if_exists(&cx(), &object).await,
        _ => {
            let status = target("pods", Some("default"), NAMES[name]).subresource(Subresource::Status);
            merge(&status, json!({"status": {"message": number.to_string()}})).await
        }
    };
    assert!(result.is_ok() || result.as_ref().is_err_and(|status| [404, 422].contains(&status.code)), "{result:?}");
}

fn assert_same(found: &Stored, served: &Stored) {
    if found.revision != 0 {
        return assert_eq!(found.to_json(), served.to_json());
    }
    let [mut found, mut served] = [found, served].map(|stored| stored.object.to_value());
    served.as_object_mut().unwrap().remove("status");
    found["metadata"]["managedFields"].take();
    served["metadata"]["managedFields"].take();
    assert_eq!(found, served);
}

/// A journal with gaps may say that it does not know, but is never wrong.
async fn check(history: &History, kind: &str, revision: u64, served: &[Stored], has_gaps: bool) {
    let served_as = |name: &str| served.iter().find(|stored| stored.object.meta().name == name);
    let cx = jane();
    let read = async |name, options: &ListOptions| {
        history.read_at(&cx, &target(kind, Some("default"), name), options, Moment::Revision(revision)).await
    };
    let mut options = ListOptions { limit: 2, ..ListOptions::default() };
    for name in NAMES {
        match read(name, &options).await {
            Ok(found) => assert_same(&found.items[0], served_as(name).unwrap()),
            Err(status) if status.code == 404 => assert!(served_as(name).is_none()),
            Err(status) => assert!(has_gaps && status.code == 410, "{status:?}"),
        }
    }
    let mut listed = Vec::new();
    loop {
        let page = read("", &options).await.unwrap();
        listed.extend(page.items);
        options.continue_token = page.continue_token;
        if options.continue_token.is_none() {
            break;
        }
    }
    assert!(listed.len() == served.len() || (has_gaps && !cx.warnings.all().is_empty()));
    for found in listed {
        assert_same(&found, served_as(&found.object.meta().name).unwrap());
    }
}

async fn run(script: Vec<(Step, u8)>) {
    let cluster = Cluster::new().await;
    let second = cluster.master("second", config());
    let mut served = Vec::new();
    for (number, (step, fault)) in script.into_iter().enumerate() {
        apply(&cluster, step, number).await;
        let kind = KINDS[if step.0 > 6 { 2 } else { number % 3 }];
        let scope = Scope::all(target(kind, None, "").kind);
        served.push((kind, cluster.api.registry.list(&cx(), &scope, &ListOptions::default()).await.unwrap()));
        match fault {
            0 => cluster.compact(),
            1 | 2 => second.journal.record().unwrap(),
            3 => cluster.history.journal.record().unwrap(),
            _ => {}
        }
    }
    for (kind, listing) in &served {
        check(&cluster.history, kind, listing.revision, &listing.items, false).await;
        check(&second, kind, listing.revision, &listing.items, true).await;
    }
    fill(&second, &cluster.history).await;
    assert_eq!(everything(&second).await, everything(&cluster.history).await);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(1), max_shrink_time: 20_000, ..ProptestConfig::default() })]

    #[test]
    fn past_equals_what_was_served(script in prop::collection::vec(((0..9u8, 0..3usize, 0..3usize), 0..12u8), 1..70)) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(run(script));
    }

    #[test]
    fn any_stored_value_is_classified(values in prop::collection::vec(r#"\{("(metadata|status|\\n)":[{}\[\]1,"]{0,4}){0,4}\}?"#, 200)) {
        let pair = |key: &'static [u8], value: &String| xebec_kv::KeyValue {
            key: key.into(), value: value.clone().into(), create_revision: 2, mod_revision: 2, version: 1, lease: 0,
        };
        for sides in values.windows(2).filter(|sides| !sides[0].contains("metadata")) {
            let events = [Stamp::KEY, b"/registry/core/pods/default/a"].map(|key| xebec_kv::Event {
                key: key.into(), previous: Some(pair(key, &sides[0])), current: Some(pair(key, &sides[1])), revision: 3,
            });
            let record = crate::change::record(&events, &Default::default(), 0).unwrap();
            prop_assert_eq!(record.action(), xebec_proto::v1::HistoryAction::Changed);
        }
    }
}
