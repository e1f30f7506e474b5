import { expect } from "@playwright/test";
import { card, test, xebec } from "../support";

const OBJECTS = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: cargo, annotations: {xebec.dev/backup-schedule: "@daily"}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: loader}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{name: data, persistentVolumeClaim: {claimName: cargo}}]
  containers:
  - name: loader
    image: localhost/busybox:1
    command: [sh, -c, "dd if=/dev/urandom of=/data/file bs=1M count=2; sleep 3600"]
    volumeMounts: [{name: data, mountPath: /data}]
`;

test.afterAll(() => xebec("delete namespace hold"));

test("a failed backup is a problem on Home, and its claim shows the usage", async ({ page, signIn }) => {
  xebec("create namespace hold");
  xebec("create -n hold -f -", OBJECTS);
  await signIn("--namespace=hold");
  await expect(card(page, "Problems")).toContainText("there is no place for backups", { timeout: 60_000 });
  await card(page, "Problems").getByRole("link", { name: "PersistentVolumeClaim cargo" }).click();
  await expect(card(page, "Volume")).toContainText("25%");
  await expect(card(page, "Volume")).toContainText("Last backup: none");
});
