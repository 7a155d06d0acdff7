/**
 * `npm run bench:client [-- ETCD]`: `quorate/client` compared with the `etcd3` package, against one member of quorate or of the
 * given etcd binary. Each library runs in its own process with its default options, in alternating rounds. The table shows the
 * median per second and per CPU-second of the client; the second figure depends less on the server and on other load.
 */
import type { Rates } from "./client-load.ts";
import { quorateOf } from "./contenders.ts";
import { runGenerator } from "./drive.ts";
import { median } from "./quantiles.ts";
import type { OptionsOf } from "./scenarios.ts";
import { RunningServer } from "./servers.ts";

const libraries = ["quorate", "etcd3"] as const;

export async function client({ root, work, rounds, etcd }: OptionsOf<"client">): Promise<void> {
  const command = etcd.at(0) ?? quorateOf(root).command;
  const server = await RunningServer.start({ name: "quorate", command, args: [] }, work);
  const endpoint = `http://127.0.0.1:${server.port}`;
  const results = libraries.map((): Rates[][] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [index, library] of libraries.entries())
      results[index].push(await runGenerator("client-load.ts", { library, endpoint }));
  }
  await server.stop();
  console.log("| workload | quorate/client, per s | etcd3 | ratio | quorate/client, per CPU-s | etcd3 | ratio |");
  console.log("|---|---|---|---|---|---|---|");
  for (const [index, { name }] of results[0][0].entries()) {
    const cells = (["perSecond", "perCpuSecond"] as const).flatMap((rate) => {
      const [quorate, etcd3] = results.map((runs) => median(runs.map((run) => run[index][rate])));
      return [Math.round(quorate), Math.round(etcd3), (quorate / etcd3).toFixed(1)];
    });
    console.log(`| ${[name, ...cells].join(" | ")} |`);
  }
}
