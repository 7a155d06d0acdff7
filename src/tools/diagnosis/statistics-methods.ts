/** Calls `quoratepb.Statistics`, which a member may lack or deny. */
import type { Fields } from "../../client/tools/client.ts";
import type { Method } from "../../client/methods.ts";
import { DescribeRequest, DescribeResponse } from "../../wire/gen/quoratepb/host.ts";
import * as pb from "../../wire/gen/quoratepb/statistics.ts";
import { type Connections, isDenied, isUnimplemented } from "./connections.ts";
import type { SurveyedMember } from "./survey.ts";
import { listNames, printableError } from "./text.ts";
import type { StatisticsAccess } from "./types.ts";

const service = "/quoratepb.Statistics";

export const statisticsMethods = {
  load: { path: `${service}/Load`, request: pb.LoadRequest, response: pb.LoadResponse, repeatable: true },
  health: { path: `${service}/Health`, request: pb.HealthRequest, response: pb.HealthResponse, repeatable: true },
  host: { path: "/quoratepb.Host/Describe", request: DescribeRequest, response: DescribeResponse, repeatable: true },
  heat: { path: `${service}/Heat`, request: pb.HeatRequest, response: pb.HeatResponse, repeatable: true },
};

export interface StatisticsResult<Response> {
  readonly access: StatisticsAccess;
  readonly response: Response | undefined;
  /** Why there is no response. */
  readonly error?: unknown;
}

export async function callStatistics<Request, Response>(
  connections: Connections,
  { endpoint, status, error: statusError }: SurveyedMember,
  method: Method<Request, Response>,
  fields: Fields<Request>,
): Promise<StatisticsResult<Response>> {
  const missing = (error: unknown): StatisticsResult<Response> => ({
    access: isUnimplemented(error) ? "unsupported" : isDenied(error) ? "not-permitted" : "unreachable",
    response: undefined,
    error,
  });
  if (endpoint === undefined || status === undefined) return missing(statusError);
  try {
    return { access: "available", response: await connections.call(endpoint, method, fields, { mayBeMissing: true }) };
  } catch (error) {
    return missing(error);
  }
}

/** One sentence for each reason why members provide no statistics. @param loss - what the report lacks for them. */
export function accessLimitations(
  members: readonly { readonly name: string; readonly access: StatisticsAccess; readonly error?: unknown }[],
  loss: string,
): string[] {
  const sentence = (wanted: StatisticsAccess, text: (names: string) => string): string[] => {
    const names = members.filter(({ access }) => access === wanted).map(({ name }) => name);
    return names.length === 0 ? [] : [text(listNames(names))];
  };
  const unreachable = members
    .filter(({ access }) => access === "unreachable")
    .map(({ name, error }) => ({ name, cause: error === undefined ? "" : `: ${printableError(error)}` }));
  return [
    ...sentence(
      "unsupported",
      (names) => `No request statistics on ${names} (upstream etcd or an older quorate): ${loss}.`,
    ),
    ...sentence("not-permitted", (names) => `Only root may read the request statistics of ${names}: ${loss}.`),
    ...[...new Set(unreachable.map(({ cause }) => cause))].map((cause) => {
      const names = unreachable.filter((member) => member.cause === cause).map(({ name }) => name);
      return `No response from ${listNames(names)}${cause}.`;
    }),
  ];
}
