//! Sends invalid requests over REST and gRPC. Each must return a Status with the right code, reason and field, and
//! store nothing.

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::rest::{self, Credentials, RestClient};

/// An invalid REST request and the expected error.
struct Case {
    description: &'static str,
    path: &'static str,
    body: &'static str,
    code: u16,
    reason: &'static str,
    /// A substring of the error message: the field path, if there is one.
    expected: &'static str,
}

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";

const CASES: [Case; 5] = [
    Case {
        description: "an unknown kind",
        path: "/api/v1/namespaces/default/gadgets",
        body: "{}",
        code: 404,
        reason: "NotFound",
        expected: "",
    },
    Case {
        description: "malformed YAML",
        path: CONFIG_MAPS,
        body: "kind: [",
        code: 400,
        reason: "BadRequest",
        expected: "",
    },
    Case {
        description: "a missing field",
        path: DEPLOYMENTS,
        body: "{apiVersion: apps/v1, kind: Deployment, metadata: {name: bad}, spec: {replicas: 1}}",
        code: 422,
        reason: "Invalid",
        expected: "spec.selector",
    },
    Case {
        description: "a name that is not a DNS name",
        path: CONFIG_MAPS,
        body: "{apiVersion: v1, kind: ConfigMap, metadata: {name: Not_A_Name}}",
        code: 422,
        reason: "Invalid",
        expected: "metadata.name",
    },
    Case {
        description: "a kind that does not match the path",
        path: CONFIG_MAPS,
        body: "{apiVersion: v1, kind: Secret, metadata: {name: bad}}",
        code: 400,
        reason: "BadRequest",
        expected: "",
    },
];

/// Invalid manifests for `xebec create -f -`, which uses gRPC, with the expected substrings of the error.
const MANIFESTS: [(&str, &[&str]); 6] = [
    ("apiVersion: v1\nkind: Gadget\nmetadata: {name: bad}\n", &["doesn't have a resource type", "Gadget"]),
    ("kind: [\n", &["standard input"]),
    (
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: bad}\nspec: {replicas: 1}\n",
        &["Invalid", "spec.selector"],
    ),
    ("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: Not_A_Name}\n", &["Invalid", "metadata.name"]),
    ("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: bad}\ndtaa: {}\n", &["dtaa"]),
    ("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: bad, namespace: shop}\n", &["\"shop\"", "\"default\""]),
];

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let before = names(&client)?;
    let rest = RestClient::new(cluster.masters[1].api_address(), &rest::identity(client.kubeconfig())?)?;
    CASES.iter().try_for_each(|case| check_rest(&rest, case).with_context(|| format!("REST: {}", case.description)))?;
    MANIFESTS.iter().try_for_each(|(manifest, expected)| check_grpc(&client, manifest, expected))?;
    ensure!(names(&client)? == before, "an invalid object was stored");
    check_valid_objects_proceed(&client)?;
    check_conflict(&client, &rest)?;
    check_anonymous(cluster, &client)
}

fn names(client: &Client) -> Result<String> {
    client.run(&["get", "configmaps,secrets,deployments", "-n", "default", "-o", "name"])
}

fn check_rest(rest: &RestClient, case: &Case) -> Result<()> {
    let reply = rest.send("POST", case.path, "application/yaml", case.body)?;
    ensure!(reply.code == case.code, "got code {}, expected {}: {}", reply.code, case.code, reply.body);
    ensure!(
        reply.body["kind"] == "Status" && reply.body["status"] == "Failure",
        "the response is not a failure Status: {}",
        reply.body
    );
    ensure!(
        reply.body["code"] == case.code && reply.body["reason"] == case.reason,
        "expected reason {}: {}",
        case.reason,
        reply.body
    );
    let message = reply.body["message"].as_str().unwrap_or_default();
    ensure!(message.contains(case.expected), "the message does not contain {}: {message}", case.expected);
    Ok(())
}

fn check_grpc(client: &Client, manifest: &str, expected: &[&str]) -> Result<()> {
    let output = client.try_run_with_input(&["create", "-n", "default", "-f", "-"], manifest)?;
    ensure!(output.code == 1, "{manifest:?} exited with code {}: {}", output.code, output.errors);
    let missing: Vec<_> = expected.iter().filter(|word| !output.errors.contains(*word)).collect();
    ensure!(missing.is_empty(), "{manifest:?}: the error does not contain {missing:?}: {}", output.errors);
    Ok(())
}

/// Checks that an invalid object does not block the valid ones after it, and that its error is still reported.
fn check_valid_objects_proceed(client: &Client) -> Result<()> {
    let manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: Not_A_Name}\n---\n\
                    apiVersion: v1\nkind: ConfigMap\nmetadata: {name: honest}\n";
    for verb in ["apply", "delete"] {
        let output = client.try_run_with_input(&[verb, "-n", "default", "-f", "-"], manifest)?;
        ensure!(output.code == 1 && output.errors.contains("1 failed"), "{verb}: {}{}", output.output, output.errors);
        ensure!(output.output.contains("configmap/honest"), "{verb} stopped early: {}", output.errors);
    }
    Ok(())
}

/// Checks that an update with a stale `resourceVersion` is rejected.
fn check_conflict(client: &Client, rest: &RestClient) -> Result<()> {
    let manifest = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: contested}\ndata: {a: b}\n";
    client.run_with_input(&["create", "-n", "default", "-f", "-"], manifest)?;
    let stale = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: contested, resourceVersion: '1'}\ndata: {a: c}\n";
    let reply = rest.send("PUT", &format!("{CONFIG_MAPS}/contested"), "application/yaml", stale)?;
    ensure!(reply.code == 409 && reply.body["reason"] == "Conflict", "REST: {}", reply.body);
    let output = client.try_run_with_input(&["apply", "-n", "default", "-f", "-"], stale)?;
    ensure!(output.code == 1 && output.errors.contains("(Conflict)"), "gRPC: {}{}", output.output, output.errors);
    let stored = client.get(&["configmap", "contested", "-n", "default"])?;
    ensure!(stored["data"]["a"] == "b", "a rejected update was stored: {stored}");
    client.run(&["delete", "configmap", "contested", "-n", "default"]).map(drop)
}

/// Checks that an anonymous client cannot list namespaces.
fn check_anonymous(cluster: &Cluster, client: &Client) -> Result<()> {
    let mut identity = rest::identity(client.kubeconfig())?;
    identity.own = Credentials::Nothing;
    let rest = RestClient::new(cluster.masters[0].api_address(), &identity)?;
    let reply = rest.send("GET", "/api/v1/namespaces", "application/json", "")?;
    ensure!([401, 403].contains(&reply.code), "an anonymous caller got {}: {}", reply.code, reply.body);
    Ok(())
}
