import { expect, test } from "vitest";
import { alternativeNames, extendedUsage, makeCertificate } from "../../../test/support/generated-certificates.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { parseCertificate } from "../../x509/certificate.ts";
import type { FlagValues } from "../settings/flags.ts";
import { parseArguments } from "../settings/parse.ts";
import { resolveSettings } from "../settings/settings.ts";
import { unfitnessOf } from "./certificate-fitness.ts";

function certificate(name: string, address: string, ...usages: ("serverAuth" | "clientAuth")[]) {
  const extensions = [alternativeNames(address), ...(usages.length > 0 ? [extendedUsage(...usages)] : [])];
  return parseCertificate(makeCertificate({ name, extensions }).der);
}

const certificates = {
  good: certificate("m1", "IP:10.0.0.1", "serverAuth", "clientAuth"),
  unrestricted: certificate("m1", "IP:10.0.0.1"),
  server: certificate("m1", "IP:10.0.0.1", "serverAuth"),
  client: certificate("m1", "IP:10.0.0.1", "clientAuth"),
  moved: certificate("m1", "IP:10.9.9.9"),
  renamed: certificate("other", "IP:10.0.0.1"),
};
const sources = { environment: {}, log: createStderrLogger("fatal"), readFile: () => "" };
const defaults: FlagValues = {
  ...resolveSettings(parseArguments([]), sources).values,
  "peer-cert-file": "peer.crt",
  "peer-trusted-ca-file": "ca.crt",
  "advertise-client-urls": ["https://10.0.0.1:2379"],
};
const separate = { "peer-client-cert-file": "client.crt" };
const skipped = { ...separate, "peer-skip-client-san-verification": true };

test.each<[string, keyof typeof certificates, Partial<FlagValues>, RegExp]>([
  ["peer-cert-file", "good", {}, /^$/],
  ["peer-cert-file", "unrestricted", {}, /^$/],
  ["peer-cert-file", "server", {}, /lacks clientAuth/],
  ["peer-cert-file", "server", separate, /^$/],
  ["peer-cert-file", "server", { "peer-trusted-ca-file": "" }, /^$/],
  ["peer-cert-file", "client", {}, /lacks serverAuth/],
  ["peer-cert-file", "moved", {}, /names lack 10.0.0.1/],
  ["peer-cert-file", "moved", skipped, /names lack 10.0.0.1/],
  ["peer-cert-file", "moved", { "peer-cert-file": "", "peer-auto-tls": true }, /^$/],
  ["peer-cert-file", "renamed", { "peer-cert-allowed-cn": ["m1", "m2"] }, /allowed-cn/],
  ["peer-cert-file", "good", { "peer-cert-allowed-cn": ["m2", "m3"] }, /^$/],
  ["peer-client-cert-file", "client", separate, /^$/],
  ["peer-client-cert-file", "server", separate, /lacks clientAuth/],
  ["peer-client-cert-file", "moved", separate, /names lack 10.0.0.1/],
  ["peer-client-cert-file", "moved", skipped, /^$/],
  ["peer-client-cert-file", "moved", { ...skipped, "peer-cert-allowed-hostname": ["10.0.0.1"] }, /allowed-hostname/],
  ["cert-file", "server", {}, /^$/],
  ["cert-file", "client", {}, /lacks serverAuth/],
  ["cert-file", "moved", {}, /names lack 10.0.0.1/],
  ["cert-file", "moved", { "advertise-client-urls": ["https://unused.example:2379"] }, /^$/],
])("--%s is replaced by the %s certificate, with %j", (use, name, flags, expected) => {
  const values = { ...defaults, ...flags };
  const deployment = { values, peerUrls: ["https://10.0.0.1:2380"], initial: certificates.good };
  expect(unfitnessOf(use, [certificates[name]], deployment)).toMatch(expected);
});
