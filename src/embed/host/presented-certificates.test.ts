import { expect, test } from "vitest";
import type { Certificate } from "../../x509/certificate.ts";
import { PresentedCertificates } from "./presented-certificates.ts";

const chain = (text: string, notAfterMs: number): Certificate[] => [{ subject: { text }, notAfterMs } as Certificate];

test("a rejection is listed until the same client is accepted, or for five minutes", () => {
  let nowMs = 0;
  const presented = new PresentedCertificates({ monotonic: () => nowMs });
  presented.rejected("client", "a", chain("CN=x", 1));
  presented.rejected("client", "b", chain("CN=x", 1));
  const close = presented.accepted("client", "a", chain("CN=x", 9));
  expect(presented.list()).toMatchObject([
    { address: "b", isRejected: true },
    { address: "a", isRejected: false },
  ]);
  nowMs = 300_000;
  close();
  expect(presented.list()).toEqual([]);
});

test("a CA that expires first is listed with the subject of its client", () => {
  const presented = new PresentedCertificates({ monotonic: () => 0 });
  presented.accepted("client", "a", [...chain("CN=x", 9), ...chain("CN=ca", 2)]);
  presented.accepted("client", "a", [...chain("CN=y", 3), ...chain("CN=other", 9)]);
  expect(presented.list()).toMatchObject([
    { validity: { subject: "CN=ca", notAfter: 2 }, leafSubject: "CN=x" },
    { validity: { subject: "CN=y", notAfter: 3 }, leafSubject: "" },
  ]);
});

test("among many clients, those that expire first are kept", () => {
  const presented = new PresentedCertificates({ monotonic: () => 0 });
  for (let client = 600; client > 0; client--) presented.accepted("client", "a", chain(`CN=${client}`, client));
  expect(presented.list().map(({ validity }) => validity?.notAfter)).toEqual(
    Array.from({ length: 256 }, (_, at) => at + 1),
  );
});
