/** The cluster for the lag in `backup list`, which must also work when the cluster is lost. */
import { methods } from "../../../client/methods.ts";
import { formatId } from "../../../membership/member.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { orTimeout } from "../../../platform/or-timeout.ts";
import { openContext } from "../../etcdctl/connect.ts";
import { variableOf } from "../../etcdctl/global-flags.ts";
import type { Invocation } from "../../shared/command.ts";

const waitMs = 2_000;

/** Undefined unless endpoints are given, and one responds in time. It never prompts for a password. */
export async function namedCluster(
  invocation: Invocation,
): Promise<{ clusterId: string; revision: number } | undefined> {
  const { flags, terminal } = invocation;
  const given = (name: string): string =>
    flags.changed(name) ? flags.text(name) : (terminal.environment[variableOf(name)] ?? "");
  const needsPrompt = given("user") !== "" && !given("user").includes(":") && given("password") === "";
  if (needsPrompt || !(flags.changed("endpoints") || variableOf("endpoints") in terminal.environment)) return undefined;
  const read = async (): Promise<{ clusterId: string; revision: number }> => {
    const { endpoints, connect } = await openContext(invocation, { isQuiet: true });
    const { header } = await Promise.any(
      endpoints.map(async (endpoint) => (await connect([endpoint])).call(methods.status, {}, { timeoutMs: waitMs })),
    );
    return { clusterId: formatId(header?.clusterId ?? 0n), revision: Number(header?.revision ?? 0n) };
  };
  return orTimeout(
    new NodeClock(),
    read().catch(() => undefined),
    waitMs,
    () => undefined,
  );
}
