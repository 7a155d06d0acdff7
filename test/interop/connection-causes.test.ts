/** `quorate` names the cause of a connection error also with upstream etcd, which sends other TLS alerts. */
import { describe } from "vitest";
import { testMemberCauses } from "../connection/causes.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "connection errors"), () =>
  testMemberCauses(() => requireUpstreamEtcd("3.6").etcd),
);
