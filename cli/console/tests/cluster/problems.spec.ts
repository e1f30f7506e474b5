import { expect } from "@playwright/test";
import { card, xebec } from "../support";
import { test } from "./harbour";

test.afterAll(() => xebec("delete --ignore-not-found namespace/dock"));

test("Home shows a pod between its crashes, and nothing that is idle or superseded", async ({ page, signIn }) => {
  await signIn("--namespace=dock");
  const problems = card(page, "Problems");
  await expect(problems).toContainText("This namespace does not exist");
  xebec("apply -f tests/cluster/problems.yaml");
  expect(xebec("why -n dock service/parked")).toContain("has no pods: deployment/parked is scaled to 0");
  // Admission rejects the pods of this second backend.
  const labels = { app: "parked", track: "next" };
  const pod = { priorityClassName: "absent", containers: [{ name: "app", image: "localhost/busybox:1" }] };
  const spec = { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } };
  xebec(
    "create -n dock -f -",
    JSON.stringify({ apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "next" }, spec }),
  );
  expect(xebec("why -n dock service/parked")).toContain("no running pod matches");
  xebec("delete -n dock deployment/next");

  xebec("create -n dock job first --from=cronjob/report");
  await expect(problems).toContainText("Job first has failed");

  const status = { lastSuccessfulTime: new Date(Date.now() + 1000).toISOString() };
  xebec(`patch -n dock cronjob/report --subresource=status -p ${JSON.stringify({ status })}`);
  await page.reload();
  await expect(problems).toContainText("No problems found");

  xebec("scale -n dock deployment/parked --replicas=1");
  await expect(problems).toContainText(/Pod parked-\S+ runs, after 2 restarts: container app exited with code 4/);
});

test("Home shows a workload's pods to a user who may read only pods", async ({ page, signIn }) => {
  xebec("create -n harbour role pods --verb=get,list,watch --resource=pods");
  xebec("create -n harbour rolebinding pods --role=pods --user=paul");
  await signIn("--as=paul", "--namespace=harbour");
  await expect(card(page, "Problems")).toContainText("Pod payments-");
});
