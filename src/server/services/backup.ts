/** `quoratepb.Backup`: takes a base of the continuous backup now, for `quorate backup base`. A quorate extension. */
import { InvariantError } from "../../base/assert.ts";
import { messageOf } from "../../base/errors.ts";
import { Code } from "../../wire/errors.ts";
import { TakeBaseRequest, TakeBaseResponse } from "../../wire/gen/quoratepb/backup.ts";
import type { TakenBase } from "../contract/backup-counters.ts";
import type { ServiceContext } from "./service-context.ts";
import type { MethodRegistry } from "./token-gate.ts";

/** Returns undefined on a member without continuous backup. */
export type BaseTaker = () => Promise<TakenBase> | undefined;

export function registerBackupService(server: MethodRegistry, context: ServiceContext, takeBase?: BaseTaker): void {
  server.unary(
    "/quoratepb.Backup/TakeBase",
    context.unary(TakeBaseRequest, TakeBaseResponse, async (_, reply, call) => {
      let base: TakenBase | undefined;
      try {
        base = await takeBase?.();
      } catch (error) {
        if (error instanceof InvariantError) throw error;
        return call.fail(Code.Unknown, `cannot take a base: ${messageOf(error)}`);
      }
      if (base === undefined)
        return call.fail(
          Code.FailedPrecondition,
          "this member has no continuous backup: --quorate-backup-url is not set",
        );
      const { url, timeline, revision, size, recipients, isDisputed = false } = base;
      const numbers = { revision: BigInt(revision), size: BigInt(size) };
      reply({ header: context.coldHeader(), url, timeline, ...numbers, recipients: [...recipients], isDisputed });
    }),
  );
}
