/** A data set, and one contender's member and `grpc-proxy` on a copy of it. */
import { createHash } from "node:crypto";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { methods } from "../../src/client/methods.ts";
import { TxnRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { startProxy } from "../bursts/proxy.ts";
import { connect } from "../connect.ts";
import { callOptions, forEach } from "../database.ts";
import { RunningServer } from "../servers.ts";
import { type Programs, Tool } from "../size/programs.ts";

export interface Shape {
  /** A multiple of `keysPerTxn`. */
  readonly keys: number;
  readonly valueBytes: number;
}

export interface DataSet extends Shape {
  readonly snapshot: string;
}

export interface Site extends DataSet, AsyncDisposable {
  readonly programs: Programs;
  readonly member: RunningServer;
  readonly proxy: { readonly port: number; readonly pid: number };
}

export const keysPerTxn = 100;
export const parts = 4;
/** The prefix of one of the parts, which lists and watches read. */
export const part = "/data/0/";

/** The order of the keys is unrelated to their revisions. */
export function keyAt(index: number): string {
  return `/data/${index % parts}/${createHash("sha1").update(String(index)).digest("hex")}`;
}

export async function generate(programs: Programs, shape: Shape, work: string): Promise<DataSet> {
  const member = await RunningServer.start({ name: programs.name, command: programs.etcd, args: [] }, work);
  const client = connect(member.port);
  await forEach(shape.keys / keysPerTxn, 2, (txn) => {
    const success = Array.from({ length: keysPerTxn }, (_, offset) => {
      const key = keyAt(txn * keysPerTxn + offset);
      return { requestPut: { key: Buffer.from(key), value: Buffer.alloc(shape.valueBytes, key) } };
    });
    return client.call(methods.txn, TxnRequest.fromPartial({ success }), callOptions);
  });
  client.close();
  const snapshot = join(mkdtempSync(join(work, "data-")), "snapshot.db");
  await new Tool().run(programs.etcdctl, ["snapshot", "save", snapshot, `--endpoints=127.0.0.1:${member.port}`]);
  await member.stop();
  return { ...shape, snapshot };
}

export async function openSite(programs: Programs, data: DataSet, work: string): Promise<Site> {
  const folder = mkdtempSync(join(work, "site-"));
  await new Tool().run(programs.etcdutl, ["snapshot", "restore", data.snapshot, `--data-dir=${folder}/data`]);
  const contender = { name: programs.name, command: programs.etcd, args: [] };
  const member = await RunningServer.start(contender, work, folder);
  const logFile = join(work, "proxy.log");
  const proxy = await startProxy("grpc-proxy", {
    contender,
    memberPorts: [member.port],
    tls: undefined,
    folder,
    logFile,
  });
  return {
    ...data,
    programs,
    member,
    proxy: { port: proxy.ports[0], pid: proxy.processes[0].pid },
    async [Symbol.asyncDispose]() {
      await proxy.kill();
      await member.stop();
    },
  };
}
