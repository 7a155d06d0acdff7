/** `etcd gateway` and `etcd grpc-proxy`: upstream's messages, and upstream's etcdctl and member on either side of the proxy. */
import { describe, expect, test } from "vitest";
import { describeProxyScenarios, useMember } from "../process/grpc-proxy-scenarios.ts";
import { gatewayErrors, gatewayHelpLines, grpcProxyErrors, withoutLog } from "../process/proxy-command-lines.ts";
import { program, runSync } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const upstream = upstreamEtcd("3.6");

describe.skipIf(upstream === undefined)(titleFor("3.6", "the command lines of the proxies"), () => {
  test.each([
    ...new Set(gatewayErrors.map(([args]) => `gateway start ${args.join(" ")}`)),
    ...gatewayHelpLines,
    ...grpcProxyErrors.map(([line]) => `grpc-proxy start ${line}`),
  ])("etcd %s prints the same and exits with the same status", (line) => {
    const [actual, expected] = [program("etcd"), requireUpstreamEtcd("3.6").etcd].map((etcd) => {
      const finished = runSync(etcd, line.split(" "));
      return { ...finished, stderr: withoutLog(finished.stderr) };
    });
    expect(actual).toEqual(expected);
  });
});

describe.skipIf(upstream === undefined)(titleFor("3.6", "the gRPC proxy"), () => {
  useMember();
  describeProxyScenarios(upstream?.etcd ?? "", upstream?.etcdctl ?? "");
});
