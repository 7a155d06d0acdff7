/** The cluster for the lag of a backup. `backup list` must also work when the cluster is lost. */
import { methods } from "../../../client/methods.ts";
import { formatId } from "../../../membership/member.ts";
import type { BackedUpCluster } from "../../../offline/restore/backup-status.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { orTimeout } from "../../../platform/or-timeout.ts";
import { type Context, openContext } from "../../etcdctl/connect.ts";
import { variableOf } from "../../etcdctl/global-flags.ts";
import type { Invocation } from "../../shared/command.ts";

const waitMs = 2_000;

/** Linearizable. Undefined if the read fails. */
export async function currentRevision({ endpoints, connect }: Context): Promise<number | undefined> {
  const client = await connect(endpoints).catch(() => undefined);
  const response = await client
    ?.call(methods.range, { key: Buffer.from("health") }, { timeoutMs: waitMs })
    .catch(() => undefined);
  client?.close();
  return response?.header && Number(response.header.revision);
}

/** Undefined unless endpoints are given, and one responds in time. It never prompts for a password. */
export async function namedCluster(invocation: Invocation): Promise<BackedUpCluster | undefined> {
  const { flags, terminal } = invocation;
  const given = (name: string): string =>
    flags.changed(name) ? flags.text(name) : (terminal.environment[variableOf(name)] ?? "");
  const needsPrompt = given("user") !== "" && !given("user").includes(":") && given("password") === "";
  if (needsPrompt || !(flags.changed("endpoints") || variableOf("endpoints") in terminal.environment)) return undefined;
  const read = async (): Promise<BackedUpCluster> => {
    const context = await openContext(invocation, { isQuiet: true });
    const { endpoints, connect } = context;
    const { header } = await Promise.any(
      endpoints.map(async (endpoint) => (await connect([endpoint])).call(methods.status, {}, { timeoutMs: waitMs })),
    );
    return {
      clusterId: formatId(header?.clusterId ?? 0n),
      revision: Number(header?.revision ?? 0n),
      rereadRevision: () => currentRevision(context),
    };
  };
  return orTimeout(
    new NodeClock(),
    read().catch(() => undefined),
    waitMs,
    () => undefined,
  );
}
