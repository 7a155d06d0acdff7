/** Object names and selectors: compared with the released chart, and as a dependency. Needs no API server. */
import { copyFileSync, cpSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import type { KubeObject } from "../kubernetes/api-client.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { chart, ofKind, template } from "./helm.ts";
import { chartReleases, parentChart, releasedChart } from "./other-charts.ts";

const home = temporaryFolder();
afterAll(() => removeFolder(home));

const releases = chartReleases.map(({ version, commit }) => [version, releasedChart(home, commit)]);
const values = {
  image: "x",
  tls: { mode: "certManager", certManager: { issuerRef: { name: "ca" } } },
  monitoring: { podMonitor: true, rules: true },
  backup: { url: "s3://backups/db", endpoint: "https://s3.example.com", region: "north", credentialsSecret: "s3" },
  restore: { enabled: true, identitySecret: "age" },
};
const valuesFlag = `--set-json=${JSON.stringify(values)}`;

/** The parts whose change would replace an object, be rejected, or restart a pod. */
function stableParts(objects: readonly KubeObject[]): object[] {
  return objects.map(({ apiVersion, kind, metadata: { name }, spec, data }) => ({
    kind,
    name,
    data,
    spec: apiVersion === "monitoring.coreos.com/v1" ? spec?.["selector"] : spec,
  }));
}

/** The only change since these releases. The changelog lists it as breaking. */
function withHashCheck(objects: readonly KubeObject[]): KubeObject[] {
  const text = JSON.stringify(objects).replace('"--quorate-repair",', '$&"--feature-gates=CompactHashCheck=true",');
  return JSON.parse(text) as KubeObject[];
}

test.each(releases)("renders the objects of %s, also with --reuse-values", async (_, released) => {
  const reusing = join(home, "reusing");
  cpSync(chart, reusing, { recursive: true });
  copyFileSync(join(released, "values.yaml"), join(reusing, "values.yaml"));
  const expected = stableParts(withHashCheck(await template(home, ["db", released, valuesFlag])));
  for (const path of [chart, reusing])
    expect(stableParts(await template(home, ["db", path, valuesFlag]))).toEqual(expected);
});

test.each(releases)("renders the objects of %s as an aliased dependency", async (_, released) => {
  const render = (child: string) => template(home, ["shop", parentChart(home, child, { store: values })]);
  const objects = await render(chart);
  expect(ofKind(objects, "StatefulSet")).toMatchObject([{ metadata: { name: "shop" } }]);
  expect(stableParts(objects)).toEqual(stableParts(withHashCheck(await render(released))));
});

test("fullnameOverride replaces the release name everywhere", async () => {
  const overridden = await template(home, ["my.shop", chart, valuesFlag, "--set=fullnameOverride=db"]);
  expect(overridden).toEqual(await template(home, ["db", chart, valuesFlag]));
});

test("a parent's conditions select among several aliases", async () => {
  const parent = parentChart(home, chart, {
    mainStore: { ...values, enabled: true, fullnameOverride: "main" },
    events: { ...values, fullnameOverride: "events" },
    unused: { enabled: false },
  });
  const names = async (...flags: string[]) =>
    new Set(
      ofKind(await template(home, ["shop", parent, ...flags]), "StatefulSet").map(({ metadata }) => metadata.name),
    );
  expect(await names()).toEqual(new Set(["main", "events"]));
  expect(await names("--set=global.storage=false")).toEqual(new Set(["main"]));
});

test("enabled=false renders nothing without a condition too", async () => {
  expect(await template(home, ["db", chart, "--set=enabled=false"])).toEqual([]);
  expect(await template(home, ["db", chart, valuesFlag, "--set=enabled=false"])).toEqual([]);
});
