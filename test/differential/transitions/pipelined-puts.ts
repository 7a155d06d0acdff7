/** A client puts one key repeatedly at a follower, without waiting for responses, while the leader stalls and dies. */
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../support/eventually.ts";
import { messageOf, numberOf, textOf } from "../message.ts";
import { transports } from "./calls.ts";
import type { Exchange } from "./clients.ts";
import type { Cluster } from "./cluster.ts";
import type { Trial } from "./trial.ts";

const intervalMs = 100;

export async function pipelinePuts(trial: Trial, cluster: Cluster): Promise<void> {
  const sent = transports.map((): Exchange[] => []);
  /** The order of two puts is defined only if the member has proposed the first before the second is sent. */
  const areProposed = async (): Promise<boolean> => {
    const metrics = trial.clientOf("json").start("/metrics", {});
    await metrics.ended;
    const lines = metrics.responses.map(({ message }) => textOf(message, "line"));
    const pending = Number(lines.find((line) => line.startsWith("etcd_server_proposals_pending "))?.split(" ")[1]);
    return pending >= sent.flat().filter(({ end }) => end === undefined).length;
  };
  const send = async (): Promise<void> => {
    for (const [at, transport] of transports.entries()) {
      sent[at].push(trial.clientOf(transport).start("KV/Put", { key: transport, value: `${sent[at].length}` }));
    }
    await sleep(intervalMs);
    await eventually("the puts are proposed", areProposed, { limitMs: 20_000 });
  };
  await trial.probe();
  cluster.second.process?.signal("SIGSTOP");
  await send();
  await cluster.stop(cluster.second, "SIGKILL");
  await eventually("another member leads", async () => {
    await send();
    return ![undefined, cluster.second].includes(await cluster.leaderAt(cluster.probed));
  });
  await send();
  await send();
  // A put that was lost with the leader fails only at the request timeout, and has no place in the order.
  await eventually("the last puts end", () => sent.every((puts) => puts.at(-1)?.end !== undefined));
  await sleep(1000);
  for (const [at, transport] of transports.entries()) {
    const acknowledged = sent[at].flatMap(({ responses }) => responses);
    const revisions = acknowledged.map(({ message }) => numberOf(messageOf(message, "header"), "revision"));
    const isOrdered = revisions.every((revision, position) => position === 0 || revision > revisions[position - 1]);
    trial.observations.push({
      call: "pipelined-puts",
      transport,
      limit: "none",
      end: sent[at].at(-1)?.end ?? "",
      responses: isOrdered ? "applied in the order of sending" : "a put overwrote a later one",
      left: "",
      times: [],
    });
    for (const put of sent[at]) put.abort();
  }
}
