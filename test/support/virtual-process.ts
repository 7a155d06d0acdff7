/** A complete member as `etcd` runs it, with listeners and failpoints, in virtual time on a virtual network. */
import { Failpoints } from "../../src/base/failpoints.ts";
import { Url } from "../../src/base/url.ts";
import { openPlainClient } from "../../src/client/api/open-client.ts";
import type { Client } from "../../src/client/api/types.ts";
import { serveFailpoints } from "../../src/embed/listeners/failpoint-control.ts";
import { runMember, type RunningMember } from "../../src/embed/run-member.ts";
import { parseArguments } from "../../src/embed/settings/parse.ts";
import { resolveSettings } from "../../src/embed/settings/settings.ts";
import { HttpDialer, type HttpRequest } from "../../src/http1/client.ts";
import { fetchWhole } from "../../src/http1/fetch.ts";
import { createStderrLogger } from "../../src/platform/node/index.ts";
import {
  createVirtualPlatform,
  Scheduler,
  VirtualDrive,
  VirtualInternet,
  type VirtualPlatform,
} from "../../src/platform/virtual/index.ts";

const host = "10.0.0.1";

export interface HttpResult {
  readonly status: number;
  readonly body: string;
  /** The response headers, with lower-case names. */
  readonly fields: ReadonlyMap<string, string>;
}

export class VirtualProcess {
  readonly scheduler = new Scheduler();
  readonly failpoints: Failpoints;
  /** The clients' platform. */
  readonly outside: VirtualPlatform;
  readonly client: Client;
  readonly clientUrl = `http://${host}:2379`;
  readonly metricsUrl = `http://${host}:2381`;
  readonly controlUrl = `http://${host}:22381`;
  running!: RunningMember;
  readonly #dialer: HttpDialer;

  private constructor(args: readonly string[]) {
    const { scheduler } = this;
    const internet = new VirtualInternet();
    const log = createStderrLogger("fatal", () => undefined);
    const drive = new VirtualDrive({ seed: 1 });
    this.failpoints = new Failpoints({
      panic: (message) => {
        throw new Error(message);
      },
      delay: (ms) => new Promise((resolve) => void platform.clock.setTimer(resolve, ms)),
      random: () => platform.random.float(),
      print: () => undefined,
    });
    const failpoints = this.failpoints.slots;
    const platform = createVirtualPlatform({ scheduler, internet, log, drive, host, seed: 1, failpoints });
    this.outside = createVirtualPlatform({ scheduler, internet, log, drive, host: "10.0.1.1", seed: 2 });
    this.client = openPlainClient(this.outside, [this.clientUrl]);
    this.#dialer = new HttpDialer({ platform: this.outside, dialTimeoutMs: 1_000 });
    this.#start = async () => {
      await serveFailpoints(this.failpoints, `${host}:22381`, platform);
      const settings = resolveSettings(parseArguments(args), { environment: {}, log, readFile: () => "" });
      const onFatal = (error: Error): never => {
        throw error;
      };
      this.running = await runMember({ settings, platform, onFatal, onRemoved: () => undefined });
    };
  }

  readonly #start: () => Promise<void>;

  static async start(flags: readonly string[] = []): Promise<VirtualProcess> {
    const started = new VirtualProcess([
      "--data-dir=/etcd",
      `--listen-client-urls=http://${host}:2379`,
      `--advertise-client-urls=http://${host}:2379`,
      `--listen-metrics-urls=http://${host}:2381`,
      `--listen-peer-urls=http://${host}:2380`,
      `--initial-advertise-peer-urls=http://${host}:2380`,
      `--initial-cluster=default=http://${host}:2380`,
      ...flags,
    ]);
    await started.run(started.#start());
    return started;
  }

  /** Advances virtual time until `promise` settles. */
  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise);
  }

  /** Sends an HTTP request from the clients' host. */
  async fetch(
    url: string,
    more: Partial<Pick<HttpRequest, "method" | "body" | "isFrequent">> = {},
  ): Promise<HttpResult> {
    const { pathname, search, origin } = new URL(url);
    const request = { method: "GET", fields: [], ...more, base: Url.parse(origin), path: pathname + search } as const;
    const { head, body } = await this.run(
      fetchWhole(this.#dialer, request, { timeoutMs: 5_000, bodyBytesMax: 16 << 20 }),
    );
    return { status: head.status, fields: head.fields, body: Buffer.from(body).toString() };
  }
}
