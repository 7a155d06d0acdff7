/** Authentication by client certificate, on real processes. */
import { describe, expect, test } from "vitest";
import { certificatesMissing } from "../support/certificates.ts";
import { defaultTimeoutMs, program } from "../support/process.ts";
import {
  etcdctlAs,
  expectGatewayIgnoresCertificates,
  kubernetes,
  start,
  steps,
  useCertificates,
} from "./certificate-user-scenarios.ts";

const title = `certificates as users${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  useCertificates();

  test("the common name is the user, and a user name and password take precedence", async () => {
    const member = await start(program("etcd"));
    expect(steps(member, program("etcdctl"))).toEqual([
      "put /registry/a 1: 0 OK\n",
      "get /registry/a: 0 /registry/a\n1\n",
      "put /other 1: 1 Error: etcdserver: permission denied\n",
      "get  --prefix: 1 Error: etcdserver: permission denied\n",
      "user list: 1 Error: etcdserver: permission denied\n",
      "user get k8sclient: 0 User: k8sclient\nRoles: registry\n",
      "put /other 2: 0 OK\n",
      "user list: 0 k8sclient\nroot\n",
      "get /registry/a: 1 Error: etcdserver: permission denied\n",
      expect.stringContaining("get /registry/a: 1 Error: etcdserver: "),
      "--user=root:secret get /registry/a: 0 /registry/a\n1\n",
      "--user=root:secret get /other: 0 /other\n2\n",
      expect.stringContaining("Error: etcdserver: authentication failed, invalid user ID or password\n"),
    ]);
  });

  test("without --client-cert-auth a certificate is requested but does not identify a user", async () => {
    const member = await start(program("etcd"), []);
    expect(etcdctlAs(kubernetes, member, "put", "/registry/a", "1").stderr).toMatch(/etcdserver: user name is empty/);
    expect(etcdctlAs(kubernetes, member, "--user=root:secret", "put", "/registry/a", "1").code).toBe(0);
  });

  test("the JSON gateway authenticates neither by the client's certificate nor by its own", () =>
    expectGatewayIgnoresCertificates(program("etcd")));
});
