//! Tests of escalation prevention, through a registry with the real authorizer and the default roles.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use super::*;
use crate::admission::{self, NodeRestriction};
use crate::authn::User;
use crate::authz::{Union, defaults};
use crate::cache::{Cache, Limits};
use crate::registry::{Patch, PatchKind, Registry, RegistryParts, RequestContext, SystemEnvironment, WriteOptions};
use crate::testing::{MemoryStore, target};

struct RbacFixture(Registry);

impl RbacFixture {
    /// Returns a cluster with the namespace `shop`, in which jane is an admin.
    async fn new() -> Self {
        let cache = Cache::new(Limits::default());
        let rbac = Arc::new(Rbac::new(cache.clone()));
        let authorizer: Arc<dyn Authorizer> = Arc::new(Union::new(cache.clone(), rbac.clone()));
        let mut admission = admission::plugins(&cache, Duration::from_secs(10));
        admission.push(Arc::new(NodeRestriction::new(cache.clone())));
        admission.push(Arc::new(NoEscalation::new(rbac, authorizer.clone())));
        let store = MemoryStore::new(cache.clone());
        let tokens = Arc::new(crate::testing::tokens(cache.clone()));
        let environment = Arc::new(SystemEnvironment);
        let webhooks = crate::testing::webhooks(&cache);
        let conversions = crate::testing::conversions(&cache);
        let service_cidr = "10.43.0.0/16".parse().unwrap();
        let fixture = Self(Registry::new(RegistryParts {
            store,
            cache,
            authorizer,
            admission,
            webhooks,
            conversions,
            tokens,
            environment,
            service_cidr,
        }));
        fixture.create(User::api_server(), "namespaces", None, json!({"metadata": {"name": "shop"}})).await.unwrap();
        for object in defaults::objects() {
            let plural = if object["kind"] == "ClusterRole" { "clusterroles" } else { "clusterrolebindings" };
            fixture.create(User::api_server(), plural, None, object).await.unwrap();
        }
        fixture.bind(User::api_server(), "admin", "jane").await.unwrap();
        fixture
    }

    async fn create(&self, user: User, plural: &str, namespace: Option<&str>, object: Value) -> Result<(), Status> {
        let name = object["metadata"]["name"].as_str().unwrap().to_owned();
        let deadline = Instant::now() + Duration::from_secs(5);
        let cx = RequestContext::new(Arc::new(user), deadline);
        let target = target(plural, namespace, &name);
        self.0.create(&cx, &target, object, &WriteOptions::default()).await.map(|_| ())
    }

    async fn bind(&self, user: User, role: &str, subject: &str) -> Result<(), Status> {
        let binding = json!({
            "metadata": {"name": format!("{role}-{subject}")},
            "roleRef": {"apiGroup": rbac::GROUP, "kind": "ClusterRole", "name": role},
            "subjects": [{"apiGroup": rbac::GROUP, "kind": "User", "name": subject}],
        });
        self.create(user, "rolebindings", Some("shop"), binding).await
    }

    async fn patch(&self, user: User, plural: &str, name: &str, body: Value) -> Result<(), Status> {
        let cx = RequestContext::new(Arc::new(user), Instant::now() + Duration::from_secs(5));
        let patch = Patch { kind: PatchKind::Merge, body };
        self.0.patch(&cx, &target(plural, Some("shop"), name), &patch, &WriteOptions::default()).await.map(drop)
    }

    async fn role(&self, user: User, name: &str, resource: &str) -> Result<(), Status> {
        let rules = json!([{"apiGroups": [""], "resources": [resource], "verbs": ["get"]}]);
        self.create(user, "roles", Some("shop"), json!({"metadata": {"name": name}, "rules": rules})).await
    }
}

fn jane() -> User {
    User::new("jane", [])
}

#[tokio::test]
async fn namespace_admin_can_grant_permissions_that_she_holds() {
    let fixture = RbacFixture::new().await;
    fixture.bind(jane(), "view", "joe").await.unwrap();
    fixture.bind(jane(), "admin", "joe").await.unwrap();
    fixture.role(jane(), "reader", "pods").await.unwrap();
}

#[tokio::test]
async fn namespace_admin_cannot_grant_permissions_that_she_lacks() {
    let fixture = RbacFixture::new().await;
    for rejected in [
        fixture.bind(jane(), "cluster-admin", "joe").await,
        fixture.bind(jane(), "no-such-role", "joe").await,
        fixture.role(jane(), "reader", "nodes").await,
    ] {
        let rejected = rejected.unwrap_err();
        assert_eq!(rejected.code, 403);
        assert!(rejected.message.contains("is attempting to grant RBAC permissions not currently held"), "{rejected}");
    }
}

/// The `escalate` and `bind` verbs let a user grant permissions that they do not hold.
#[tokio::test]
async fn escalate_and_bind_verbs_permit_escalation_for_the_named_roles() {
    let fixture = RbacFixture::new().await;
    let rule_for = |verb: &str, resource: &str, name: &str| {
        let mut rule = json!({"apiGroups": [rbac::GROUP], "resources": [resource], "verbs": [verb]});
        rule["resourceNames"] = json!([name]);
        rule
    };
    let rules = [rule_for("bind", "clusterroles", "cluster-admin"), rule_for("escalate", "roles", "reader")];
    let grantor_role = json!({"metadata": {"name": "giver"}, "rules": rules});
    fixture.create(User::api_server(), "roles", Some("shop"), grantor_role).await.unwrap();
    let binding = json!({
        "metadata": {"name": "giver"}, "roleRef": {"apiGroup": rbac::GROUP, "kind": "Role", "name": "giver"},
        "subjects": [{"apiGroup": rbac::GROUP, "kind": "User", "name": "jane"}],
    });
    fixture.create(User::api_server(), "rolebindings", Some("shop"), binding).await.unwrap();
    fixture.bind(jane(), "cluster-admin", "joe").await.unwrap();
    assert_eq!(fixture.bind(jane(), "system:kube-scheduler", "joe").await.unwrap_err().code, 403);
    assert_eq!(fixture.role(jane(), "other", "nodes").await.unwrap_err().code, 403);
    fixture.patch(jane(), "roles", "giver", json!({"metadata": {"labels": {"a": "b"}}})).await.unwrap();
    fixture.role(User::api_server(), "reader", "pods").await.unwrap();
    let more = json!({"rules": [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["get"]}]});
    fixture.patch(jane(), "roles", "reader", more).await.unwrap();
}

#[tokio::test]
async fn garbage_collector_may_update_a_binding_without_holding_its_permissions() {
    let fixture = RbacFixture::new().await;
    fixture.bind(User::api_server(), "cluster-admin", "joe").await.unwrap();
    let name = "cluster-admin-joe";
    let patch = async |body| fixture.patch(User::controller_manager(), "rolebindings", name, body).await;
    patch(json!({"metadata": {"finalizers": ["foregroundDeletion"]}})).await.unwrap();
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "c", "uid": "u"});
    patch(json!({"metadata": {"finalizers": null, "ownerReferences": [owner]}})).await.unwrap();
    let subject = json!({"apiGroup": rbac::GROUP, "kind": "User", "name": "jane"});
    let grants = json!({"metadata": {"finalizers": ["a/b"]}, "subjects": [subject]});
    assert_eq!(patch(grants).await.unwrap_err().code, 403);
}

#[tokio::test]
async fn node_may_write_only_its_own_objects() {
    let fixture = RbacFixture::new().await;
    let node = |name: &str, label: &str| json!({"metadata": {"name": name, "labels": {label: "x"}}});
    let create = |object| fixture.create(User::node("n1"), "nodes", None, object);
    create(node("n1", "kubernetes.io/hostname")).await.unwrap();
    let foreign = create(node("n2", "kubernetes.io/hostname")).await.unwrap_err();
    assert_eq!(foreign.code, 403);
    let trusted =
        fixture.create(User::node("n3"), "nodes", None, node("n3", "node-role.kubernetes.io/etcd")).await.unwrap_err();
    assert!(trusted.message.contains("may not change the label"), "{trusted}");
}
