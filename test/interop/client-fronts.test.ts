/** The scenarios of `quorate/client` through both gRPC proxies and a TCP load balancer. */
import { describe } from "vitest";
import { grpcProxy, tcpBalancer } from "../client/fronts.ts";
import { describeScenarios } from "../client/scenarios.ts";
import { externalProgram, program } from "../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const haproxy = externalProgram("haproxy");
const quorate = (): { etcd: string; etcdctl: string } => ({ etcd: program("etcd"), etcdctl: program("etcdctl") });

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "through upstream's gRPC proxy"), () => {
  describeScenarios(
    quorate,
    grpcProxy(() => requireUpstreamEtcd("3.7").etcd),
  );
});

describe("through quorate's gRPC proxy", () => {
  describeScenarios(
    quorate,
    grpcProxy(() => program("etcd")),
  );
});

describe.skipIf(haproxy === undefined)("through HAProxy", () => {
  describeScenarios(
    quorate,
    tcpBalancer(() => haproxy ?? ""),
  );
});
