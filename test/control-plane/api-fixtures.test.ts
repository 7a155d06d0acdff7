/** The decoder against the round-trip fixtures of the Go module k8s.io/api, which set every field of every kind. Needs Go. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { viewValue } from "../../src/tools/kubernetes/view.ts";
import { downloadGoModule } from "../support/go-module.ts";

function fixtures(version: string): { name: string; json: object; yaml: string; view: ReturnType<typeof viewValue> }[] {
  const folder = join(downloadGoModule("k8s.io/api", version).directory, "testdata", "HEAD");
  const names = readdirSync(folder).flatMap((file) => /^(.*)\.pb$/.exec(file)?.[1] ?? []);
  return names.flatMap((name) => {
    const read = (extension: string): Buffer => readFileSync(join(folder, `${name}.${extension}`));
    const json = JSON.parse(read("json").toString()) as { metadata?: { name?: string } };
    // Options, Status and WatchEvent have no name and are never stored.
    if (json.metadata?.name === undefined) return [];
    const stored = { key: Buffer.from(name), value: read("pb"), modRevision: 0n };
    const view = viewValue(stored, { revealSecrets: true, showManagedFields: true });
    return { name, json, yaml: read("yaml").toString(), view };
  });
}

test.each(["v0.38.0", "v0.37.4", "v0.34.13"])(
  "every stored kind of %s decodes to its JSON and YAML fixture",
  (version) => {
    const all = fixtures(version);
    expect(all.length).toBeGreaterThan(150);
    for (const { name, json, yaml, view } of all) {
      expect.soft(view.object, name).toEqual(json);
      expect.soft(view.text, name).toBe(yaml);
    }
  },
);
