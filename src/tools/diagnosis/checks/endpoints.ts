/** Endpoints that serve another cluster, or that belong to no member. */
import { formatId } from "../../../membership/member.ts";
import { clusterIdIn } from "../cluster-choice.ts";
import { clusterIdOf, type Observation } from "../observation.ts";
import { asTable, connected } from "../shell.ts";
import { isOtherCluster } from "../survey.ts";
import { listNames, printableError } from "../text.ts";
import { change, type Draft, inspect, thisMachine } from "./remedies.ts";

/** Either cluster may have the data to keep, so no command here stops or removes a member. */
export function checkClusterIds(observation: Observation): Draft[] {
  const { members, foreign, at } = observation;
  if (foreign.length === 0) return [];
  const displaced = members.filter(({ error }) => isOtherCluster(error)).map(({ name }) => name);
  const endpoints = listNames(foreign.map(({ name }) => name));
  const servers = [...members, ...foreign].flatMap(({ id, name, endpoint, status }) =>
    status === undefined ? [] : [{ id, name, endpoint, status, cluster: formatId(clusterIdIn({ status })) }],
  );
  const onePerCluster = servers.filter((one) => servers.find(({ cluster }) => cluster === one.cluster) === one);
  const place = displaced.length === 0 ? "" : `, in place of ${listNames(displaced)}`;
  return [
    {
      check: "different-history",
      severity: "critical",
      summary: `A cluster other than ${clusterIdOf(observation)} responds at ${endpoints}${place}`,
      members: displaced,
      evidence: servers.map(
        ({ id, name, cluster, status }) =>
          `${name}: member ${id} of cluster ${cluster}, at revision ${status.header?.revision}`,
      ),
      advice:
        "Clients that use both read and write different data. Unless an endpoint is simply wrong, a member has lost " +
        "its data directory, or was restored alone, and has bootstrapped its own cluster.",
      steps: [
        inspect(
          thisMachine,
          "Compare the member lists.",
          ...onePerCluster.map(({ endpoint }) => connected(observation, asTable("etcdctl member list"), endpoint)),
        ),
        change(
          "low",
          thisMachine,
          "Save the data of each cluster.",
          "Writes one copy of each database, secrets included, to the working directory.",
          ...onePerCluster.map(({ cluster, endpoint }) =>
            connected(observation, `etcdctl snapshot save ${cluster}-${at}.db`, endpoint),
          ),
        ),
        change(
          "disruptive",
          "every client",
          "Decide which cluster has the right data, and remove the other one's endpoints (--etcd-servers). If a " +
            "member has left the cluster, stop its process, move its data directory away, and run doctor again.",
          "What was written to the other cluster remains only in its snapshot.",
        ),
      ],
    },
  ];
}

export function checkEndpoints(observation: Observation): Draft[] {
  return observation.unlisted.map(({ id, name, status, error }) => ({
    check: "unknown-endpoint",
    severity: "warning",
    summary:
      status === undefined
        ? `The endpoint ${name} reports no status, and is not the client URL of a member`
        : `The endpoint ${name} belongs to ${id}, which is not in the member list`,
    members: [],
    evidence: [status === undefined ? printableError(error) : `it is at revision ${status.header?.revision}`],
    advice: "It may be misspelled, another address of a member that is down, or left over from a removed member.",
    steps: [
      inspect(
        thisMachine,
        "Compare it with the members' client URLs.",
        connected(
          observation,
          asTable("etcdctl member list"),
          observation.members.find((member) => member.status !== undefined)?.endpoint,
        ),
      ),
      change(
        "disruptive",
        "every client",
        "If it is obsolete, remove it from the endpoints (--etcd-servers).",
        "Most clients need a restart for this.",
      ),
    ],
  }));
}
