/**
 * Reads `--quorate-limits-file` at startup and when it changes. The content is polled by path, which also notices a renamed
 * file and the symbolic link that Kubernetes swaps in a ConfigMap volume.
 */
import { messageOf } from "../../base/errors.ts";
import { quotaPrefixWarning } from "../../base/prefix-mistakes.ts";
import type { Logger } from "../../platform/logger.ts";
import { loadUserText } from "../../platform/node/user-file.ts";
import type { MemberLifecycle } from "../../server/contract/lifecycle.ts";
import type { Limits, PrefixQuotas } from "../../server/contract/prefix-quotas.ts";
import { parseLimits } from "./parse-limits.ts";

const pollMs = 1_000;

type Target = Pick<PrefixQuotas, "configure" | "fileError">;

/** The file's text, or why it cannot be read. */
interface Reading {
  readonly text?: string;
  readonly error?: string;
}

export class LimitsFile {
  readonly #path: string;
  readonly #log: Logger;
  readonly #initial: Limits;
  /** The text of the limits in effect. */
  #text: string;
  #previous: Reading;
  #isHandled = true;
  #isPolling = false;

  private constructor(path: string, text: string, log: Logger) {
    this.#path = path;
    this.#log = log.withCaller("embed/limits/limits-file.ts");
    this.#initial = parseLimits(path, text);
    this.#text = text;
    this.#previous = { text };
  }

  /** @throws {Error} if the file is unreadable or invalid: a member must not start without its limits. */
  static async open(path: string, log: Logger): Promise<LimitsFile> {
    try {
      return new LimitsFile(path, await loadUserText(path), log);
    } catch (cause) {
      throw new Error(`--quorate-limits-file: ${messageOf(cause)}`, { cause });
    }
  }

  /** Applies the limits, and every later version until the member stops. */
  follow(quotas: Target, lifecycle: Pick<MemberLifecycle, "every">): void {
    this.#apply(quotas, this.#initial);
    lifecycle.every(pollMs, () => void this.poll(quotas));
  }

  /** Acts on new content when two consecutive polls return it, so that a file that is being written is not used. */
  async poll(quotas: Target): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    const reading: Reading = await loadUserText(this.#path).then(
      (text) => ({ text }),
      (error: unknown) => ({ error: messageOf(error) }),
    );
    this.#isPolling = false;
    const isStable = reading.text === this.#previous.text && reading.error === this.#previous.error;
    if (isStable && !this.#isHandled) this.#reload(quotas, reading);
    this.#isHandled = isStable;
    this.#previous = reading;
  }

  #reload(quotas: Target, { text, error }: Reading): void {
    quotas.fileError = undefined;
    if (text === undefined) return this.#keep(quotas, error);
    if (text === this.#text)
      return this.#log.info("the limits file matches the limits in effect", { path: this.#path });
    let limits: Limits;
    try {
      limits = parseLimits(this.#path, text);
    } catch (cause) {
      return this.#keep(quotas, messageOf(cause));
    }
    this.#text = text;
    this.#apply(quotas, limits);
  }

  #apply(quotas: Target, limits: Limits): void {
    quotas.configure(limits);
    const { fingerprint } = limits;
    this.#log.info("loaded the limits file", { path: this.#path, quotas: limits.quotas.length, fingerprint });
    // The prefix stays as written: another one could reject writes that succeed today, and differ between releases.
    for (const { name, prefix, isPerChild } of limits.quotas) {
      const problem = quotaPrefixWarning(prefix, isPerChild);
      if (problem === undefined) continue;
      this.#log.warn("a prefix in the limits file is probably mistyped", { path: this.#path, quota: name, problem });
    }
  }

  #keep(quotas: Target, error: string | undefined): void {
    quotas.fileError = error;
    this.#log.warn("failed to reload the limits file; keeping the previous limits", { error });
  }
}
