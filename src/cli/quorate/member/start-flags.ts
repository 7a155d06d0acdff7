/** Reads the settings of the running voters, for the printed start command of a new member. */
import { clusterFlagNames, clusterSettings, omittedFlagNames } from "../../../embed/settings/cluster-flags.ts";
import { asObject } from "../../../membership/json.ts";
import { type ClusterAccess, type MemberReport, readHttp, withClient } from "../../../repair/cluster-health.ts";
import type { StartFlags } from "../../../repair/start-instructions.ts";
import { statisticsMethods } from "../../../tools/diagnosis/statistics-methods.ts";
import { flagsOf } from "../../../tools/recovery/launch/etcd-command.ts";
import type { ClusterSettings } from "../../../wire/gen/quoratepb/host.ts";

interface Source extends ClusterSettings {
  readonly name: string;
  /** False if only the command line is known. */
  readonly isComplete: boolean;
}

const examples = "request limits, timeouts, compaction, --max-learners, --auth-token and TLS";

/** Uses the flags of one voter, because a mixture may be invalid: the voter that differs least from its peers. */
export async function readStartFlags(access: ClusterAccess, voters: readonly MemberReport[]): Promise<StartFlags> {
  const sources = (await Promise.all(voters.map((voter) => readSource(access, voter)))).flatMap((each) => each ?? []);
  const distance = (from: Source): number => sources.flatMap((other) => differences(from, other)).length;
  const source = sources
    .toSorted((a, b) => Number(b.isComplete) - Number(a.isComplete) || distance(a) - distance(b))
    .at(0);
  const mayBeUpstream = sources.filter(({ isComplete }) => isComplete).length < voters.length;
  if (source === undefined)
    return {
      flags: [],
      mayBeUpstream,
      notes: [`The members' other settings cannot be read. Add them, such as ${examples}.`],
    };
  const { name, isComplete, omitted } = source;
  const differing = new Set(sources.flatMap((other) => differences(source, other)));
  const isIndividual = (flag: string): boolean => differing.has(flag) && /-(cert|key)-file$/.test(flag);
  const placeholder = (flag: string): string => `${flag}=${flag.slice(2).toUpperCase().replaceAll("-", "_")}`;
  const flags = source.flags.map((flag) => (isIndividual(flagName(flag)) ? placeholder(flagName(flag)) : flag));
  const disputed = [...differing].filter((flag) => !isIndividual(flag));
  const notes = [
    !isComplete &&
      `Only the command line of ${name} is known. Add what its environment or configuration file sets, such as ${examples}.`,
    disputed.length > 0 && `The members differ in ${disputed.join(", ")}: check these settings.`,
    flags.some((flag) => /-(file|key)=/.test(flag)) &&
      `The paths are from ${name}; the new member needs such files too.`,
    disputed.length < differing.size && "Replace the placeholders in capitals with the paths of its own certificates.",
    omitted.length > 0 && `Not included, but set on ${name}: ${omitted.join(", ")}.`,
  ];
  return { flags, mayBeUpstream, notes: notes.filter((note) => note !== false) };
}

/** A flag that a command line lacks may be set in the environment, so that is no difference. */
function differences(a: Source, b: Source): string[] {
  const onlyIn = (own: Source, { flags, isComplete }: Source): string[] =>
    own.flags
      .filter((flag) => !flags.includes(flag))
      .map(flagName)
      .filter((name) => isComplete || flags.map(flagName).includes(name));
  return [...onlyIn(a, b), ...onlyIn(b, a)];
}

function flagName(flag: string): string {
  return flag.split("=")[0];
}

/** Upstream etcd and earlier releases show only their command line, which a configuration file overrides entirely. */
async function readSource(access: ClusterAccess, voter: MemberReport): Promise<Source | undefined> {
  const { name, clientUrls } = voter;
  const host = await withClient(access, clientUrls, (client) =>
    client.call(statisticsMethods.host, {}, { timeoutMs: access.timeoutMs, mayBeMissing: true }),
  ).catch(() => undefined);
  if (host?.settings !== undefined) return { name, isComplete: true, ...host.settings };
  return readHttp(access, voter, "/debug/vars", (body) => {
    const { cmdline } = asObject(JSON.parse(Buffer.from(body).toString()));
    if (!Array.isArray(cmdline)) return undefined;
    const launch = { argv: cmdline.map(String), environment: {} };
    const { given } = flagsOf(launch, [...clusterFlagNames, ...omittedFlagNames, "config-file"]);
    return given.has("config-file") ? undefined : { name, isComplete: false, ...clusterSettings(given) };
  });
}
