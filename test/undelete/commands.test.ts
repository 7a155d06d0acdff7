/** `quorate get`, `history` and `undelete` against a built member. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { program, root } from "../support/process.ts";
import { undeleteCases } from "../support/undelete-cases.ts";

undeleteCases(() => program("etcd"));

test("only the quorate program contains the Kubernetes schema", () => {
  const hasSchema = (name: string): boolean =>
    readFileSync(join(root, "dist", "tools", `${name}.cjs`), "utf8").includes("apps/v1.Deployment 1:");
  expect(["etcd", "etcdctl", "etcdutl", "quorate"].filter(hasSchema)).toEqual(["quorate"]);
});
