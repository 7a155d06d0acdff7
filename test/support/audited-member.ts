/** A member in virtual time whose audit log is kept in memory. */
import { expect } from "vitest";
import { type AuditRecord, MemorySink } from "./audit-records.ts";
import { connectionPair } from "./memory-connection.ts";
import { OverwritingServer } from "./overwriting-server.ts";
import { call, TypedStream } from "./service-member.ts";
import { type Method, methods } from "../../src/client/methods.ts";
import { GrpcClient } from "../../src/grpc/client.ts";
import { registerServices } from "../../src/server/services/register.ts";
import { startMember } from "../../src/server/start-member.ts";
import { memberConfig, type MemberConfig } from "../../src/server/contract/config.ts";
import { createStderrLogger } from "../../src/platform/node/stderr-logger.ts";
import { createVirtualPlatform, Scheduler, VirtualDrive, VirtualInternet } from "../../src/platform/virtual/index.ts";
import { AuditLog } from "../../src/audit/audit-log.ts";
import type { AuditRule } from "../../src/audit/rules.ts";

export async function startAudited(
  rules: readonly AuditRule[] = [],
  changes: Partial<MemberConfig> = {},
  isStrict = false,
) {
  const scheduler = new Scheduler();
  const log = createStderrLogger("fatal");
  const machine = { drive: new VirtualDrive({ seed: 1 }), internet: new VirtualInternet(), host: "10.0.0.1" };
  const platform = createVirtualPlatform({ scheduler, ...machine, seed: 1, log });
  const { clock } = platform;
  const member = await scheduler.run(
    startMember(memberConfig({ dataDir: "/data", bcryptCost: 4, ...changes }), platform),
  );
  const sink = new MemorySink();
  const audit = new AuditLog({ sink, clock, log, memberName: "m", isStrict, rules });
  const server = new OverwritingServer({
    clock,
    onHandled: (each, code, _, message) => audit.onHandled(each, code, message),
  });
  registerServices(server, member, { audit: audit.attach(member) });
  await scheduler.run(member.whenReady());
  const [near, far] = connectionPair(clock);
  server.handleConnection(far);
  const client = new GrpcClient(near, { clock, authority: "test" });
  let seen = 0;
  /** The records of requests since the last call. */
  const records = async (): Promise<AuditRecord[]> => {
    await scheduler.runFor(200);
    const all = sink.records.filter((record) => "method" in record);
    return all.slice(seen, (seen = all.length));
  };
  const send = <Request extends object, Response>(method: Method<Request, Response>, fields: object, options = {}) =>
    scheduler.run(call(client, method, fields, options));
  /** Sends a request, which may fail, and returns its only record with a final outcome. */
  const recordOf = async <Request extends object, Response>(
    method: Method<Request, Response>,
    fields: object,
    options = {},
  ) => {
    await records();
    await send(method, fields, options).catch(() => undefined);
    const [record, ...others] = (await records()).filter(({ outcome }) => outcome !== "started");
    expect(others).toEqual([]);
    return record;
  };
  const watch = async (createRequest: object, options = {}): Promise<AuditRecord[]> => {
    await records();
    const stream = new TypedStream(client, methods.watch, options);
    stream.send({ createRequest });
    await scheduler.run(stream.next()).catch(() => undefined);
    return records();
  };
  /** Adds users without hashing, which runs on a thread and so outside virtual time. */
  const enableAuth = async (): Promise<(name: string) => { metadata: { token: string } }> => {
    for (const name of ["root", "al"]) await send(methods.userAdd, { name, options: { noPassword: true } });
    await send(methods.userGrantRole, { user: "root", role: "root" });
    await send(methods.authEnable, {});
    return (username) => {
      const token = member.auth.tokens.assign({ username, prefix: username, index: 1, revision: 1, isProposer: true });
      return { metadata: { token } };
    };
  };
  return { scheduler, member, sink, audit, client, records, send, recordOf, watch, enableAuth };
}
