//! Service account token Secrets.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

fn account() -> Value {
    json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "till", "namespace": "default"}})
}

fn token_secret() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
        "metadata": {"name": "s", "namespace": "default", "annotations": {"kubernetes.io/service-account.name": "till"}},
    })
}

#[test]
fn token_secret_is_populated_and_deleted_with_its_service_account() {
    let name = ObjectRef::new(Resource::SECRETS, "default", "s");
    let mut cluster = Cluster::of([token_secret()]);
    check(
        &cluster,
        Controller::AccountSecret,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
    cluster.create(account()).unwrap();
    check(
        &cluster,
        Controller::AccountSecret,
        &name,
        expect![[r#"
        issue a token of till to secrets/default/s@2 {"data":{"ca.crt":"dGhlIENB","namespace":"ZGVmYXVsdA=="},"metadata":{"annotations":{"kubernetes.io/service-account.uid":"uid-2"}}}
    "#]],
    );
    cluster.settle();
    check(
        &cluster,
        Controller::AccountSecret,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
    cluster.remove(&reference(&account()));
    cluster.create(account()).unwrap();
    check(
        &cluster,
        Controller::AccountSecret,
        &name,
        expect![[r#"
        delete secrets/default/s@4
    "#]],
    );
}

#[test]
fn leader_change_issues_no_second_token() {
    let actions = assert_crash_consistent(&[Resource::SECRETS], &|| vec![token_secret(), account()], &|cluster| {
        cluster.settle();
        assert!(cluster.get(&reference(&token_secret())).unwrap()["data"]["token"].is_string());
        cluster.remove(&reference(&account()));
        cluster.settle();
        assert!(cluster.get(&reference(&token_secret())).is_none());
    });
    expect![[r#"
        issue a token to secrets/default/s
        delete secrets/default/s
    "#]]
    .assert_eq(&actions);
}
