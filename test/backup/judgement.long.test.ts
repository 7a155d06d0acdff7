/** No command calls a backup good, or restores it, against the evidence. `QUORATE_SEED` draws other histories. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { HarmedHistory, historiesOf, type HistoryOptions } from "./harmed-history.ts";
import { Scenario } from "./scenario.ts";

let scenario: Scenario;
beforeEach(async () => void (scenario = await Scenario.create()));
afterEach(async () => {
  vi.restoreAllMocks();
  await scenario.close();
});

test.each(historiesOf(Number(process.env["QUORATE_SEED"] ?? 1)))("%o", (options) =>
  new HarmedHistory(scenario, options).run(),
);

const mutations: Record<string, { readonly lost: RegExp } & Omit<HistoryOptions, "seed">> = {
  "a base's difference is not noted": {
    lost: /mismatch.*\.note$/,
    isContinuous: true,
    isEncrypted: true,
    fault: "corrupt value",
  },
  "bases have no row checks": {
    lost: /^timelines.*\.rows$/,
    isContinuous: true,
    isEncrypted: true,
    fault: "corrupt value",
  },
  "snapshots have no row checks": { lost: /\.rows$/, isContinuous: false, isEncrypted: false, fault: "corrupt value" },
  "bases have no records": { lost: /\.age\.json$/, isContinuous: true, isEncrypted: true, fault: "corrupt new value" },
};

test.each(Object.entries(mutations))("the checks fail if %s", async (_, { lost, ...options }) => {
  // oxlint-disable-next-line typescript/unbound-method -- It is called with its receiver below.
  const { put } = DirectoryStore.prototype;
  vi.spyOn(DirectoryStore.prototype, "put").mockImplementation(function (this: DirectoryStore, key, ...rest) {
    return lost.test(key) ? Promise.resolve() : put.call(this, key, ...rest);
  });
  await expect(new HarmedHistory(scenario, { ...options, seed: 1 }).run()).rejects.toMatchObject({
    name: "AssertionError",
  });
});
