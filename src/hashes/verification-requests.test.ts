import { expect, test, vi } from "vitest";
import { EtcdError } from "../wire/errors.ts";
import { askIfVerified, isVerificationRequest, requestVerification } from "./verification-requests.ts";

test.each([
  { name: "askIfVerified", send: askIfVerified, revision: 2 ** 53 - 1, verifies: false },
  { name: "requestVerification", send: requestVerification, revision: 2 ** 53 - 2, verifies: true },
])("$name has the encoding of earlier releases", async ({ send, revision, verifies }) => {
  const hashKv = vi.fn<(revision: number) => Promise<never>>().mockRejectedValue(new EtcdError("futureRevision"));
  expect(await send(hashKv)).toBe(true);
  expect(hashKv).toHaveBeenCalledExactlyOnceWith(revision);
  expect(isVerificationRequest(revision)).toBe(verifies);
  expect(await send(() => Promise.reject(new Error("400: the database is an unverified copy")))).toBe(false);
  await expect(send(() => Promise.reject(new Error("connection refused")))).rejects.toThrow("connection refused");
});
