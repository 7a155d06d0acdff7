/** Pastes the certificate remedies for each layout of a PEM file, and checks that a member could load the result. */
import { once } from "node:events";
import { readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createServer } from "node:tls";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { parseKeyPair } from "../../src/platform/node/certificate-files.ts";
import { renewalSteps, repairSteps } from "../../src/tools/diagnosis/checks/certificate-steps.ts";
import type { Observation, ObservedMember } from "../../src/tools/diagnosis/observation.ts";
import { plainShell } from "../../src/tools/diagnosis/shell.ts";
import { type ConfiguredCertificate, DescribeResponse } from "../../src/wire/gen/quoratepb/host.ts";
import { parseCertificate } from "../../src/x509/certificate.ts";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { PasteShell } from "./paste.ts";

describe.skipIf(certificatesMissing)("the certificate remedies", () => {
  let folder: string, authority: CertificateAuthority, shell: PasteShell, separateKey: string;
  let parts: Record<string, string>;
  let count = 0;

  beforeAll(async () => {
    folder = temporaryFolder();
    authority = new CertificateAuthority(folder);
    shell = new PasteShell(folder);
    const { cert, key } = authority.sign("leaf");
    separateKey = key;
    const sign = `openssl x509 -new -key '${key}' -subj /CN=renewed`;
    const [leaf, secret, issuer, other] = [cert, key, authority.cert, authority.sign("other").cert].map((path) =>
      readFileSync(path, "utf8"),
    );
    const renewed = (await shell.run([sign])).output;
    parts = { leaf, key: secret, issuer, other, renewed, bom: "\ufeff", cut: `${other.slice(0, 100)}\n` };
  });

  afterAll(() => removeFolder(folder));

  const content = (layout: string): string =>
    layout
      .split(" ")
      .map((part) => parts[part])
      .join("")
      .trimEnd();

  /** A key in the certificate file is configured through a link, so the paths do not reveal it. */
  function stage(layout: string, fields: Partial<ConfiguredCertificate> = {}, endpoint?: string) {
    const path = join(folder, `it's ${++count}.pem`);
    writeFileSync(path, content(layout), { mode: 0o600 });
    const keyPath = layout.includes("key") ? `${path}.link` : separateKey;
    if (keyPath !== separateKey) symlinkSync(path, keyPath);
    const host = DescribeResponse.fromPartial({ certificates: [{ use: "cert-file", path, keyPath, ...fields }] });
    const member = { name: "m1", peerUrls: [], endpoint, host } as unknown as ObservedMember;
    const observation = { members: [member], shell: plainShell } as unknown as Observation;
    const commandsOf = (steps: ReturnType<typeof repairSteps>) => steps.flatMap(({ commands }) => commands);
    return {
      path,
      renewal: commandsOf(renewalSteps(member, [{ use: "--cert-file", path }], observation)),
      repair: commandsOf(repairSteps(member, host.certificates, observation)),
      chain: () => parseKeyPair(readFileSync(path), readFileSync(keyPath)).chain.map((raw) => parseCertificate(raw)),
    };
  }

  test.each(["leaf", "leaf key", "key leaf"])("sign %s again", async (layout) => {
    const { path, renewal, chain } = stage(layout, {
      caPath: authority.cert,
      caKeyPath: join(authority.folder, "ca.key"),
    });
    const [before] = chain();
    await shell.run(renewal);
    expect(chain().map(({ notAfterMs }) => notAfterMs > before.notAfterMs)).toEqual([true]);
    expect([path, `${path}.old`].map((file) => statSync(file).mode & 0o777)).toEqual([0o600, 0o600]);
  });

  test.each([
    ["leaf issuer", "renewed", ["CN=renewed", "CN=ca"]],
    ["leaf key issuer", "bom renewed", ["CN=renewed", "CN=ca"]],
    ["bom key leaf issuer", "renewed other", ["CN=renewed", "CN=other"]],
  ])("renew %s with %s", async (layout, signed, subjects) => {
    const { path, renewal, chain } = stage(layout);
    writeFileSync(`${path}.new`, content(signed));
    await shell.run(renewal);
    expect(chain().map(({ subject }) => subject.text)).toEqual(subjects);
  });

  test.each([
    ["leaf key", "other"],
    ["leaf key", "renewed cut"],
    ["issuer leaf key", "renewed"],
  ])("leave %s unchanged if the new file is %s", async (layout, signed) => {
    const { path, renewal } = stage(layout);
    writeFileSync(`${path}.new`, content(signed));
    await shell.run([`! { ${renewal[1]}; }`]);
    expect(readFileSync(path, "utf8")).toBe(content(layout));
  });

  test.each(["other", "other key"])("put the served chain back into %s", async (layout) => {
    const server = createServer({ cert: content("leaf issuer"), key: parts["key"] }, (socket) => socket.resume());
    onTestFinished(() => void server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const endpoint = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { repair, chain } = stage(layout, { keyMatchesLoaded: true }, endpoint);
    await shell.run(repair);
    expect(chain().map(({ subject }) => subject.text)).toEqual(["CN=leaf", "CN=ca"]);
  });
});
