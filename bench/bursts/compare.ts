/** Runs seeded bursts on quorate and on upstream etcd with the same memory limit. See bench/bursts/README.md. */
import { randomInt } from "node:crypto";
import { mkdirSync, mkdtempSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { messageOf } from "../../src/base/errors.ts";
import { removeFolder } from "../../test/support/process.ts";
import { findContenders, quorateOf, requireFile } from "../contenders.ts";
import { buildGenerator } from "../kubernetes/generator.ts";
import type { OptionsOf } from "../scenarios.ts";
import { atEqualPriority, type Contender, makeCertificate } from "../servers.ts";
import { UsageError } from "../usage-error.ts";
import { describePlan, planOf } from "./plan.ts";
import { requireProxy } from "./proxy.ts";
import { type Setup, startTrial, type Trial, writeDatabase } from "./trial.ts";
import {
  describeOutcomes,
  expectedFailureOf,
  isSuccess,
  type SeedResult,
  type ServerName,
  summarize,
  verdictOf,
} from "./verdict.ts";

export async function bursts(options: OptionsOf<"bursts">): Promise<unknown> {
  const fresh = Array.from({ length: options.fresh ?? 0 }, () => randomInt(1e6, 1e9));
  const plans = [...(options.seeds?.flat() ?? []), ...fresh].map(planOf);
  if (plans.length === 0) throw new UsageError("choose seeds with --seeds or --fresh");
  if (options.plans) {
    // The runner exits next, which would truncate the output to a pipe.
    await new Promise((resolve) => process.stdout.write(`${plans.map(describePlan).join("\n")}\n`, resolve));
    return plans;
  }
  for (const { route } of plans)
    if (route.proxy !== undefined && route.proxy !== "grpc-proxy") requireProxy(route.proxy);
  const [etcd] = findContenders({ root: ".", go: options.go || undefined, contender: "etcd" });
  // Upstream has the generator's priority. quorate may raise its own, as in production, and then outpaces its clients.
  const servers = {
    quorate: withEtcdutl(quorateOf(options.root)),
    etcd: { ...withEtcdutl(etcd), ...atEqualPriority(etcd) },
  };
  const baseline = options.baseline ? { ...servers.quorate, command: requireFile(options.baseline) } : undefined;
  const [generator, tls] = [buildGenerator(), makeCertificate(options.work)];
  if (options.logs !== undefined) mkdirSync(options.logs, { recursive: true });
  console.log(`${options.root} on Node.js ${process.version}, and ${etcd.command}`);

  const results: SeedResult[] = [];
  for (const plan of plans) {
    console.log(describePlan(plan));
    const started = performance.now();
    const folder = mkdtempSync(join(options.work, "seed-"));
    const setup = {
      plan,
      servers,
      baseline,
      generator,
      folder,
      tls: plan.hasTls ? tls : undefined,
      logs: options.logs ?? folder,
    };
    const result = await runSeed(setup, options);
    removeFolder(folder);
    results.push(result);
    const verdict = verdictOf(result);
    const reason =
      verdict === "UNSERVED"
        ? "upstream does not serve it within the limit"
        : (result.error ?? expectedFailureOf(result));
    const seconds = Math.round((performance.now() - started) / 1000);
    for (const line of describeOutcomes(result)) console.log(line);
    console.log(`  ${verdict} ${plan.seed} in ${seconds} s${reason === undefined ? "" : `: ${reason}`}`);
  }
  console.log(`\n${summarize(results).join("\n")}`);
  if (!isSuccess(results)) process.exitCode = 1;
  return results.map((result) => ({ verdict: verdictOf(result), ...result }));
}

function withEtcdutl(contender: Contender): Contender & { etcdutl: string } {
  const { command } = contender;
  const etcdutl = requireFile(join(dirname(command), basename(command).replace("etcd", "etcdutl")));
  return { ...contender, etcdutl };
}

async function runSeed(setup: Setup, { explore, contender }: OptionsOf<"bursts">): Promise<SeedResult> {
  let result: SeedResult = { plan: setup.plan };
  let stage = "writing the database";
  const trials: Partial<Record<ServerName, Promise<Trial>>> = {};
  try {
    const database = await writeDatabase(setup);
    const start = (name: ServerName): Promise<Trial> => (trials[name] ??= startTrial(setup, name, database));
    // Upstream idles for seconds before its first election, so it starts early. The loop reports a failed start.
    if (!explore && contender === undefined) start("etcd").catch(() => undefined);
    // The order of the two builds alternates, so that it does not bias their ratio.
    const builds: ServerName[] = setup.baseline === undefined ? ["quorate"] : ["quorate", "baseline"];
    if (setup.plan.seed % 2 === 1) builds.reverse();
    for (const name of [...builds, "etcd"] as const) {
      if (name === "etcd" && (contender === "quorate" || (explore && verdictOf(result) === "PASS"))) break;
      stage = name;
      const trial = await start(name);
      const outcome = await trial.run();
      await trial.stop();
      result = { ...result, [name]: outcome };
    }
    return result;
  } catch (error) {
    await Promise.allSettled(Object.values(trials).map(async (trial) => (await trial).stop()));
    return { ...result, error: `${stage}: ${messageOf(error)}` };
  }
}
