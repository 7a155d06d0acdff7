/** Clients that dominate a heavy load, and watchers that do not keep up. */
import { addressOf, type Observation } from "../observation.ts";
import { counted, describeClient, duration, percent, size } from "../text.ts";
import type { Load, LoadRow, Step } from "../types.ts";
import { connected } from "../shell.ts";
import { change, type Draft, hostOf, inspect, thisMachine } from "./remedies.ts";

/** API servers that share a load evenly are not singled out. */
const dominantShare = 0.5;
/** Per minute. */
const bytesMax = 64_000_000;
const requestsMax = 60_000;
const listedRowsMax = 3;
const watchLagMaxSeconds = 5;
/** Watches deliver what others write, and a snapshot is a backup. */
const passiveMethods = new Set(["Watch", "Snapshot"]);

export function checkHeavyClients(observation: Observation): Draft[] {
  const { load } = observation;
  const passive = (rows: readonly LoadRow[]): LoadRow[] => rows.filter(({ method = "" }) => passiveMethods.has(method));
  const totalBytes = bytesOf(load.total) - sumBytes(passive(load.methods));
  const period = duration(load.seconds * 1000);
  const minutes = Math.max(1, load.seconds / 60);
  return load.clients.flatMap(({ client, ...own }): Draft[] => {
    if (client === undefined) return [];
    const name = describeClient(client);
    const rows = load.requests.filter((row) => row.client !== undefined && describeClient(row.client) === name);
    const bytes = bytesOf(own) - sumBytes(passive(rows));
    const isLarge = bytes >= bytesMax * minutes && bytes > totalBytes * dominantShare;
    const isFrequent = own.requests >= requestsMax * minutes && own.requests > load.total.requests * dominantShare;
    if (!isLarge && !isFrequent) return [];
    const largest = rows
      .filter(({ method = "" }) => !isLarge || !passiveMethods.has(method))
      .sort((one, other) => (isLarge ? bytesOf(other) - bytesOf(one) : other.requests - one.requests));
    return [
      {
        check: "heavy-client",
        severity: "warning",
        summary: isLarge
          ? `${name} transferred ${size(bytes)} in ${period}, ${percent(bytes / totalBytes)} of the request traffic`
          : `${name} sent ${counted(own.requests, "request")} in ${period}, ${percent(own.requests / load.total.requests)} of all`,
        members: [],
        client,
        evidence: largest.slice(0, listedRowsMax).map(describeRow),
        advice:
          "Unless this load is expected, have the client page its lists, watch instead of polling, or lower its rate.",
        steps: [
          inspect(
            thisMachine,
            "See the client's requests.",
            connected(observation, `quorate top --once --by requests --sort ${isLarge ? "bytes" : "requests"}`),
          ),
          pagingStep(client.address),
        ],
      },
    ];
  });
}

export function pagingStep(host: string): Step {
  const action = "Page large lists, watch instead of polling, or lower the request rate.";
  return change("disruptive", host, action, "Needs a change of the client or its configuration, and its restart.");
}

export function checkSlowWatchers(observation: Observation): Draft[] {
  const { load, earlier, members } = observation;
  const restart = (host: string): Step =>
    change("disruptive", host, "Fix or restart the client.", "It must resume its watch, or list again.");
  const finding = {
    check: "slow-watcher",
    severity: "warning",
    advice: "Fix or restart the client. Its watch is cancelled when the history that it still needs is compacted.",
  } as const;
  return load.watchers.flatMap((group): Draft[] => {
    const { member, client, prefix, slowWatchers, lagRevisions, lagSeconds, bufferedBytes } = group;
    const slow = counted(slowWatchers, "slow watcher");
    if (client === undefined) {
      if (slowWatchers === 0 || earlier?.withSlowWatchers.has(member) !== true) return [];
      const evidence = [`it also had some ${duration(earlier.ageMs)} earlier; /metrics does not name the clients`];
      const server = members.find(({ name }) => name === member)!;
      const port = addressOf(server.endpoint)?.port;
      const sockets = port === undefined ? undefined : `ss -tn 'sport = :${port}'`;
      const steps = [
        inspect(hostOf(server), "List the clients; a large Send-Q marks a slow one.", sockets),
        restart("the client's host"),
      ];
      return [{ ...finding, summary: `${member} has ${slow}`, members: [member], evidence, steps }];
    }
    if (lagSeconds < watchLagMaxSeconds) return [];
    return [
      {
        ...finding,
        summary: `${describeClient(client)} does not keep up with its watch on ${prefix?.text ?? "all keys"}`,
        members: [],
        client,
        evidence: [
          `${slow} on ${member}, lagging for ${duration(lagSeconds * 1000)}, now by ${counted(lagRevisions, "revision")}`,
          `${size(bufferedBytes)} of responses wait for the client to read`,
        ],
        steps: [
          inspect(
            thisMachine,
            "See whether the lag grows.",
            connected(observation, "quorate top --once --by watchers"),
          ),
          restart(client.address),
        ],
      },
    ];
  });
}

export function describeRow({ method = "", prefix, requests, receivedBytes, sentBytes, timeMs }: LoadRow): string {
  const figures = `${counted(requests, "request")}, ${size(receivedBytes)} received, ${size(sentBytes)} sent`;
  return `${method}${prefix ? ` ${prefix.text}` : ""}: ${figures}, ${duration(timeMs / Math.max(requests, 1))} each`;
}

function bytesOf({ receivedBytes, sentBytes }: Load): number {
  return receivedBytes + sentBytes;
}

function sumBytes(rows: readonly Load[]): number {
  return rows.reduce((sum, row) => sum + bytesOf(row), 0);
}
