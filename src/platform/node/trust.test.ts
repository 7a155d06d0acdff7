/** Go's results were recorded by test/interop/certificates.test.ts, which also checks them against Go again. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { matrices, verifyCase, verdictLines } from "../../../test/support/certificate-verdicts.ts";
import { alternativeNames, isAuthority, makeCertificate } from "../../../test/support/generated-certificates.ts";
import { runToCompletion } from "../../base/steps.ts";
import { parseCertificate } from "../../x509/certificate.ts";
import { Trust } from "./trust.ts";

test.each(matrices)("the $name matrix is judged as in Go, with the same reasons", async ({ matrix, verdictsFile }) => {
  const cases = matrix();
  const verdicts = await Promise.all(cases.map(verifyCase));
  expect(verdictLines(cases, verdicts)).toBe(readFileSync(verdictsFile, "utf8"));
});

test("a cached result expires with the earliest certificate of the chain, and applies to one host and role", () => {
  const hourMs = 3_600_000;
  const root = makeCertificate({ name: "root", toDay: 1, extensions: [isAuthority()] });
  const { der } = makeCertificate({ issuer: root, toDay: 30, extensions: [alternativeNames("DNS:a.example")] });
  const trust = new Trust(() => [parseCertificate(root.der)]);
  const verifyAt = (host: string, nowMs: number) =>
    runToCompletion(trust.verify([der], { name: "server", host }, nowMs));
  const nowMs = Date.now();
  const first = verifyAt("a.example", nowMs);
  expect(verifyAt("a.example", nowMs + hourMs)).toBe(first);
  expect(() => verifyAt("b.example", nowMs)).toThrow("valid for a.example, not b.example");
  expect(() => verifyAt("a.example", nowMs + 25 * hourMs)).toThrow("expired");
  expect(() => verifyAt("a.example", nowMs - 25 * hourMs)).toThrow("not yet valid");
  expect(verifyAt("a.example", nowMs)).toBe(first);
});

test("the path ends at the trust anchor that expires last", () => {
  const roots = [1, 9, 2].map((toDay) =>
    makeCertificate({ name: "root", keyNumber: 1, toDay, extensions: [isAuthority()] }),
  );
  const { der } = makeCertificate({ issuer: roots[0], toDay: 30 });
  const anchors = roots.map((root) => parseCertificate(root.der));
  const { path } = runToCompletion(new Trust(() => anchors).verifyChain([der], { name: "client" }, Date.now()));
  expect(path.slice(1)).toEqual([anchors[1]]);
});

test("an expensive chain is verified in many short steps", () => {
  const root = makeCertificate({ name: "root", extensions: [isAuthority()] });
  const issuers = Array.from({ length: 60 }, (_, keyNumber) =>
    makeCertificate({ name: "many", keyNumber: 100 + keyNumber, issuer: root, extensions: [isAuthority()] }),
  );
  const untrustedIssuer = makeCertificate({ name: "many", extensions: [isAuthority()] });
  const presented = [makeCertificate({ issuer: untrustedIssuer }), ...issuers].map(({ der }) => der);
  const steps = new Trust(() => [parseCertificate(root.der)]).verify(presented, { name: "client" }, Date.now());
  let count = 0;
  expect(() => {
    while (steps.next().done !== true) count++;
  }).toThrow("unknown authority");
  expect(count).toBeGreaterThan(15);
});
