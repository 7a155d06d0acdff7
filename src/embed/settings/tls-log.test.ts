import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { extendedUsage, isAuthority, makeCertificate } from "../../../test/support/generated-certificates.ts";
import { runToCompletion } from "../../base/steps.ts";
import type { Logger } from "../../platform/logger.ts";
import { Trust } from "../../platform/node/trust.ts";
import type { RejectedCertificateError } from "../../platform/tls.ts";
import { parseCertificate } from "../../x509/certificate.ts";
import { dialRejectionLog, rejectionLog } from "./tls-log.ts";

const lines: { message: string; fields: Record<string, unknown> }[] = [];
const log = {
  warn: (message: string, fields: Record<string, unknown>) => void lines.push({ message, fields }),
} as unknown as Logger;

const root = makeCertificate({ name: "root", extensions: [isAuthority()] });
const expired = makeCertificate({ name: "old", issuer: root, fromDay: -20, toDay: -10 });

function rejectionOf(der: Uint8Array, nowMs: number): RejectedCertificateError {
  try {
    runToCompletion(new Trust(() => [parseCertificate(root.der)]).verify([der], { name: "client" }, nowMs));
  } catch (error) {
    return error as RejectedCertificateError;
  }
  throw new Error("the certificate was accepted");
}

test("a rejected client is logged with its certificate and the reason, once a minute per host", () => {
  lines.length = 0;
  const clock = new ManualClock();
  const logRejection = rejectionLog(log, clock, "rejected connection on peer endpoint");
  const nowMs = Date.now();
  for (let count = 0; count < 20; count++) {
    logRejection({ host: "10.0.0.1", port: 1000 + count }, rejectionOf(expired.der, nowMs + 1000 * count));
  }
  expect(lines).toEqual([
    {
      message: "rejected connection on peer endpoint",
      fields: {
        "remote-addr": "10.0.0.1:1000",
        "server-name": "",
        error: expect.objectContaining({
          message: expect.stringContaining("x509: certificate has expired") as string,
        }) as Error,
        subject: "CN=old",
        issuer: "CN=root",
        "not-before": expect.stringMatching(/^\d{4}-/) as string,
        "not-after": expect.stringMatching(/^\d{4}-/) as string,
      },
    },
  ]);
  const wrong = makeCertificate({ issuer: root, extensions: [extendedUsage("codeSigning")] });
  logRejection({ host: "10.0.0.1", port: 1 }, rejectionOf(wrong.der, nowMs)); // another reason
  logRejection({ host: "10.0.0.2", port: 1 }, rejectionOf(expired.der, nowMs)); // another host
  expect(lines).toHaveLength(3);
  clock.advance(60_000);
  logRejection({ host: "10.0.0.1", port: 1 }, rejectionOf(expired.der, nowMs));
  expect(lines).toHaveLength(4);
});

test("the log line for a server whose issuer has expired also describes the issuer", () => {
  lines.length = 0;
  const intermediate = makeCertificate({
    name: "middle",
    keyNumber: 1,
    issuer: root,
    toDay: -10,
    fromDay: -20,
    extensions: [isAuthority()],
  });
  const leaf = makeCertificate({ issuer: intermediate });
  const trust = new Trust(() => [parseCertificate(intermediate.der)]);
  let rejection: unknown;
  try {
    runToCompletion(trust.verify([leaf.der], { name: "client" }, Date.now()));
  } catch (error) {
    rejection = error;
  }
  const logRejection = dialRejectionLog(log, new ManualClock());
  for (let count = 0; count < 3; count++) logRejection("node-1", rejection as RejectedCertificateError);
  expect(lines).toHaveLength(1);
  expect(lines[0].fields).toMatchObject({
    "server-name": "node-1",
    subject: "CN=leaf",
    "authority-subject": "CN=middle",
  });
});
