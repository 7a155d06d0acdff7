/** Collects what `quoratepb.Host` and the certificate metrics report. */
import { resolve } from "node:path";
import type { Clock } from "../../platform/clock.ts";
import { certificateLane } from "../../platform/node/file-lane.ts";
import type { CertificateObserver, LoadedCertificates, TlsMaterial } from "../../platform/tls.ts";
import type { CertificateReport, HostSource } from "../../server/contract/host.ts";
import type { ConfiguredCertificate, DescribeResponse } from "../../wire/gen/quoratepb/host.ts";
import type { Certificate } from "../../x509/certificate.ts";
import { clusterSettings } from "../settings/cluster-flags.ts";
import type { FlagValues } from "../settings/flags.ts";
import type { FileSet, RevocationFile } from "./configured-certificates.ts";
import { PresentedCertificates } from "./presented-certificates.ts";
import type { SettingsReport } from "./settings-report.ts";
import { detectSupervisor } from "./supervisor.ts";

export type CertificateUse = "cert-file" | "client-cert-file" | "peer-cert-file" | "peer-client-cert-file";

const backgroundIntervalMinMs = 1_000;

export class Host implements HostSource {
  /** This member's peer URLs. Undefined until the membership is known; the flag may be outdated. */
  peerUrls: () => readonly string[] | undefined = () => undefined;
  settingsReport: () => SettingsReport = () => ({ compared: [], mistakes: [] });
  readonly #values: FlagValues;
  readonly #initial = new Map<CertificateUse, Certificate | undefined>();
  readonly #clock: Clock;
  readonly #fileSets = new Map<CertificateUse, FileSet>();
  readonly #revocationFiles = new Map<"client" | "peer", RevocationFile>();
  readonly #presented: PresentedCertificates;
  #configured: ConfiguredCertificate[] = [];
  #lastRead: Promise<void> = Promise.resolve();
  /** A read that has not started. It serves every caller that arrives until then. */
  #nextRead: Promise<void> | undefined;
  #readMs = -Infinity;
  readonly #supervisor: ReturnType<typeof detectSupervisor>;

  constructor(values: FlagValues, clock: Clock) {
    this.#values = values;
    this.#clock = clock;
    this.#supervisor = detectSupervisor(values["peer-cert-file"]);
    this.#presented = new PresentedCertificates(clock);
  }

  /** For the TLS settings that use the certificate of this flag. */
  observer(use: CertificateUse): CertificateObserver {
    const listener = use.startsWith("peer-") ? "peer" : "client";
    return {
      loaded: (material, current) => this.#addUser(use, material, current),
      loadedRevocations: (path, list) =>
        this.#revocationFiles.set(listener, { use: `${listener}-crl-file`, path, list }),
      accepted: (address, chain) => this.#presented.accepted(listener, address, chain),
      expired: (address, chain) => this.#presented.rejected(listener, address, chain),
    };
  }

  async describe(): Promise<DescribeResponse> {
    await this.readFiles();
    const settings = clusterSettings(new Map(Object.entries(this.#values)));
    return {
      ...this.#supervisor,
      dataDir: resolve(this.#values["data-dir"]),
      settings,
      ...this.settingsReport(),
      ...this.#report(),
    };
  }

  certificates(): CertificateReport {
    if (this.#clock.monotonic() - this.#readMs >= backgroundIntervalMinMs) void this.readFiles();
    return this.#report();
  }

  /** Keeps the previous result while the files' volume is stalled. */
  async readFiles(): Promise<void> {
    if (this.#fileSets.size === 0 || certificateLane.isStalled) return;
    this.#readMs = this.#clock.monotonic();
    await certificateLane.unlessStalled((this.#nextRead ??= this.#lastRead = this.#lastRead.then(() => this.#read())));
  }

  async #read(): Promise<void> {
    this.#nextRead = undefined;
    // It loads node:tls, which a member without TLS does not need.
    const { inspectFiles, inspectRevocations } = await import("./configured-certificates.ts");
    const found: ConfiguredCertificate[] = [];
    for (const file of this.#revocationFiles.values()) found.push(await inspectRevocations(file));
    const peerRevocations = this.#revocationFiles.get("peer")?.list;
    for (const [use, files] of this.#fileSets) {
      if (!this.#initial.has(use)) this.#initial.set(use, (await files.users[0]()).chain.at(0));
      const deployment = {
        values: this.#values,
        peerUrls: this.peerUrls() ?? [],
        initial: this.#initial.get(use),
        peerRevocations,
      };
      found.push(...(await inspectFiles(files, deployment, this.#clock.now())));
    }
    this.#configured = found.filter(({ use }, at) => found.findIndex((other) => other.use === use) === at);
  }

  #report(): CertificateReport {
    return { certificates: this.#configured, presented: this.#presented.list() };
  }

  #addUser(use: CertificateUse, material: TlsMaterial, current: () => Promise<LoadedCertificates>): void {
    const { certFile, keyFile, caFile } = material;
    if (certFile === undefined || keyFile === undefined) return;
    const caUse = use.startsWith("peer-") ? "peer-trusted-ca-file" : "trusted-ca-file";
    const users = [...(this.#fileSets.get(use)?.users ?? []), current];
    this.#fileSets.set(use, { use, certFile, keyFile, caUse, caFile, users });
  }
}
