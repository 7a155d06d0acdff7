/** Member status and the health check before defragmentation. */
import { messageOf } from "../../../base/errors.ts";
import { formatDuration } from "../../../base/duration.ts";
import { parseEndpoint } from "../../../client/endpoint.ts";
import { methods } from "../../../client/methods.ts";
import { dataDirProblems, hasStalledDisk } from "../../../wire/data-dir-problems.ts";
import { AlarmRequest_AlarmAction, AlarmType } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { type Context, request } from "../../etcdctl/connect.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import { hex } from "../../shared/go-number.ts";
import type { RuleVariables } from "./rule.ts";

export interface MemberStatus {
  readonly endpoint: string;
  readonly memberId: bigint;
  readonly leader: bigint;
  /** Learners reject most requests, so they are skipped. */
  readonly isLearner: boolean;
  readonly variables: RuleVariables;
}

export type Print = (line: string) => void;

/** @param quota - used if the member does not report one. @throws {CommandFailure} */
export async function statusOf(
  { connect, timeoutMs }: Context,
  endpoint: string,
  quota: number,
  print: Print,
): Promise<MemberStatus> {
  const client = await connect([endpoint]);
  try {
    const status = await request(
      client.call(methods.status, {}, { timeoutMs }),
      ExitCode.Error,
      (message) => `cannot get the status of ${endpoint}: ${message}`,
    );
    const dbSize = Number(status.dbSize);
    const dbSizeInUse = Number(status.dbSizeInUse);
    const dbQuota = Number(status.dbSizeQuota) > 0 ? Number(status.dbSizeQuota) : quota;
    const dbSizeFree = dbSize - dbSizeInUse;
    const memberId = status.header?.memberId ?? 0n;
    print(
      `endpoint: ${endpoint}, dbSize: ${dbSize}, dbSizeInUse: ${dbSizeInUse}, memberId: ${hex(memberId)}, ` +
        `leader: ${hex(status.leader)}`,
    );
    const variables = { dbSize, dbSizeInUse, dbSizeFree, dbQuota, dbQuotaUsage: dbSize / dbQuota };
    return { endpoint, memberId, leader: status.leader, isLearner: status.isLearner, variables };
  } finally {
    client.close();
  }
}

export function isLeader({ memberId, leader }: MemberStatus): boolean {
  return memberId === leader;
}

export interface HealthOptions {
  /** Check only the given endpoints instead of all members. */
  readonly onlyGiven: boolean;
  readonly excludeLocalhost: boolean;
}

/** A NOSPACE alarm does not count as unhealthy. @throws {CommandFailure} if a member is unhealthy. */
export async function checkHealth(context: Context, options: HealthOptions, print: Print): Promise<void> {
  const { connect, timeoutMs } = context;
  const client = await connect();
  let unhealthy = 0;
  let endpoints = context.endpoints;
  try {
    if (!options.onlyGiven) {
      const { members } = await request(client.call(methods.memberList, { linearizable: true }, { timeoutMs }));
      endpoints = members.filter(({ isLearner }) => !isLearner).flatMap(({ clientURLs }) => clientURLs);
    }
    if (options.excludeLocalhost) endpoints = endpoints.filter((endpoint) => !isLocalhost(endpoint));
    for (const endpoint of endpoints) {
      if (!(await isHealthy(context, endpoint, print))) unhealthy++;
    }
    // Last, because a member with a stalled disk lists no alarms.
    if (unhealthy === 0) {
      const get = { action: AlarmRequest_AlarmAction.GET };
      const { alarms } = await request(client.call(methods.alarm, get, { timeoutMs }));
      unhealthy = alarms.filter(({ alarm }) => alarm !== AlarmType.NOSPACE).length;
    }
  } finally {
    client.close();
  }
  if (unhealthy > 0) throw new CommandFailure(ExitCode.Error, "the cluster is not healthy; nothing was defragmented");
}

async function isHealthy({ connect, timeoutMs }: Context, endpoint: string, print: Print): Promise<boolean> {
  const member = await connect([endpoint]);
  const { clock } = member.channel;
  const start = clock.monotonic();
  let error = "";
  try {
    await member.call(methods.range, { key: Buffer.from("health") }, { timeoutMs });
    if (hasStalledDisk(await member.call(methods.status, {}, { timeoutMs }))) error = dataDirProblems.stalled;
  } catch (cause) {
    error = messageOf(cause);
  } finally {
    member.close();
  }
  const took = formatDuration(clock.monotonic() - start);
  print(`endpoint: ${endpoint}, health: ${error === ""}, took: ${took}, error: ${error}`);
  return error === "";
}

/** `localhost` and loopback addresses. */
export function isLocalhost(endpoint: string): boolean {
  const { address } = parseEndpoint(endpoint);
  const host = "path" in address ? "" : address.host.toLowerCase();
  return host === "localhost" || host === "::1" || /^127(\.\d{1,3}){3}$/.test(host);
}
