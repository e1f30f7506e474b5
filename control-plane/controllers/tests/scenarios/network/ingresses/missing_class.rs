//! The warning on an Ingress that no IngressClass applies to.

use super::*;

fn actions(cluster: &Cluster, name: &str) -> String {
    cluster.describe_reconcile(Controller::IngressStatus, &ingress_ref(name))
}

fn is_due(cluster: &Cluster, name: &str) -> bool {
    cluster.due.contains(&Key::new(Controller::IngressStatus, ingress_ref(name)))
}

fn classless(name: &str) -> Value {
    with(ingress(name, "", &[]), json!({"spec": {"ingressClassName": null}}))
}

#[test]
fn ingress_is_warned_while_its_class_does_not_exist() {
    let annotation = json!({"metadata": {"annotations": {"kubernetes.io/ingress.class": "nginx"}}});
    for object in [ingress("web", "nginx", &[]), with(classless("web"), annotation)] {
        let mut cluster = cluster();
        cluster.create(class("nginx", "k8s.io/ingress-nginx")).unwrap();
        cluster.create(object).unwrap();
        cluster.settle();
        assert_eq!(actions(&cluster, "web"), "nothing\n");
        cluster.remove(&ObjectRef::cluster(Resource::INGRESS_CLASSES, "nginx"));
        assert!(is_due(&cluster, "web"));
        expect![[r#"
            emit event ingresses.networking.k8s.io/default/web Warning NoIngressClass: Xebec does not serve this Ingress: IngressClass nginx does not exist. Create it with spec.controller: xebec.io/ingress, or use a class from `kubectl get ingressclasses`
            again in 1800s
        "#]].assert_eq(&actions(&cluster, "web"));
        cluster.create(class("nginx", "xebec.io/ingress")).unwrap();
        start_proxy_on(&mut cluster, "n2");
        assert_eq!(addresses(&cluster, &ingress_ref("web")), ["192.0.2.2"]);
        assert_eq!(actions(&cluster, "web"), "nothing\n");
    }
}

#[test]
fn classless_ingress_is_warned_unless_a_class_is_the_default() {
    let mut cluster = cluster();
    let theirs = ObjectRef::cluster(Resource::INGRESS_CLASSES, "theirs");
    let default = |value| json!({"metadata": {"annotations": {"ingressclass.kubernetes.io/is-default-class": value}}});
    cluster.create(classless("web")).unwrap();
    cluster.edit(&theirs, default("true"));
    cluster.settle();
    assert_eq!(actions(&cluster, "web"), "nothing\n");
    cluster.edit(&theirs, default("false"));
    assert!(is_due(&cluster, "web"));
    expect![[r#"
        emit event ingresses.networking.k8s.io/default/web Warning NoIngressClass: Xebec does not serve this Ingress: it has no class, and no IngressClass has the annotation ingressclass.kubernetes.io/is-default-class=true. Set ingressClassName to a class from `kubectl get ingressclasses`
        again in 1800s
    "#]].assert_eq(&actions(&cluster, "web"));
    cluster.edit(&ingress_ref("web"), json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.9"}]}}}));
    assert_eq!(actions(&cluster, "web").lines().count(), 1, "the warning is not repeated");
}

#[test]
fn ingress_that_reserves_hosts_is_not_warned() {
    let mut cluster = cluster();
    cluster.create(ingress("reserved-hosts", "none", &[])).unwrap();
    assert_eq!(actions(&cluster, "reserved-hosts"), "nothing\n");
}
