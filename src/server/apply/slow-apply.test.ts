import { expect, test } from "vitest";
import { decodeEntryRequest } from "./entry-request.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { EtcdError } from "../../wire/errors.ts";
import { LeaseGrantRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { encodeRaftRequest, type RequestKind } from "../../wire/hot/raft-request.ts";
import { putRequest } from "../../../test/support/member.ts";
import type { ApplyResult } from "../contract/apply-result.ts";
import { warnOfFailedApply, warnOfSlowApply } from "./slow-apply.ts";

function warning(kind: RequestKind, request: Uint8Array, result: ApplyResult | undefined, error?: EtcdError) {
  const lines: Record<string, unknown>[] = [];
  const log = createStderrLogger("warn", (line) => void lines.push(JSON.parse(line) as Record<string, unknown>));
  const data = encodeRaftRequest(kind, request, { id: 5n, username: "root", authRevision: 7n });
  warnOfSlowApply(log, { tookMs: 123.5, expectedMs: 100, request: decodeEntryRequest(data), result, error });
  expect(lines).toHaveLength(1);
  return lines[0];
}

test("the warning for a slow put has its key, value size and response size", () => {
  const result: ApplyResult = { kind: "put", revision: 300, response: { prevKv: undefined } };
  expect(warning("put", putRequest("key", "secret"), result)).toMatchObject({
    level: "warn",
    msg: "apply request took too long",
    took: "123.5ms",
    "expected-duration": "100ms",
    prefix: "",
    request: 'header:<ID:5 username:"root" auth_revision:7 > put:<key:"key" value_size:6 >',
    response: "size:5",
  });
});

test("the warning for a slow request that failed includes the error", () => {
  const request = LeaseGrantRequest.encode({ ID: 255n, TTL: 60n }).finish();
  expect(warning("leaseGrant", request, undefined, new EtcdError("leaseExists"))).toMatchObject({
    request: 'header:<ID:5 username:"root" auth_revision:7 > lease_grant:<ttl:60-second id:00000000000000ff>',
    response: "",
    error: "etcdserver: lease already exists",
  });
});

test("a failed request is logged with a separate warning", () => {
  const lines: string[] = [];
  const log = createStderrLogger("warn", (line) => void lines.push(line));
  const data = encodeRaftRequest("put", putRequest("key", "secret"), { id: 5n, username: "", authRevision: 0n });
  warnOfFailedApply(log, {
    tookMs: 0.5,
    request: decodeEntryRequest(data),
    result: undefined,
    error: new EtcdError("permissionDenied"),
  });
  expect(JSON.parse(lines[0])).toMatchObject({
    msg: "failed to apply request",
    took: "500\u00b5s",
    request: 'header:<ID:5 > put:<key:"key" value_size:6 >',
    error: "etcdserver: permission denied",
  });
});
