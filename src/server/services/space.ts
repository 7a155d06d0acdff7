/** `quoratepb.Space`: this member's database usage, for `quorate space`. A quorate extension. */
import type { PrefixUsage } from "../../mvcc/usage/usage.ts";
import { DiskError, type VolumeSpace } from "../../platform/disk.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { UsageRequest, UsageResponse } from "../../wire/gen/quoratepb/space.ts";
import { rowsOf } from "../usage/rows-message.ts";
import type { Member } from "../contract/member.ts";
import { limitsMessage } from "./limits-message.ts";
import type { ServiceContext } from "./service-context.ts";
import type { MethodRegistry } from "./token-gate.ts";

const defaultLimit = 10;
const limitMax = 100;

export function registerSpaceService(server: MethodRegistry, context: ServiceContext): void {
  server.unary(
    "/quoratepb.Space/Usage",
    context.unary(UsageRequest, UsageResponse, async ({ limit }, reply) => {
      const count = Math.min(limit === 0 ? defaultLimit : limit, limitMax);
      reply(await usageOf(context, count));
    }),
  );
}

async function usageOf(context: ServiceContext, count: number): Promise<UsageResponse> {
  const { spaceUsage, store, platform, prefixQuotas } = context.member;
  const { total, prefixes, main } = await spaceUsage.measure();
  const { largest, mostRevised } = await slicerOf(platform.clock).run("usage report", store.topKeys(count));
  const quotas = await slicerOf(platform.clock).run("usage report", prefixQuotas.measure(count));
  const volume = await volumeOf(context.member);
  const { growth } = spaceUsage;
  const { ordinaryWriteLimit } = context.member.spaceGate;
  const prefixMessage = (usage: PrefixUsage): UsageResponse["prefixes"][number] => ({
    prefix: usage.prefix,
    isKey: usage.isKey,
    rows: rowsOf(usage),
    bytesPerMinute: wholeBytes(growth.prefixRate(usage)),
  });
  return {
    header: context.coldHeader(),
    total: rowsOf(total),
    bytesPerMinute: wholeBytes(growth.totalRate()),
    prefixes: prefixes.slice(0, count).map(prefixMessage),
    mainPrefix: main && prefixMessage(main),
    largestKeys: largest.map((usage) => ({ key: usage.key, rows: rowsOf(usage) })),
    mostRevisedKeys: mostRevised.map((usage) => ({ key: usage.key, rows: rowsOf(usage) })),
    volumeBytes: BigInt(volume?.totalBytes ?? 0),
    volumeFreeBytes: BigInt(volume?.freeBytes ?? 0),
    shortage: context.member.spaceGate.shortage(),
    limits: limitsMessage(prefixQuotas, quotas),
    ordinaryWriteLimit: ordinaryWriteLimit === Infinity ? undefined : BigInt(Math.floor(ordinaryWriteLimit)),
  };
}

/** Undefined when the system does not report it. */
async function volumeOf({ platform, config }: Member): Promise<VolumeSpace | undefined> {
  try {
    return await platform.disk.volume(config.dataDir);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return undefined;
  }
}

function wholeBytes(perMinute: number | undefined): bigint | undefined {
  return perMinute === undefined ? undefined : BigInt(Math.round(perMinute));
}
