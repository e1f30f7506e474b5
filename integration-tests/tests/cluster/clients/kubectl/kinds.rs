//! The `kubectl create` subcommands, `kubectl describe`, and custom resources.

use anyhow::Result;

use super::KubectlFixture;

pub(super) fn run(fixture: &KubectlFixture) -> Result<()> {
    create_subcommands(fixture)?;
    describe(fixture)?;
    custom_resources(fixture)
}

fn create_subcommands(fixture: &KubectlFixture) -> Result<()> {
    let name = |kind: &str| format!("{kind} {}-{kind}", fixture.caller.name);
    fixture.expect_outputs(&[
        ("create configmap c --from-literal=a=b", "configmap/c created"),
        ("create secret generic s --from-literal=a=b", "secret/s created"),
        ("create serviceaccount sa", "serviceaccount/sa created"),
        ("create service clusterip front --tcp=80:8080", "service/front created"),
        ("create service nodeport np --tcp=80", "service/np created"),
        ("create service externalname away --external-name=shop.example", "service/away created"),
        ("create service loadbalancer lb --tcp=80", "service/lb created"),
        (
            "create secret docker-registry pull --docker-server=r.example --docker-username=u --docker-password=p",
            "secret/pull created",
        ),
        ("create role r --verb=get --resource=pods", "r created"),
        ("create rolebinding rb --role=r --serviceaccount=default:sa", "rb created"),
        ("create job j --image=localhost/busybox:1 -- true", "job.batch/j created"),
        ("create cronjob cj --image=localhost/busybox:1 --schedule=@daily", "cronjob.batch/cj created"),
        ("create job from-cron --from=cronjob/cj", "job.batch/from-cron created"),
        ("create ingress i --rule=shop.example/*=front:80", "i created"),
        ("create quota q --hard=services=9", "resourcequota/q created"),
        ("create pdb p --selector=app=absent --min-available=1", "p created"),
        ("create deployment dry --image=x --dry-run=server -o yaml", "name: dry"),
        ("set selector service np app=other", "selector updated"),
        ("set subject rolebinding rb --user=jane", "subjects updated"),
    ])?;
    for (resource, flags) in [
        (name("clusterrole"), "--verb=get,list --resource=nodes"),
        (name("clusterrolebinding"), "--clusterrole=view --user=x"),
        (name("priorityclass"), "--value=1000"),
        (name("namespace"), ""),
    ] {
        fixture.expect_output(format!("create {resource} {flags}").trim(), "created")?;
        fixture.expect_output(&format!("delete {resource}"), "deleted")?;
    }
    fixture.expect_exact_output("get secret s -o jsonpath={.data.a}", "Yg==")?;
    fixture.expect_exact_output("get svc front -o jsonpath={.spec.ports[0].targetPort}", "8080")
}

fn describe(fixture: &KubectlFixture) -> Result<()> {
    for (resource, expected) in [
        ("job j", "Parallelism:"),
        ("cronjob cj", "Concurrency Policy:"),
        ("ingress i", "shop.example"),
        ("quota q", "Used  Hard"),
        ("pdb p", "Min available:"),
        ("service front", "Endpoints:"),
        ("serviceaccount sa", "Image pull secrets:"),
        ("role r", "pods"),
        ("secret s", "Opaque"),
    ] {
        fixture.expect_output(&format!("describe {resource}"), expected)?;
    }
    Ok(())
}

/// Each kubectl release gets its own API group, so that it does not see another's discovery cache.
fn custom_resources(fixture: &KubectlFixture) -> Result<()> {
    let group = format!("{}.example.com", fixture.caller.name);
    let definition = CRD.replace("GROUP", &group);
    fixture.expect_output_with_stdin(&definition, "apply -f -", "created")?;
    let name = format!("crd/boats.{group}");
    fixture.expect_output(&format!("wait --for=condition=Established {name} --timeout=30s"), "condition met")?;
    let boat = format!("apiVersion: {group}/v1\nkind: Boat\nmetadata: {{name: till}}\nspec: {{masts: 3}}\n");
    fixture.expect_output_with_stdin(&boat, "apply -f -", "boat")?;
    fixture.expect_error_with_stdin(&boat.replace("masts: 3", "masts: 30"), "apply -f -", "spec.masts")?;
    fixture.expect_outputs(&[
        ("get boats", "MASTS"),
        ("explain boats.spec --api-version=GROUP/v1".replace("GROUP", &group).as_str(), "how many masts it has"),
        ("describe boat till", "Masts:"),
        (r#"patch boat till --type=merge -p {"spec":{"masts":2}}"#, "patched"),
        (r#"patch boat till --subresource=status --type=merge -p {"status":{"afloat":true}}"#, "patched"),
        ("scale boat till --replicas=1", "scaled"),
        ("get boat till -o jsonpath={.spec.masts}{.status.afloat}", "1true"),
        ("delete boats --all", "deleted"),
    ])?;
    fixture.expect_output(&format!("delete {name}"), "deleted").map(drop)
}

const CRD: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: boats.GROUP}
spec:
  group: GROUP
  scope: Namespaced
  names: {plural: boats, singular: boat, kind: Boat, listKind: BoatList}
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns: [{name: Masts, type: integer, jsonPath: .spec.masts}]
    subresources: {status: {}, scale: {specReplicasPath: .spec.masts, statusReplicasPath: .status.masts}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec: {type: object, properties: {masts: {type: integer, maximum: 7, description: how many masts it has}}}
          status: {type: object, properties: {afloat: {type: boolean}, masts: {type: integer}}}
";
