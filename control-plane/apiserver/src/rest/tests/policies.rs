//! Tests of admission policies through the API: validation, mutation, and that policies can always be deleted.

use serde_json::json;

use super::kubectl::Kubectl;
use super::*;
use crate::request::Annotations;

const JSON: (&str, &str) = ("content-type", "application/json");
const MERGE: (&str, &str) = ("content-type", "application/merge-patch+json");
const GROUP: &str = "/apis/admissionregistration.k8s.io";
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// Match constraints for all operations on ConfigMaps.
fn config_map_rules() -> Value {
    json!({"resourceRules": [{"operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}]})
}

/// Creates a policy and its binding.
async fn enforce(app: &Router, name: &str, spec: Value, binding: Value) {
    let (version, kind, plural) = match spec.get("mutations") {
        Some(_) => ("v1beta1", "MutatingAdmissionPolicy", "mutatingadmissionpolic"),
        None => ("v1", "ValidatingAdmissionPolicy", "validatingadmissionpolic"),
    };
    let mut spec = spec;
    spec["matchConstraints"] = spec.get("matchConstraints").cloned().unwrap_or_else(config_map_rules);
    let mut binding = binding;
    binding["policyName"] = json!(name);
    if version == "v1" && binding.get("validationActions").is_none() {
        binding["validationActions"] = json!(["Deny"]);
    }
    let api_version = format!("admissionregistration.k8s.io/{version}");
    let policy = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec});
    let (code, created) =
        call(app, "POST", &format!("{GROUP}/{version}/{plural}ies"), &[JSON], policy.to_string()).await;
    assert_eq!(code, 201, "{created}");
    let kind = format!("{kind}Binding");
    let binding = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": binding});
    let path = format!("{GROUP}/{version}/{plural}ybindings");
    let (code, created) = call(app, "POST", &path, &[JSON], binding.to_string()).await;
    assert_eq!(code, 201, "{created}");
}

fn validation(expression: &str) -> Value {
    json!({"validations": [{"expression": expression}]})
}

fn config_map(name: &str, data: Value) -> String {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}).to_string()
}

async fn create(app: &Router, name: &str, data: Value) -> (u16, Value) {
    call(app, "POST", CONFIG_MAPS, &[JSON], config_map(name, data)).await
}

/// Creates a ConfigMap that must be rejected, and returns the error message.
async fn rejection_message(app: &Router, name: &str, data: Value) -> String {
    let (code, response) = create(app, name, data).await;
    assert_eq!(code, 422, "{response}");
    response["message"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn failed_validation_rejects_request() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let spec = json!({
        "variables": [{"name": "size", "expression": "size(object.data)"}, {"name": "large", "expression": "variables.size > 2"}],
        "validations": [
            {"expression": "!variables.large", "messageExpression": "'there are ' + string(variables.size)"},
            {"expression": "!has(object.data.secret)", "message": "no secrets", "reason": "Forbidden"},
        ],
    });
    enforce(&app, "small", spec, json!({})).await;
    assert_eq!(create(&app, "good", json!({"a": "1"})).await.0, 201);
    assert_eq!(
        rejection_message(&app, "bad", json!({"a": "1", "b": "2", "c": "3"})).await,
        "configmaps \"bad\" is forbidden: ValidatingAdmissionPolicy 'small' with binding 'small' denied request: there are 3"
    );
    let (code, response) = create(&app, "bad", json!({"secret": "1"})).await;
    assert_eq!((code, &response["reason"]), (403, &json!("Forbidden")), "{response}");
    let cause = &response["details"]["causes"][0]["message"];
    assert_eq!(cause, "ValidatingAdmissionPolicy 'small' with binding 'small' denied request: no secrets");
    let (code, _) =
        call(&app, "PATCH", &format!("{CONFIG_MAPS}/good"), &[MERGE], r#"{"data": {"b": "2", "c": "3"}}"#).await;
    assert_eq!(code, 422, "updates are validated too");
    let (code, _) = call(
        &app,
        "POST",
        "/api/v1/namespaces/default/secrets",
        &[JSON],
        json!({"metadata": {"name": "s"}}).to_string(),
    )
    .await;
    assert_eq!(code, 201, "the policy only matches ConfigMaps");
}

#[tokio::test]
async fn evaluation_error_rejects_unless_failure_policy_is_ignore() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let mut spec = validation("object.data.missing == 'x'");
    spec["failurePolicy"] = json!("Ignore");
    enforce(&app, "lenient", spec, json!({})).await;
    assert_eq!(create(&app, "a", json!({})).await.0, 201);
    enforce(&app, "strict", validation("object.data.missing == 'x'"), json!({})).await;
    let message = rejection_message(&app, "b", json!({"a": "1"})).await;
    assert!(
        message.ends_with("expression 'object.data.missing == 'x'' resulted in error: no such key: missing"),
        "{message}"
    );
}

#[tokio::test]
async fn expensive_expression_hits_cost_limit() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let many = "[1,2,3,4,5,6,7,8,9,10]";
    let forever = format!(
        "{many}.all(a, {many}.all(b, {many}.all(c, {many}.all(d, {many}.all(e, {many}.all(f, {many}.all(g, true)))))))"
    );
    enforce(&app, "forever", validation(&forever), json!({})).await;
    let message = rejection_message(&app, "a", json!({})).await;
    assert!(message.contains("call cost exceeds limit"), "{message}");
}

#[tokio::test]
async fn expressions_can_use_request_namespace_and_authorizer() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let expression = "request.userInfo.username == 'jane' && request.operation == 'CREATE' && request.resource.resource == 'configmaps' \
        && request.namespace == 'default' && request.name == object.metadata.name && request.dryRun == false && oldObject == null \
        && namespaceObject.metadata.name == 'default' && namespaceObject.status.phase == 'Active' \
        && authorizer.group('').resource('pods').namespace('default').check('get').allowed() \
        && authorizer.requestResource.check('delete').allowed()";
    enforce(&app, "all", validation(expression), json!({})).await;
    let (code, response) = create(&app, "a", json!({})).await;
    assert_eq!(code, 201, "{response}");
    let conditions = json!({
        "matchConditions": [{"name": "not-kept", "expression": "request.operation != 'DELETE' || !has(oldObject.metadata.labels)"}],
        "validations": [{"expression": "request.operation != 'DELETE'", "message": "stays"}],
        "matchConstraints": {"resourceRules": [{"operations": ["DELETE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}]},
    });
    call(&app, "DELETE", &format!("{GROUP}/v1/validatingadmissionpolicybindings/all"), &[], "").await;
    enforce(&app, "stay", conditions, json!({})).await;
    assert_eq!(call(&app, "DELETE", &format!("{CONFIG_MAPS}/a"), &[], "").await.0, 422);
    call(&app, "PATCH", &format!("{CONFIG_MAPS}/a"), &[MERGE], r#"{"metadata": {"labels": {"a": "b"}}}"#).await;
    assert_eq!(call(&app, "DELETE", &format!("{CONFIG_MAPS}/a"), &[], "").await.0, 200);
}

#[tokio::test]
async fn warn_action_allows_request_with_warning() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let mut spec = validation("false");
    spec["validations"][0]["message"] = json!("think again");
    enforce(&app, "soft", spec, json!({"validationActions": ["Warn", "Audit"]})).await;
    let (response, _) = raw(&app, "POST", CONFIG_MAPS, &[JSON], config_map("a", json!({}))).await;
    assert_eq!(response.status(), 201);
    let warning = response.headers()["warning"].to_str().unwrap();
    assert!(
        warning.contains("Validation failed for ValidatingAdmissionPolicy 'soft' with binding 'soft': think again"),
        "{warning}"
    );
}

#[tokio::test]
async fn parameters_are_named_or_selected() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let spec = json!({
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "matchConditions": [{"name": "no-limits", "expression": "object.metadata.name.startsWith('m')"}],
        "validations": [{"expression": "size(object.data) <= int(params.data.most)", "messageExpression": "'at most ' + params.data.most"}],
    });
    let named = json!({"paramRef": {"name": "limits", "parameterNotFoundAction": "Deny"}});
    enforce(&app, "named", spec.clone(), named).await;
    let two = json!({"a": "1", "b": "2"});
    let message = rejection_message(&app, "m", two.clone()).await;
    assert!(message.ends_with("no params found for policy binding with `Deny` parameterNotFoundAction"), "{message}");
    call(&app, "DELETE", &format!("{GROUP}/v1/validatingadmissionpolicybindings/named"), &[], "").await;
    assert_eq!(create(&app, "limits", json!({"most": "1"})).await.0, 201);

    let selected = json!({"paramRef": {"selector": {"matchLabels": {"limits": "yes"}}, "namespace": "default", "parameterNotFoundAction": "Allow"}});
    enforce(&app, "selected", spec, selected).await;
    assert_eq!(create(&app, "m1", two.clone()).await.0, 201, "nothing is selected, and that is allowed");
    call(&app, "PATCH", &format!("{CONFIG_MAPS}/limits"), &[MERGE], r#"{"metadata": {"labels": {"limits": "yes"}}}"#)
        .await;
    let message = rejection_message(&app, "m2", two.clone()).await;
    assert!(message.ends_with("denied request: at most 1"), "{message}");
    call(&app, "PATCH", &format!("{CONFIG_MAPS}/limits"), &[MERGE], r#"{"data": {"most": "2"}}"#).await;
    assert_eq!(create(&app, "m2", two).await.0, 201, "changed parameters take effect immediately");
}

#[tokio::test]
async fn invalid_expression_is_rejected_on_policy_creation() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let path = format!("{GROUP}/v1/validatingadmissionpolicies");
    let table = [
        (json!({"validations": [{"expression": "object."}]}), "spec.validations[0].expression"),
        (json!({"validations": [{"expression": "1 + 1"}]}), "spec.validations[0].expression"),
        (json!({"validations": [{"expression": "params.x"}]}), "spec.validations[0].expression"),
        (json!({"validations": [{"expression": "request.nonsense == ''"}]}), "spec.validations[0].expression"),
        (
            json!({"validations": [{"expression": "true", "messageExpression": "1"}]}),
            "spec.validations[0].messageExpression",
        ),
        (
            json!({"validations": [{"expression": "variables.b"}], "variables": [{"name": "a", "expression": "true"}]}),
            "spec.validations[0].expression",
        ),
        (
            json!({"validations": [{"expression": "true"}], "variables": [{"name": "a-b", "expression": "1"}]}),
            "spec.variables[0].name",
        ),
        (
            json!({"validations": [{"expression": "true"}], "matchConditions": [{"name": "a", "expression": "'x'"}]}),
            "spec.matchConditions[0].expression",
        ),
        (
            json!({"auditAnnotations": [{"key": "a", "valueExpression": "1"}]}),
            "spec.auditAnnotations[0].valueExpression",
        ),
    ];
    for (mut spec, field) in table {
        spec["matchConstraints"] = config_map_rules();
        let policy = json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "p"}, "spec": spec});
        let (code, response) = call(&app, "POST", &path, &[JSON], policy.to_string()).await;
        assert_eq!(code, 422, "{response}");
        assert_eq!(response["details"]["causes"][0]["field"], field, "{response}");
    }
}

#[tokio::test]
async fn deny_all_policy_can_be_unbound() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let mut spec = validation("false");
    spec["matchConstraints"] = json!({"resourceRules": [{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"]}]});
    enforce(&app, "nothing", spec, json!({})).await;
    assert_eq!(create(&app, "a", json!({})).await.0, 422);
    assert_eq!(
        call(&app, "DELETE", &format!("{GROUP}/v1/validatingadmissionpolicybindings/nothing"), &[], "").await.0,
        200
    );
    assert_eq!(create(&app, "a", json!({})).await.0, 201);
}

#[tokio::test]
async fn mutating_policies_run_before_validating_policies() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let labels = json!({
        "reinvocationPolicy": "IfNeeded",
        "variables": [{"name": "keys", "expression": "has(object.data) ? size(object.data) : 0"}],
        "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression":
            "Object{metadata: Object.metadata{labels: Object.metadata.labels{keys: string(variables.keys)}}}"}}],
    });
    enforce(&app, "a-labels", labels, json!({})).await;
    let fills = json!({
        "matchConditions": [{"name": "not-yet", "expression": "!has(object.data) || !has(object.data.added)"}],
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression":
            "[JSONPatch{op: 'add', path: '/data/' + jsonpatch.escapeKey('added'), value: 'yes'}, JSONPatch{op: 'test', path: '/data/added', value: 'yes'}]"}}],
    });
    enforce(&app, "b-fills", fills, json!({})).await;
    enforce(&app, "judge", validation("object.data.added == 'yes' && object.metadata.labels.keys == '2'"), json!({}))
        .await;
    let (code, created) = create(&app, "a", json!({"k": "v"})).await;
    assert_eq!(code, 201, "{created}");
    assert_eq!(created["data"], json!({"k": "v", "added": "yes"}));
    assert_eq!(created["metadata"]["labels"], json!({"keys": "2"}), "the first policy was reinvoked after the second");
    assert_eq!(created["metadata"]["managedFields"][0]["manager"], "unknown");
}

#[tokio::test]
async fn failed_mutation_rejects_unless_failure_policy_is_ignore() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let spec = |failure: &str| json!({"failurePolicy": failure, "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'remove', path: '/data/absent'}]"}}]});
    enforce(&app, "ignores", spec("Ignore"), json!({})).await;
    assert_eq!(create(&app, "a", json!({})).await.0, 201);
    enforce(&app, "fails", spec("Fail"), json!({})).await;
    let (code, response) = create(&app, "b", json!({})).await;
    assert_eq!(code, 403, "{response}");
    assert!(
        response["message"].as_str().unwrap().contains("policy 'fails' with binding 'fails' denied request"),
        "{response}"
    );
    let path = format!("{GROUP}/v1beta1/mutatingadmissionpolicies");
    let bad = json!({"matchConstraints": config_map_rules(), "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": "Object{spec: Object.status{}}"}}]});
    let policy = json!({"apiVersion": "admissionregistration.k8s.io/v1beta1", "kind": "MutatingAdmissionPolicy", "metadata": {"name": "p"}, "spec": bad});
    let (code, response) = call(&app, "POST", &path, &[JSON], policy.to_string()).await;
    assert_eq!(
        (code, &response["details"]["causes"][0]["field"]),
        (422, &json!("spec.mutations[0].applyConfiguration.expression")),
        "{response}"
    );
}

/// A Binding is not a stored object, but policies can still mutate it. Its annotations are copied to the pod.
#[tokio::test]
async fn policy_mutates_pod_binding() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let rules_for = |plural: &str| {
        json!({"resourceRules": [
            {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": [plural]},
        ]})
    };
    let annotates = |value: &str| {
        json!({"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": format!(
            "Object{{metadata: Object.metadata{{annotations: Object.metadata.annotations{{by: {value}}}}}}}"
        )}})
    };
    let spec =
        json!({"matchConstraints": rules_for("pods/binding"), "mutations": [annotates("object.target.name + '/a'")]});
    enforce(&app, "notes", spec, json!({})).await;
    let spec = json!({"matchConstraints": rules_for("pods/binding"), "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression":
        "[JSONPatch{op: 'replace', path: '/metadata/annotations/by', value: object.metadata.annotations.by + 'b'}]"}}]});
    enforce(&app, "others", spec, json!({})).await;
    let pods = "/api/v1/namespaces/default/pods";
    let pod = |name: &str| json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let bind = async |name: &str| {
        assert_eq!(call(&app, "POST", pods, &[JSON], pod(name).to_string()).await.0, 201);
        let binding = json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"kind": "Node", "name": "n1"}});
        let response = call(&app, "POST", &format!("{pods}/{name}/binding"), &[JSON], binding.to_string()).await;
        (response, call(&app, "GET", &format!("{pods}/{name}"), &[], "").await.1)
    };
    let ((code, response), bound) = bind("a").await;
    assert_eq!(code, 201, "{response}");
    assert_eq!((&bound["spec"]["nodeName"], &bound["metadata"]["annotations"]["by"]), (&json!("n1"), &json!("n1/ab")));
    let spec = json!({"matchConstraints": rules_for("pods/binding"), "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression":
        "[JSONPatch{op: 'replace', path: '/target', value: 'n2'}]"}}]});
    enforce(&app, "wrong", spec, json!({})).await;
    let ((code, response), unbound) = bind("b").await;
    assert_eq!(code, 403, "a result that is not a valid Binding is a policy failure: {response}");
    assert_eq!(unbound["spec"].get("nodeName"), None);
}

/// Audit annotations are recorded under the policy's name. Several values for one key are joined.
#[tokio::test]
async fn policy_audit_annotations_are_recorded() {
    let fixture = Fixture::new().await;
    let setup_app = app(&fixture, "jane");
    let with_audit_annotation = |value: &str| json!({"auditAnnotations": [{"key": "size", "valueExpression": value}]});
    let sizes = "'has ' + string(size(object.data))";
    enforce(&setup_app, "counts", with_audit_annotation(sizes), json!({})).await;
    enforce(&setup_app, "silent", with_audit_annotation("has(object.data.loud) ? 'loud' : null"), json!({})).await;
    let mut audits = validation("size(object.data) < 2");
    audits["validations"][0]["message"] = json!("too many");
    enforce(&setup_app, "audits", audits, json!({"validationActions": ["Audit"]})).await;
    let mut failing = with_audit_annotation("object.data.missing");
    failing["failurePolicy"] = json!("Ignore");
    enforce(&setup_app, "breaks", failing, json!({})).await;
    let annotations = Annotations::default();
    let record = annotations.clone();
    let inject_annotations = axum::middleware::map_request(move |mut request: Request| {
        request.extensions_mut().insert(record.clone());
        std::future::ready(request)
    });
    let app = app(&fixture, "jane").layer(inject_annotations);
    assert_eq!(create(&app, "a", json!({"a": "1", "b": "2"})).await.0, 201);
    let mut all = annotations.all();
    let failure = all.remove("validation.policy.admission.k8s.io/validation_failure").unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(&failure).unwrap(),
        json!([{"message": "too many", "policy": "audits", "binding": "audits", "expressionIndex": 0, "validationActions": ["Audit"]}])
    );
    assert_eq!(all, [("counts/size".to_owned(), "has 2".to_owned())].into());
}

#[tokio::test]
async fn kubectl_works_with_policies() {
    let Some(k) = Kubectl::start().await else { return };
    let policy = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: few-replicas}
spec:
  matchConstraints:
    resourceRules: [{operations: [CREATE, UPDATE], apiGroups: [apps], apiVersions: [v1], resources: [deployments]}]
  validations: [{expression: object.spec.replicas <= 2, message: too many replicas}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: few-replicas}
spec: {policyName: few-replicas, validationActions: [Deny]}
"#;
    assert!(
        k.run("apply -f -", policy)
            .await
            .contains("validatingadmissionpolicybinding.admissionregistration.k8s.io/few-replicas created")
    );
    assert!(k.run("get validatingadmissionpolicies", "").await.contains("few-replicas   1"));
    assert!(k.run("create deployment web --image=shop:1 --replicas=2", "").await.contains("created"));
    let (ok, text) = k.try_run("scale deployment web --replicas=3", "").await;
    assert!(ok, "the policy does not match the scale subresource: {text}");
    let (ok, text) = k.try_run("create deployment more --image=shop:1 --replicas=3", "").await;
    assert!(!ok && text.contains("denied request: too many replicas"), "{text}");
    assert!(k.run("delete -f -", policy).await.contains("deleted"));
    assert!(k.run("create deployment more --image=shop:1 --replicas=3", "").await.contains("created"));
}
