/** The scenarios of `test/tls` with upstream's etcdctl and member. */
import { describe, expect, test } from "vitest";
import { certificatesMissing } from "../support/certificates.ts";
import { program } from "../support/process.ts";
import { expectGatewayIgnoresCertificates, start, steps, useCertificates } from "../tls/certificate-user-scenarios.ts";
import { describeGuideCommands, useSecuredMember } from "../tls/kubernetes-guide-scenarios.ts";
import { upstreamEtcd, type Release, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const cannotRun = (release: Release): boolean =>
  certificatesMissing !== undefined || upstreamEtcd(release) === undefined;

describe.skipIf(cannotRun("3.6"))(titleFor("3.6", "certificates as users"), () => {
  useCertificates();

  test("quorate and upstream etcd produce the same output with either etcdctl", async () => {
    const { etcd, etcdctl } = requireUpstreamEtcd("3.6");
    const [quorate, upstream] = [await start(program("etcd")), await start(etcd)];
    for (const tool of [etcdctl, program("etcdctl")]) expect(steps(quorate, tool)).toEqual(steps(upstream, tool));
  });

  test("the JSON gateway ignores certificates", () =>
    expectGatewayIgnoresCertificates(requireUpstreamEtcd("3.6").etcd));
});

for (const release of ["3.5", "3.6"] as const) {
  describe.skipIf(cannotRun(release))(titleFor(release, "etcdctl in the Kubernetes guide"), () => {
    useSecuredMember();
    describeGuideCommands(upstreamEtcd(release)?.etcdctl ?? "");
  });
}
