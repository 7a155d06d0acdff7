/**
 * Dependencies shared by all components of a member. Each component receives this object plus its direct collaborators.
 */
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Bootstrapped } from "../contract/bootstrapped.ts";
import type { MemberConfig } from "../contract/config.ts";
import type { EventLog } from "../contract/event-log.ts";
import type { MemberLifecycle } from "../contract/lifecycle.ts";
import type { Applied } from "./applied.ts";
import type { Consensus } from "./consensus.ts";
import type { ReadyScheduler } from "./ready-scheduler.ts";

export interface MemberContext {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly events: EventLog;
  readonly bootstrapped: Bootstrapped;
  readonly lifecycle: MemberLifecycle;
  readonly applied: Applied;
  readonly scheduler: ReadyScheduler;
  readonly consensus: Consensus;
}
