/** Reads a running member's state in the format of the `shows` objects in `expected.json`. */
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { messageOf } from "../../src/base/errors.ts";
import { Permission } from "../../src/wire/gen/authpb/auth.ts";
import { AlarmMember, WatchRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { Event_EventType, type KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import { base64, dumpLine, sha256 } from "../support/member.ts";
import { defaultTimeoutMs } from "../support/process.ts";
import { protoToJson } from "../support/proto-json.ts";

/** The recorded fields that select what to read and how to start the member. */
export interface Shows {
  readonly member_id: string;
  readonly members: readonly { readonly ID: string; readonly clientURLs: readonly string[] }[];
  readonly hashkv: readonly { readonly revision: number }[];
  readonly keyspace_at: readonly { readonly revision: number }[];
  readonly history: { readonly from: number };
  readonly auth: { readonly enabled: boolean };
}

const options = { timeoutMs: defaultTimeoutMs };
const everyKey = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** Omits `status`, `keyspace` and `auth.logins`. */
export async function readServedState(client: Client, recorded: Shows): Promise<Record<string, unknown>> {
  // A linearizable read waits until the member has applied its log.
  const { header } = await client.call(methods.range, { ...everyKey, countOnly: true }, options);
  const revision = Number(header?.revision);
  const { members } = await client.call(methods.memberList, {}, options);
  const { alarms } = await client.call(methods.alarm, {}, options);
  return {
    cluster_id: String(header?.clusterId),
    member_id: String(header?.memberId),
    revision,
    compact_revision: Number((await client.call(methods.hashKv, {}, options)).compactRevision),
    hashkv: await atRevisions(recorded.hashkv, async (at) => {
      const { hash, compactRevision } = await client.call(methods.hashKv, { revision: at }, options);
      return { hash, compact_revision: String(compactRevision) };
    }),
    keyspace_at: await atRevisions(recorded.keyspace_at, async (at) => {
      const { kvs } = await client.call(methods.range, { ...everyKey, revision: at }, options);
      return { keys: kvs.length, dump_sha256: digestOf(kvs.map(lineOf)) };
    }),
    history: await readHistory(client, recorded.history.from, revision),
    leases: await readLeases(client),
    members: members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => ({
      ID: String(ID),
      name,
      peerURLs,
      clientURLs,
      isLearner,
    })),
    alarms: alarms.map((alarm) => protoToJson("etcdserverpb.AlarmMember", AlarmMember.encode(alarm).finish())),
    auth: await readAuth(client),
  };
}

/** A read at a compacted or future revision fails, and the fixtures record the error. */
function atRevisions(list: Shows["hashkv"], read: (revision: bigint) => Promise<object>): Promise<object[]> {
  const failure = (error: unknown): object => ({ code: (error as { code?: number }).code, message: messageOf(error) });
  return Promise.all(
    list.map(async ({ revision }) => ({ revision, ...(await read(BigInt(revision)).catch(failure)) })),
  );
}

async function readHistory(client: Client, from: number, to: number): Promise<object> {
  const lines: string[] = [];
  // Revision 1 has no events.
  if (to >= Math.max(from, 2)) {
    const watch = await client.open(methods.watch, options);
    await watch.send(
      WatchRequest.create({ createRequest: { ...everyKey, startRevision: BigInt(from), prevKv: true } }),
    );
    for await (const { events, canceled } of watch) {
      for (const { type, kv, prevKv } of events) {
        const name = type === Event_EventType.PUT ? "PUT" : "DELETE";
        lines.push(`{"type":"${name}","kv":${lineOf(kv)},"prev":${lineOf(prevKv)}}`);
      }
      if (canceled || events.at(-1)?.kv?.modRevision === BigInt(to)) break;
    }
    watch.cancel();
  }
  return { from, to, events: lines.length, sha256: digestOf(lines) };
}

async function readLeases(client: Client): Promise<object[]> {
  const { leases } = await client.call(methods.leaseList, {}, options);
  const described: object[] = [];
  for (const { ID } of leases.sort((a, b) => (a.ID < b.ID ? -1 : 1))) {
    const { grantedTTL, keys } = await client.call(methods.leaseTimeToLive, { ID, keys: true }, options);
    described.push({ id: String(ID), granted_ttl: String(grantedTTL), keys: keys.map(base64).sort() });
  }
  return described;
}

async function readAuth(client: Client): Promise<object> {
  const { enabled, authRevision } = await client.call(methods.authStatus, {}, options);
  const users = (await client.call(methods.userList, {}, options)).users.map(async (name) => {
    const { roles } = await client.call(methods.userGet, { name }, options);
    return { name, roles };
  });
  const roles = (await client.call(methods.roleList, {}, options)).roles.map(async (name) => {
    const { perm } = await client.call(methods.roleGet, { role: name }, options);
    return {
      name,
      perm: perm.map((permission) => protoToJson("authpb.Permission", Permission.encode(permission).finish())),
    };
  });
  return { enabled, revision: String(authRevision), users: await Promise.all(users), roles: await Promise.all(roles) };
}

function lineOf(kv: KeyValue | undefined): string {
  if (kv === undefined) return "null";
  const [createRevision, modRevision, version] = [kv.createRevision, kv.modRevision, kv.version].map(Number);
  return dumpLine({ ...kv, createRevision, modRevision, version });
}

function digestOf(lines: readonly string[]): string {
  return sha256(Buffer.from(lines.map((line) => `${line}\n`).join("")));
}
