/** A machine in virtual time whose power may fail. Its drive persists across processes. */
import { createStderrLogger } from "../../src/platform/node/stderr-logger.ts";
import {
  createVirtualPlatform,
  Scheduler,
  VirtualDrive,
  VirtualInternet,
  type VirtualPlatform,
} from "../../src/platform/virtual/index.ts";

export class VirtualMachine {
  readonly scheduler = new Scheduler();
  readonly drive: VirtualDrive;
  readonly #internet = new VirtualInternet();
  #boots = 0;

  /** @param seed - determines which unsynced data survives a crash. */
  constructor(seed: number) {
    this.drive = new VirtualDrive({ seed });
  }

  /** The platform of a new process. */
  boot(): VirtualPlatform {
    return createVirtualPlatform({
      scheduler: this.scheduler,
      drive: this.drive,
      internet: this.#internet,
      host: "10.0.0.1",
      seed: ++this.#boots,
      log: createStderrLogger("fatal", () => undefined),
    });
  }

  /**
   * Runs `scenario` until the power fails at its `operation`-th disk operation.
   *
   * @returns false if the scenario finished first.
   * @throws if the scenario failed first.
   */
  async crashDuring(platform: VirtualPlatform, operation: number, scenario: () => Promise<unknown>): Promise<boolean> {
    let hasCrashed = false;
    let isOver = false;
    this.drive.crashAt(this.drive.operationCount + operation, () => {
      hasCrashed = true;
      platform.clock.stop();
    });
    const outcome = scenario();
    const end = (): void => void (isOver = true);
    outcome.then(end, end);
    await this.scheduler.runUntil(() => isOver || hasCrashed);
    // After the crash the promise may reject or hang; only the drive's contents matter.
    if (!hasCrashed) await outcome;
    return hasCrashed;
  }
}
