/**
 * Production members and tools in virtual time. An "upstream" member is a quorate member that hides its extensions and verifies no
 * snapshot, and a "large" database only reports a larger size. test/interop/corruption-table.test.ts has the real ones.
 */
import { type Undo, wrap } from "../../sim/world/wrap.ts";
import { Url } from "../../src/base/url.ts";
import { saveBackup } from "../../src/cli/quorate/backup/save.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { readBackupStatus } from "../../src/offline/restore/backup-status.ts";
import { ClientError } from "../../src/client/client-error.ts";
import { methods } from "../../src/client/methods.ts";
import { Client } from "../../src/client/tools/client.ts";
import { SMALL_DATABASE_BYTES_MAX } from "../../src/hashes/collector.ts";
import { getOnce, type HttpResponse } from "../../src/http1/fetch.ts";
import { Store } from "../../src/mvcc/store.ts";
import { PeerClient } from "../../src/peer/client.ts";
import { sleep } from "../../src/platform/sleep.ts";
import { PeerHashes } from "../../src/server/cluster/integrity/peer-hashes.ts";
import { SnapshotVerifier } from "../../src/server/cluster/snapshots/snapshot-verifier.ts";
import { diagnose } from "../../src/tools/diagnosis/diagnose.ts";
import { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import type { Diagnosis } from "../../src/tools/diagnosis/types.ts";
import { Code } from "../../src/wire/errors.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";
import { type Cell, runsUpstream } from "./cells.ts";
import { type Deployment, memberFlags, type Place } from "./deployment.ts";
import type { Program } from "./lineage.ts";
import { runCell } from "./run-cell.ts";

const timeoutMs = 2_000;

export function runInVirtualTime(cell: Cell): Promise<void> {
  return withVirtualDeployment(
    (name) => (runsUpstream(cell, name) ? "upstream" : "quorate"),
    (deployment) => runCell(cell, deployment),
  );
}

export async function withVirtualDeployment(
  programOf: (name: string) => Program,
  run: (deployment: Deployment) => Promise<void>,
): Promise<void> {
  const deployment = new VirtualDeployment();
  const undos = deployment.emulate(programOf);
  try {
    await deployment.fleet.run(run(deployment));
  } finally {
    deployment.fleet.close();
    for (const undo of undos) undo();
  }
}

function nameAt(url: string): string {
  return `m${/\.(\d+):/.exec(url)![1]}`;
}

class VirtualDeployment implements Deployment {
  readonly fleet = VirtualFleet.plan(0, memberFlags);
  readonly #outside = this.fleet.outside();
  readonly #access = this.fleet.access("m1", "m2");
  readonly backups = { disk: this.#outside.disk, path: "/backups" };
  readonly #scans = new Map<Store, number>();
  #addedBytes = 0;

  emulate(programOf: (name: string) => Program): Undo[] {
    const isUpstream = (name: string): boolean => programOf(name) === "upstream";
    const addedBytes = (): number => this.#addedBytes;
    const scans = this.#scans;
    return [
      wrap(PeerClient.prototype, "history", async function (original, url, ...rest) {
        const report = await original.call(this, url, ...rest);
        return isUpstream(nameAt(url)) ? undefined : report;
      }),
      wrap(PeerClient.prototype, "hashKv", function (original, url, clusterId, revision, limitMs, acceptsCopy) {
        return original.call(
          this,
          url,
          clusterId,
          revision,
          limitMs,
          programOf(nameAt(url)) === "quorate" && acceptsCopy,
        );
      }),
      wrap(Client.prototype, "call", async function (original, method, ...rest) {
        if (method.path.startsWith("/quoratepb.") && isUpstream(nameAt(this.endpoints[0])))
          throw new ClientError(Code.Unimplemented, "unknown service", "unknown service");
        const response = await original.call(this, method, ...rest);
        if (method.path === methods.status.path) (response as { dbSize: bigint }).dbSize += BigInt(addedBytes());
        return response;
      }),
      wrap(PeerHashes.prototype, "target", function (original, peer, bytes = 1, ...rest) {
        return original.call(this, peer, bytes + addedBytes(), ...rest);
      }),
      wrap(SnapshotVerifier.prototype, "verifyReceived", async function (original, path, ...rest) {
        if (!isUpstream(path.split("/")[1])) await original.call(this, path, ...rest);
      }),
      wrap(Store.prototype, "hashKv", function (original, revision, ...rest) {
        const job = original.call(this, revision, ...rest);
        if (!this.compactionHashes.some((hash) => hash.revision === revision))
          scans.set(this, (scans.get(this) ?? 0) + 1);
        return job;
      }),
    ];
  }

  peerUrl(name: string): string {
    return this.fleet.machine(name).peerUrl;
  }

  snapDir(name: string): Place {
    return { disk: this.fleet.diskOf(name), path: `/${name}/member/snap` };
  }

  launch(name: string, flags: readonly string[]): void {
    // A failed start shows as a member that never serves.
    this.fleet.restart(name, [`--data-dir=/${name}`, ...flags]).catch(() => undefined);
  }

  kill(name: string): Promise<void> {
    return Promise.resolve(this.fleet.kill(name));
  }

  wipe(name: string): void {
    this.fleet.wipe(name);
  }

  enlarge(): Promise<void> {
    this.#addedBytes = SMALL_DATABASE_BYTES_MAX;
    return Promise.resolve();
  }

  async withClient<T>(name: string, use: (client: Client) => Promise<T>): Promise<T> {
    const client = await this.#access.connect([this.fleet.machine(name).clientUrl]);
    return use(client).finally(() => client.close());
  }

  async metrics(name: string): Promise<string> {
    return Buffer.from((await this.#httpGet(this.fleet.machine(name).clientUrl, "/metrics")).body).toString();
  }

  scans(name: string): Promise<number> {
    return Promise.resolve(this.#scans.get(this.fleet.machine(name).running!.member.store) ?? 0);
  }

  async doctor({ scansUpstream, checksBackups, via }: Parameters<Deployment["doctor"]>[0]): Promise<Diagnosis> {
    const nothing = (): Promise<undefined> => Promise.resolve(undefined);
    const connect = (endpoint: string): Promise<Client> => this.#access.connect([endpoint]);
    const inspector = new Inspector({
      ...this.#access,
      ...(via !== undefined && { endpoints: [this.fleet.machine(via).clientUrl] }),
      connect,
      httpGet: this.#httpGet,
      logIn: nothing,
      serverCertificate: nothing,
    });
    const observation = await inspector.observe();
    const consistency = await inspector.compare(observation, { scansUpstream });
    inspector.close();
    if (!checksBackups) return diagnose(observation, { consistency });
    const { path } = this.backups;
    const options = { clusterId: undefined, revision: undefined, nowMs: observation.at, readsBack: true };
    const summary = await readBackupStatus(new DirectoryStore(this.#outside, path), options);
    const { retained, untilCompared } = summary;
    return diagnose(observation, { consistency, backupDirectory: { path, summary, retained, untilCompared } });
  }

  async paste(command: string): Promise<void> {
    const [, verb, operand] = /(move-leader|remove|add) (\w+)/.exec(command)!;
    const flag = (name: string): string => new RegExp(`--${name}=(\\S+)`).exec(command)![1];
    await this.withClient<unknown>(nameAt(flag("endpoints")), (client) => {
      if (verb === "add") return client.call(methods.memberAdd, { peerURLs: [flag("peer-urls")] }, { timeoutMs });
      const id = BigInt(`0x${operand}`);
      if (verb === "remove") return client.call(methods.memberRemove, { ID: id }, { timeoutMs });
      return client.call(methods.moveLeader, { targetID: id }, { timeoutMs });
    });
  }

  backUp(name: string): Promise<string | undefined> {
    const source = {
      ...this.#access,
      endpoint: this.fleet.machine(name).clientUrl,
      httpGet: this.#httpGet,
      scansUpstream: false,
    };
    const target = { directory: this.backups.path, recipients: [], retention: { count: 1, ageMs: 0 } };
    return this.withClient(name, (client) => saveBackup(this.#outside, { ...source, ...target, client })).then(
      () => undefined,
      String,
    );
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.#outside.clock, ms);
  }

  readonly #httpGet = (endpoint: string, path: string): Promise<HttpResponse> =>
    getOnce(this.#outside, {
      base: Url.parse(endpoint),
      path,
      timeoutMs,
      dial: (_, address) => this.#outside.network.connect(address, { timeoutMs }),
    });
}
