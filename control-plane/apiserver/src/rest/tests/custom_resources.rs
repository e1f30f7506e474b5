//! Tests of custom resources, which are served like built-in kinds as soon as their CRD is written.

use serde_json::{Value, json};

use super::kubectl::Kubectl;
use super::*;
use crate::cache::{Cache, Limits};
use crate::testing::LaggingCache;

const JSON: (&str, &str) = ("content-type", "application/json");
const MERGE: (&str, &str) = ("content-type", "application/merge-patch+json");
const APPLY: (&str, &str) = ("content-type", "application/apply-patch+yaml");
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const CARTS: &str = "/apis/shop.example/v1/namespaces/default/carts";

const CART_CRD: &str = r#"
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: carts.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {plural: carts, kind: Cart, shortNames: [ct], categories: [all]}
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
      scale: {specReplicasPath: .spec.wheels, statusReplicasPath: .status.wheels, labelSelectorPath: .status.selector}
    selectableFields: [{jsonPath: .spec.color}]
    additionalPrinterColumns:
    - {name: Color, type: string, jsonPath: .spec.color, description: Of the frame.}
    - {name: Wheels, type: integer, jsonPath: .spec.wheels}
    - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
    schema:
      openAPIV3Schema:
        type: object
        required: [spec]
        properties:
          spec:
            type: object
            description: What the cart shall be.
            required: [color]
            properties:
              color: {type: string, enum: [red, blue], description: The color of the frame.}
              wheels: {type: integer, minimum: 1, maximum: 8, default: 4}
              label: {type: string, pattern: '^[a-z]+$', maxLength: 5}
              port: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]}
              note: {type: string, nullable: true}
              extra: {type: object, x-kubernetes-preserve-unknown-fields: true}
              labels: {type: object, additionalProperties: {type: string}}
              items:
                type: array
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [name]
                items:
                  type: object
                  required: [name]
                  properties: {name: {type: string}, count: {type: integer, default: 1}}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
  - name: v1beta1
    served: true
    storage: false
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, x-kubernetes-preserve-unknown-fields: true}
"#;

async fn create_crd(app: &Router, definition: &str) -> (u16, Value) {
    call(app, "POST", CRDS, &[("content-type", "application/yaml")], definition.to_owned()).await
}

async fn fixture_with_carts() -> (Fixture, Router) {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let (code, definition) = create_crd(&app, CART_CRD).await;
    assert_eq!(code, 201, "{definition}");
    (fixture, app)
}

fn cart(name: &str, spec: &Value) -> String {
    json!({"apiVersion": "shop.example/v1", "kind": "Cart", "metadata": {"name": name}, "spec": spec}).to_string()
}

#[tokio::test]
async fn crd_is_established_and_appears_in_discovery() {
    let (_fixture, app) = fixture_with_carts().await;
    let (_, definition) = call(&app, "GET", &format!("{CRDS}/carts.shop.example"), &[], "").await;
    let is_true = |condition: &str| xebec_model::meta::conditions::is_true(&definition, condition);
    assert!(is_true("NamesAccepted") && is_true("Established"), "{definition}");
    assert_eq!(definition["status"]["storedVersions"], json!(["v1"]));
    assert_eq!(definition["status"]["acceptedNames"]["listKind"], "CartList");

    let (_, group) = call(&app, "GET", "/apis/shop.example", &[], "").await;
    assert_eq!(group["preferredVersion"]["version"], "v1");
    let (_, list) = call(&app, "GET", "/apis/shop.example/v1", &[], "").await;
    let names: Vec<&Value> = list["resources"].as_array().unwrap().iter().map(|kind| &kind["name"]).collect();
    assert_eq!(names, ["carts", "carts/status", "carts/scale"]);
    let aggregated = [("accept", "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList")];
    let (_, all) = call(&app, "GET", "/apis", &aggregated, "").await;
    assert!(all.to_string().contains("\"resource\":\"carts\""), "{all}");
    let (_, openapi) = call(&app, "GET", "/openapi/v3/apis/shop.example/v1", &[], "").await;
    let schema = &openapi["components"]["schemas"]["example.shop.v1.Cart"];
    assert_eq!(schema["properties"]["spec"]["properties"]["color"]["description"], "The color of the frame.");
    assert!(!openapi["paths"].to_string().contains("strategic"));
}

const GNOSTIC: (&str, &str) = ("accept", "application/com.github.proto-openapi.spec.v2.v1.0+protobuf");

/// Returns the ETag and the content of the OpenAPI v2 document.
async fn openapi_v2(app: &Router) -> (String, Value) {
    let (response, bytes) = raw(app, "GET", "/openapi/v2", &[("accept", "application/json")], "").await;
    let tag = response.headers()["etag"].to_str().unwrap().to_owned();
    (tag, serde_json::from_slice(&bytes).unwrap())
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

/// OpenAPI v2 cannot express nullable values, or unknown fields next to named ones.
#[tokio::test]
async fn custom_resources_are_published_in_openapi_v2() {
    let (_fixture, app) = fixture_with_carts().await;
    let (_, all) = openapi_v2(&app).await;
    let cart = &all["definitions"]["example.shop.v1.Cart"];
    let spec = &cart["properties"]["spec"]["properties"];
    assert_eq!(
        cart["x-kubernetes-group-version-kind"][0],
        json!({"group": "shop.example", "version": "v1", "kind": "Cart"})
    );
    assert_eq!(
        spec["color"],
        json!({"type": "string", "enum": ["red", "blue"], "description": "The color of the frame."})
    );
    assert_eq!(spec["note"], json!({}));
    assert_eq!(spec["port"], json!({"x-kubernetes-int-or-string": true}));
    assert_eq!(spec["items"]["x-kubernetes-list-map-keys"], json!(["name"]));
    let meta = "#/definitions/io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
    assert_eq!(cart["properties"]["metadata"]["$ref"], meta);
    assert!(cart["properties"]["kind"]["description"].is_string(), "{cart}");
    assert_eq!(
        all["definitions"]["example.shop.v1.CartList"]["properties"]["items"]["items"]["$ref"],
        "#/definitions/example.shop.v1.Cart"
    );
    let item_path = &all["paths"]["/apis/shop.example/v1/namespaces/{namespace}/carts/{name}"];
    assert_eq!(item_path["patch"]["consumes"], json!(["application/json-patch+json", "application/merge-patch+json"]));
    let text = all.to_string();
    for found in text.split("\"$ref\":\"#/definitions/").skip(1) {
        let name = found.split('"').next().unwrap();
        assert!(all["definitions"].get(name).is_some(), "{name} is not defined");
    }
}

#[tokio::test]
async fn openapi_v2_tracks_crd_changes() {
    let (_fixture, app) = fixture_with_carts().await;
    let (first, _) = openapi_v2(&app).await;
    let unchanged = [("accept", "application/json"), ("if-none-match", first.as_str())];
    assert_eq!(raw(&app, "GET", "/openapi/v2", &unchanged, "").await.0.status(), 304);
    let description_patch =
        json!([{"op": "add", "path": "/spec/versions/0/schema/openAPIV3Schema/description", "value": "On wheels."}]);
    let uri = format!("{CRDS}/carts.shop.example");
    let json_patch = [("content-type", "application/json-patch+json")];
    assert_eq!(call(&app, "PATCH", &uri, &json_patch, description_patch.to_string()).await.0, 200);
    let (second, changed) = openapi_v2(&app).await;
    assert_ne!(first, second);
    assert_eq!(changed["definitions"]["example.shop.v1.Cart"]["description"], "On wheels.");
    assert!(contains(&raw(&app, "GET", "/openapi/v2", &[GNOSTIC], "").await.1, "On wheels."));
    call(&app, "PATCH", &uri, &[MERGE], r#"{"metadata":{"finalizers":[]}}"#).await;
    assert_eq!(call(&app, "DELETE", &uri, &[], "").await.0, 200);
    call(&app, "PATCH", &uri, &[MERGE], r#"{"metadata":{"finalizers":[]}}"#).await;
    let (_, without) = openapi_v2(&app).await;
    assert_eq!(without["definitions"].get("example.shop.v1.Cart"), None);
    assert!(without["definitions"]["io.k8s.api.core.v1.Pod"].is_object());
    assert!(!contains(&raw(&app, "GET", "/openapi/v2", &[GNOSTIC], "").await.1, "example.shop.v1.Cart"));
}

/// A CRD with deprecated versions, whose objects may have arbitrary fields.
const NOTE_CRD: &str = r#"
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: notes.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {plural: notes, kind: Note}
  versions:
  - {name: v1, served: true, storage: true, schema: &any {openAPIV3Schema: {type: object, description: Any., x-kubernetes-preserve-unknown-fields: true}}}
  - {name: v1beta1, served: true, storage: false, deprecated: true, schema: *any}
  - {name: v1alpha1, served: true, storage: false, deprecated: true, deprecationWarning: Don't., schema: *any}
"#;

#[tokio::test]
async fn openapi_v2_omits_the_schema_when_unknown_fields_are_preserved() {
    let (_fixture, app) = fixture_with_carts().await;
    assert_eq!(create_crd(&app, NOTE_CRD).await.0, 201);
    let kinds = json!([{"group": "shop.example", "version": "v1", "kind": "Note"}]);
    let expected = json!({"type": "object", "x-kubernetes-group-version-kind": kinds});
    assert_eq!(openapi_v2(&app).await.1["definitions"]["example.shop.v1.Note"], expected);
}

/// Covers a condition with empty strings, as typed clients write it, and one with missing fields, as a patch may leave
/// it.
#[tokio::test]
async fn clients_can_add_conditions_to_the_crd_status() {
    let (_fixture, app) = fixture_with_carts().await;
    let uri = format!("{CRDS}/carts.shop.example/status");
    let (_, mut definition) = call(&app, "GET", &uri, &[], "").await;
    let extra_condition =
        json!({"type": "", "status": "", "reason": "", "message": "updated", "lastTransitionTime": null});
    definition["status"]["conditions"].as_array_mut().unwrap().push(extra_condition);
    let patch = json!([{"op": "add", "path": "/status/conditions", "value": [{"message": "patched"}]}]);
    let json_patch = ("content-type", "application/json-patch+json");
    for (method, format, body, message) in
        [("PUT", JSON, definition, "updated"), ("PATCH", json_patch, patch, "patched")]
    {
        let (code, after) = call(&app, method, &uri, &[format], body.to_string()).await;
        let conditions = after["status"]["conditions"].as_array();
        let found = conditions.into_iter().flatten().any(|condition| condition["message"] == message);
        assert!(
            code == 200 && found && xebec_model::meta::conditions::is_true(&after, "Established"),
            "{message}: {after}"
        );
    }
}

#[tokio::test]
async fn deprecated_version_returns_a_warning() {
    let (_fixture, app) = fixture_with_carts().await;
    assert_eq!(create_crd(&app, NOTE_CRD).await.0, 201);
    let cases = [
        ("v1", None),
        ("v1beta1", Some(r#"299 - "shop.example/v1beta1 Note is deprecated; use shop.example/v1 Note""#)),
        ("v1alpha1", Some(r#"299 - "Don't.""#)),
    ];
    for (version, expected) in cases {
        let uri = format!("/apis/shop.example/{version}/namespaces/default/notes");
        for (uri, code) in
            [(format!("{uri}?watch=true&timeoutSeconds=1"), 200), (uri.clone(), 200), (uri + "/none", 404)]
        {
            let (response, _) = raw(&app, "GET", &uri, &[], "").await;
            let warning = response.headers().get("warning").map(|value| value.to_str().unwrap());
            assert_eq!((response.status().as_u16(), warning), (code, expected), "{uri}");
        }
    }
}

#[tokio::test]
async fn objects_are_defaulted_pruned_and_validated_by_their_schema() {
    let (_fixture, app) = fixture_with_carts().await;
    let spec = json!({"color": "red", "note": null, "port": "http", "items": [{"name": "a"}], "extra": {"any": {"x": 1}}, "bad": 1});
    let (code, rejected) =
        call(&app, "POST", &format!("{CARTS}?fieldValidation=Strict"), &[JSON], cart("c", &spec)).await;
    assert_eq!((code, &rejected["message"]), (400, &json!("strict decoding error: unknown field \"spec.bad\"")));
    let duplicate_key =
        "\napiVersion: shop.example/v1\nkind: Cart\nmetadata: {name: c}\nspec:\n  color: red\n  color: blue\n";
    let strict_uri = format!("{CARTS}/c?fieldManager=e&fieldValidation=Strict");
    let (code, rejected) = call(&app, "PATCH", &strict_uri, &[APPLY], duplicate_key).await;
    let expected_message = "strict decoding error: line 7: key \"color\" already set in map";
    assert_eq!((code, &rejected["message"]), (400, &json!(expected_message)));
    let (code, created) = call(&app, "POST", CARTS, &[JSON], cart("c", &spec)).await;
    assert_eq!(code, 201, "{created}");
    let expected = json!({"color": "red", "note": null, "port": "http", "items": [{"name": "a", "count": 1}], "extra": {"any": {"x": 1}}, "wheels": 4});
    assert_eq!(created["spec"], expected);
    assert_eq!(created["metadata"]["generation"], 1);

    let wrong = json!({"color": "green", "wheels": 0, "label": "TOOLONG", "port": 1.5, "labels": {"a": 1}, "items": [{"name": "a"}, {"name": "a"}, {}]});
    let (code, rejected) = call(&app, "POST", CARTS, &[JSON], cart("d", &wrong)).await;
    assert_eq!((code, &rejected["reason"]), (422, &json!("Invalid")));
    let causes: Vec<String> = rejected["details"]["causes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|cause| format!("{}: {}", cause["field"].as_str().unwrap(), cause["message"].as_str().unwrap()))
        .collect();
    expect_test::expect![[r#"
        spec.color: Unsupported value: "green": supported values: "red", "blue"
        spec.items[2].name: Required value
        spec.items[1]: Duplicate value: {"name":"a"}
        spec.label: Too long: may not be more than 5 bytes
        spec.label: Invalid value: "TOOLONG": spec.label in body should match '^[a-z]+$'
        spec.labels.a: Invalid value: "integer": spec.labels.a in body must be of type string: "integer"
        spec.port: Invalid value: "number": spec.port in body must be of type integer or string: "number"
        spec.wheels: Invalid value: 0: spec.wheels in body should be greater than or equal to 1"#]]
    .assert_eq(&causes.join("\n"));
    let (code, _) = call(&app, "POST", CARTS, &[JSON], json!({"metadata": {"name": "e"}}).to_string()).await;
    assert_eq!(code, 422);
}

#[tokio::test]
async fn subresources_versions_field_selectors_and_tables_work() {
    let (_fixture, app) = fixture_with_carts().await;
    call(&app, "POST", CARTS, &[JSON], cart("r", &json!({"color": "red"}))).await;
    call(&app, "POST", CARTS, &[JSON], cart("b", &json!({"color": "blue"}))).await;

    let scale = format!("{CARTS}/r/scale");
    let (code, scaled) = call(&app, "PATCH", &scale, &[MERGE], r#"{"spec":{"replicas":6}}"#).await;
    assert_eq!((code, &scaled["spec"]["replicas"]), (200, &json!(6)), "{scaled}");
    let status = json!({"status": {"wheels": 6, "selector": "a=b", "conditions": [{"type": "Ready", "status": "True"}]}, "spec": {"color": "blue"}, "metadata": {"labels": {"a": "b"}}});
    let (_, after) = call(&app, "PATCH", &format!("{CARTS}/r/status"), &[MERGE], status.to_string()).await;
    assert_eq!((&after["spec"]["color"], &after["metadata"]["generation"]), (&json!("red"), &json!(2)), "{after}");
    assert_eq!(after["metadata"].get("labels"), None);
    let (_, scaled) = call(&app, "GET", &scale, &[], "").await;
    assert_eq!(scaled["status"], json!({"replicas": 6, "selector": "a=b"}));

    let (_, reds) = call(&app, "GET", &format!("{CARTS}?fieldSelector=spec.color%3Dred"), &[], "").await;
    assert_eq!((&reds["kind"], reds["items"].as_array().unwrap().len()), (&json!("CartList"), 1));
    let (code, _) = call(&app, "GET", &format!("{CARTS}?fieldSelector=spec.wheels%3D4"), &[], "").await;
    assert_eq!(code, 400);
    let (_, table) = call(&app, "GET", CARTS, &[("accept", "application/json;as=Table;v=v1;g=meta.k8s.io")], "").await;
    let cells: Vec<&Value> = table["rows"].as_array().unwrap().iter().map(|row| &row["cells"]).collect();
    assert_eq!(cells, [&json!(["b", "blue", 4, null]), &json!(["r", "red", 6, "True"])]);

    let (_, old) = call(&app, "GET", &CARTS.replace("/v1/", "/v1beta1/"), &[], "").await;
    assert_eq!(old["items"][0]["apiVersion"], "shop.example/v1beta1");
    let other = format!("{}/r", CARTS.replace("/v1/", "/v1beta1/"));
    let (code, patched) = call(&app, "PATCH", &other, &[MERGE], r#"{"spec":{"label":"new"}}"#).await;
    assert_eq!((code, &patched["apiVersion"]), (200, &json!("shop.example/v1beta1")), "{patched}");
    let (_, now) = call(&app, "GET", &format!("{CARTS}/r"), &[], "").await;
    assert_eq!((&now["spec"]["label"], &now["apiVersion"]), (&json!("new"), &json!("shop.example/v1")));
}

#[tokio::test]
async fn appliers_own_keyed_items_and_strategic_patches_are_rejected() {
    let (_fixture, app) = fixture_with_carts().await;
    let apply = |manager: &str, items: Value| {
        let body = cart("c", &json!({"color": "red", "items": items}));
        let (app, uri) = (app.clone(), format!("{CARTS}/c?fieldManager={manager}"));
        async move { call(&app, "PATCH", &uri, &[APPLY], body).await }
    };
    let (code, created) = apply("one", json!([{"name": "a", "count": 1}])).await;
    assert_eq!(code, 201, "{created}");
    let (_, both) = apply("two", json!([{"name": "b", "count": 2}])).await;
    assert_eq!(both["spec"]["items"], json!([{"name": "a", "count": 1}, {"name": "b", "count": 2}]));
    let (code, conflict) = apply("two", json!([{"name": "a", "count": 3}])).await;
    assert_eq!(code, 409, "{conflict}");
    let strategic = [("content-type", "application/strategic-merge-patch+json")];
    let (code, rejected) = call(&app, "PATCH", &format!("{CARTS}/c"), &strategic, "{}").await;
    assert_eq!((code, &rejected["reason"]), (415, &json!("UnsupportedMediaType")));
}

#[tokio::test]
async fn validation_rules_apply_as_soon_as_the_crd_is_written() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let rules = "x-kubernetes-validations: [{rule: 'self.color == oldSelf.color', message: a cart keeps its color}, {rule: '!has(self.label) || self.wheels > 2'}]";
    let (code, created) = create_crd(&app, &CART_CRD.replace("description: What the cart shall be.", rules)).await;
    assert_eq!(code, 201, "{created}");
    let (code, rejected) =
        call(&app, "POST", CARTS, &[JSON], cart("c", &json!({"color": "red", "label": "a", "wheels": 2}))).await;
    assert_eq!(code, 422, "{rejected}");
    let cause = &rejected["details"]["causes"][0];
    let expected = json!({"reason": "FieldValueInvalid", "field": "spec", "message": "Invalid value: \"object\": failed rule: !has(self.label) || self.wheels > 2"});
    assert_eq!(*cause, expected);
    let (code, created) = call(&app, "POST", CARTS, &[JSON], cart("c", &json!({"color": "red"}))).await;
    assert_eq!(code, 201, "{created}");
    let (code, rejected) = call(&app, "PATCH", &format!("{CARTS}/c"), &[MERGE], r#"{"spec": {"color": "blue"}}"#).await;
    assert_eq!(code, 422, "{rejected}");
    assert_eq!(
        rejected["message"],
        "Cart.shop.example \"c\" is invalid: spec: Invalid value: \"object\": a cart keeps its color"
    );
    let (code, changed) = call(&app, "PATCH", &format!("{CARTS}/c"), &[MERGE], r#"{"spec": {"wheels": 6}}"#).await;
    assert_eq!(code, 200, "{changed}");
}

#[tokio::test]
async fn invalid_crd_is_rejected_with_the_field_path() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let cases = [
        ("type: object\n        required: [spec]", "type: string", "spec.versions[0].schema.openAPIV3Schema.type"),
        (
            "color: {type: string,",
            "color: {",
            "spec.versions[0].schema.openAPIV3Schema.properties[spec].properties[color].type",
        ),
        (
            "default: 4",
            "default: 9",
            "spec.versions[0].schema.openAPIV3Schema.properties[spec].properties[wheels].default",
        ),
        ("'^[a-z]+$'", "'('", "spec.versions[0].schema.openAPIV3Schema.properties[spec].properties[label].pattern"),
        (
            "maxLength: 5",
            "x-kubernetes-validations: [{rule: 'self > 1'}]",
            "spec.versions[0].schema.openAPIV3Schema.properties[spec].properties[label].x-kubernetes-validations[0].rule",
        ),
        ("jsonPath: .spec.wheels", "jsonPath: spec", "spec.versions[0].additionalPrinterColumns[1].jsonPath"),
        (".spec.wheels, status", ".status.wheels, status", "spec.versions[0].subresources.scale.specReplicasPath"),
        (
            "  scope: Namespaced",
            "  scope: Namespaced\n  conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {url: 'http://a.b'}}}",
            "spec.conversion.webhook.clientConfig.url",
        ),
    ];
    for (from, to, field) in cases {
        assert!(CART_CRD.contains(from), "{from}");
        let (code, rejected) = create_crd(&app, &CART_CRD.replace(from, to)).await;
        assert_eq!(code, 422, "{to}: {rejected}");
        let causes = rejected["details"]["causes"].as_array().unwrap();
        assert!(causes.iter().any(|cause| cause["field"] == field), "{to}: {rejected}");
    }
}

#[tokio::test]
async fn crd_with_conflicting_names_is_not_served() {
    let (_fixture, app) = fixture_with_carts().await;
    let other = CART_CRD.replace("carts", "trolleys");
    let (code, created) = create_crd(&app, &other).await;
    assert_eq!(code, 201, "{created}");
    let accepted = xebec_model::meta::conditions::find(&created, "NamesAccepted").unwrap();
    assert_eq!((&accepted["status"], &accepted["reason"]), (&json!("False"), &json!("ListKindConflict")));
    assert_eq!(call(&app, "GET", &CARTS.replace("carts", "trolleys"), &[], "").await.0, 404);
}

/// Two masters both see the names as free, but only one CRD gets them.
#[tokio::test]
async fn concurrent_crds_cannot_both_get_a_name() {
    let cache = Cache::new(Limits::default());
    let lagging = LaggingCache::new(cache.clone());
    let fixture = Fixture::observed(cache, lagging.clone()).await;
    let app = app(&fixture, "jane");
    lagging.hold();
    let (code, first) = create_crd(&app, CART_CRD).await;
    assert_eq!(code, 201, "{first}");
    let trolley = CART_CRD.replace("carts", "trolleys").replace("kind: Cart,", "kind: Trolley,");
    let ((code, second), ()) = tokio::join!(create_crd(&app, &trolley), async { lagging.catch_up() });
    assert_eq!(code, 201, "{second}");
    let accepted = xebec_model::meta::conditions::find(&second, "NamesAccepted").unwrap();
    assert_eq!((&accepted["status"], &accepted["message"]), (&json!("False"), &json!("\"ct\" is already in use")));
    assert!(xebec_model::meta::conditions::is_true(&first, "Established"));
    assert!(!xebec_model::meta::conditions::is_true(&second, "Established"));
    assert_eq!(call(&app, "GET", CARTS, &[], "").await.0, 200);
    assert_eq!(call(&app, "GET", &CARTS.replace("carts", "trolleys"), &[], "").await.0, 404);
}

/// A conflicting short name is not served, even if the rest of the CRD is.
#[tokio::test]
async fn an_established_kind_is_served_by_the_names_that_were_accepted() {
    let (_fixture, app) = fixture_with_carts().await;
    let trolley = CART_CRD
        .replace("carts", "trolleys")
        .replace("kind: Cart, shortNames: [ct]", "kind: Trolley, shortNames: [tr]");
    assert_eq!(create_crd(&app, &trolley).await.0, 201);
    let uri = format!("{CRDS}/trolleys.shop.example");
    let (code, changed) = call(&app, "PATCH", &uri, &[MERGE], r#"{"spec":{"names":{"shortNames":["ct","tr"]}}}"#).await;
    assert_eq!(code, 200, "{changed}");
    assert_eq!(xebec_model::meta::conditions::find(&changed, "NamesAccepted").unwrap()["reason"], "ShortNamesConflict");
    let (_, list) = call(&app, "GET", "/apis/shop.example/v1", &[], "").await;
    let trolleys = list["resources"].as_array().unwrap().iter().find(|kind| kind["name"] == "trolleys").unwrap();
    assert_eq!(trolleys["shortNames"], json!(["tr"]));
}

#[tokio::test]
async fn crd_change_expires_watches_and_applies_to_existing_objects() {
    let (fixture, app) = fixture_with_carts().await;
    call(&app, "POST", CARTS, &[JSON], cart("c", &json!({"color": "red"}))).await;
    let kind = fixture.cache.catalogue().find("shop.example", "v1", "carts").unwrap();
    let mut events = fixture.cache.subscribe(kind, None, Some(fixture.cache.revision())).unwrap();
    let patch = json!([
        {"op": "add", "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/bell", "value": {"type": "boolean", "default": true}},
        {"op": "replace", "path": "/spec/versions/0/storage", "value": false},
        {"op": "replace", "path": "/spec/versions/1/storage", "value": true},
    ]);
    let (code, after) = call(
        &app,
        "PATCH",
        &format!("{CRDS}/carts.shop.example"),
        &[("content-type", "application/json-patch+json")],
        patch.to_string(),
    )
    .await;
    assert_eq!((code, &after["status"]["storedVersions"]), (200, &json!(["v1", "v1beta1"])), "{after}");
    assert!(events.next().await.is_err(), "watches on the old schema are expired");
    let (_, found) = call(&app, "GET", &format!("{CARTS}/c"), &[], "").await;
    assert_eq!((&found["apiVersion"], &found["spec"]["bell"]), (&json!("shop.example/v1"), &json!(true)));
    let (code, deleted) = call(&app, "DELETE", &format!("{CARTS}/c"), &[], "").await;
    assert_eq!(code, 200, "{deleted}");
}

#[tokio::test]
async fn update_may_keep_values_that_a_stricter_schema_rejects() {
    let (_fixture, app) = fixture_with_carts().await;
    call(&app, "POST", CARTS, &[JSON], cart("c", &json!({"color": "red", "wheels": 8}))).await;
    let stricter = json!([{"op": "replace", "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/wheels/maximum", "value": 6}]);
    let json_patch = [("content-type", "application/json-patch+json")];
    let (code, _) = call(&app, "PATCH", &format!("{CRDS}/carts.shop.example"), &json_patch, stricter.to_string()).await;
    assert_eq!(code, 200);
    let uri = format!("{CARTS}/c");
    assert_eq!(call(&app, "PATCH", &uri, &[MERGE], r#"{"spec":{"color":"blue"}}"#).await.0, 200);
    assert_eq!(call(&app, "PATCH", &uri, &[MERGE], r#"{"spec":{"wheels":7}}"#).await.0, 422);
}

#[tokio::test]
async fn create_is_rejected_while_the_crd_is_terminating() {
    let (_fixture, app) = fixture_with_carts().await;
    let uri = format!("{CRDS}/carts.shop.example");
    let (_, terminating) = call(&app, "DELETE", &uri, &[], "").await;
    assert_eq!(terminating["metadata"]["finalizers"], json!([xebec_model::kinds::CLEANUP_FINALIZER]), "{terminating}");
    let (code, rejected) = call(&app, "POST", CARTS, &[JSON], cart("c", &json!({"color": "red"}))).await;
    assert_eq!(code, 405, "{rejected}");
    let merge = [("content-type", "application/merge-patch+json")];
    call(&app, "PATCH", &uri, &merge, r#"{"metadata":{"finalizers":[]}}"#).await;
    assert_eq!(call(&app, "GET", CARTS, &[], "").await.0, 404);
    assert_eq!(call(&app, "GET", "/apis/shop.example", &[], "").await.0, 404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kubectl_works_with_a_custom_resource() {
    let Some(k) = Kubectl::start().await else { return };
    assert!(k.run("apply -f -", CART_CRD).await.contains("carts.shop.example created"));
    assert!(k.run("wait --for=condition=Established crd/carts.shop.example --timeout=5s", "").await.contains("met"));
    let red = cart("c", &json!({"color": "red"}));
    assert!(k.run("apply -f -", &red).await.contains("cart.shop.example/c created"));
    assert!(k.run("apply -f -", &red).await.contains("unchanged"));
    assert!(k.run("apply -f -", &red.replace("red", "blue")).await.contains("configured"));
    let table = k.run("get ct", "").await;
    assert!(table.contains("COLOR") && table.contains("blue"), "{table}");
    assert!(k.run("get all", "").await.contains("cart.shop.example/c"));
    assert!(k.run("explain cart.spec.color", "").await.contains("The color of the frame."));
    assert!(k.run("scale ct c --replicas=7", "").await.contains("scaled"));
    assert_eq!(k.run("get ct c -o jsonpath={.spec.wheels}", "").await, "7");
    assert!(k.run("patch ct c --type=merge -p {\"spec\":{\"color\":\"red\"}}", "").await.contains("patched"));
    assert!(k.run("label ct c a=b", "").await.contains("labeled"));
    assert!(k.run("apply --server-side --force-conflicts -f -", &red).await.contains("serverside-applied"));
    assert!(!k.try_run("apply -f -", &red.replace("color", "colour")).await.0);
    assert!(k.run("api-resources --api-group=shop.example", "").await.contains("ct"));
    assert!(k.run("delete ct c", "").await.contains("deleted"));
    assert!(k.run("delete crd carts.shop.example --wait=false", "").await.contains("deleted"));
}

/// The special handling of Namespaces applies only to the core group.
#[tokio::test]
async fn namespace_kind_of_another_group_gets_no_special_deletion() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let definition = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "namespaces.mesh.example"}, "spec": {"group": "mesh.example", "scope": "Cluster",
            "names": {"plural": "namespaces", "kind": "Namespace"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}]}});
    assert_eq!(create_crd(&app, &definition.to_string()).await.0, 201);
    let with_finalizer = json!({"apiVersion": "mesh.example/v1", "kind": "Namespace",
        "metadata": {"name": "a", "finalizers": ["mesh.example/hold"]}});
    let all = "/apis/mesh.example/v1/namespaces";
    assert_eq!(call(&app, "POST", all, &[JSON], with_finalizer.to_string()).await.0, 201);
    let (_, terminating) = call(&app, "DELETE", &format!("{all}/a"), &[], "").await;
    assert_eq!(
        (&terminating["metadata"]["deletionTimestamp"].is_string(), &terminating["status"]),
        (&true, &Value::Null),
        "{terminating}"
    );
}
