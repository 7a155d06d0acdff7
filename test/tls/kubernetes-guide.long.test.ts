/** "Securing etcd clusters" of the Kubernetes operation guide, with the files and flags that it names: which clients are accepted. */
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { certificatesMissing } from "../support/certificates.ts";
import { defaultTimeoutMs, program } from "../support/process.ts";
import { httpsRequest } from "../support/tls-member.ts";
import { authority, describeGuideCommands, folder, member, useSecuredMember } from "./kubernetes-guide-scenarios.ts";

const title = `the guide's set-up${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  useSecuredMember();
  describeGuideCommands(program("etcdctl"));

  test("the server log reports each rejected client and the reason", async () => {
    for (const reason of [
      "tls: client didn't provide a certificate",
      "tls: failed to verify certificate: x509: certificate signed by unknown authority",
      "tls: failed to verify certificate: x509: certificate has expired or is not yet valid",
      "tls: first record does not look like a TLS handshake",
      " revoked",
    ]) {
      expect(await member.waitForLine(reason), reason).toBe(true);
    }
  });

  test("the HTTP endpoints require a certificate too", async () => {
    const pair = { cert: join(folder, "k8sclient.cert"), key: join(folder, "k8sclient.key") };
    const request = { port: member.port, path: "/health", authority };
    expect((await httpsRequest({ ...request, pair })).text).toContain('"health":"true"');
    await expect(httpsRequest(request)).rejects.toThrow();
    await expect(httpsRequest({ ...request, port: member.peerPort, path: "/version" })).rejects.toThrow();
    expect((await httpsRequest({ ...request, port: member.peerPort, path: "/version", pair })).status).toBe(200);
  });
});
