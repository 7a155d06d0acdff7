import { expect, test } from "vitest";
import type { Clock } from "../../platform/clock.ts";
import type { ObjectBody, ObjectStore } from "../store/object-store.ts";
import { EncryptionGuard } from "./encryption-guard.ts";
import type { Recipients } from "./recipients.ts";

test.each([
  { uploadMs: 100, isAlone: false, checks: 1 },
  { uploadMs: 4_000, isAlone: false, checks: 3 },
  { uploadMs: 4_000, isAlone: true, checks: 1 },
])(
  "three uploads of $uploadMs ms need $checks checks if isAlone is $isAlone",
  async ({ uploadMs, isAlone, checks }) => {
    let nowMs = 0;
    const listed: string[] = [];
    const store: Pick<ObjectStore, "put" | "children"> = {
      put: () => Promise.resolve(void (nowMs += uploadMs)),
      children: (folder) => Promise.resolve(listed.push(folder)).then(() => []),
    };
    const guard = new EncryptionGuard({
      store: store as ObjectStore,
      recipients: {} as Recipients,
      clock: { monotonic: () => nowMs } as Clock,
      signal: new AbortController().signal,
      allowsUnencrypted: false,
      takeoverMsMin: 3_000,
      isAlone: () => isAlone,
      onRefused: (error) => expect.fail(error.message),
    });
    for (const index of [1, 2, 3])
      await guard.store.put(`timelines/a/changes/${String(index).padStart(16, "0")}-x.gz`, {} as ObjectBody);
    expect(listed.filter((folder) => folder === "")).toHaveLength(checks);
  },
);
