/** A `quorate` process that serves the console, and plain HTTP requests to it. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import {
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request as httpRequest,
} from "node:http";
import { request as httpsRequest, type RequestOptions } from "node:https";
import { text } from "node:stream/consumers";
import type { Api, Failure } from "../../src/tools/console/api.ts";
import { program } from "./process.ts";

export interface HttpResult {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

export class ConsoleProcess {
  /** As printed, with the token. */
  readonly url: string;
  readonly origin: string;
  readonly token: string;
  readonly #child: ChildProcess;

  private constructor(child: ChildProcess, url: string) {
    this.#child = child;
    this.url = url;
    [this.origin, this.token] = url.split("/#token=");
  }

  static start(endpoints: readonly string[], flags: readonly string[] = []): Promise<ConsoleProcess> {
    return ConsoleProcess.run(program("quorate"), ["console", `--endpoints=${endpoints.join(",")}`, ...flags]);
  }

  /** Waits for the URL. @throws with the output if the process exits first. */
  static run(command: string, args: readonly string[], env: Record<string, string> = {}): Promise<ConsoleProcess> {
    const child = spawn(command, args, { stdio: "pipe", env: { PATH: process.env["PATH"], ...env } });
    let output = "";
    return new Promise((resolve, reject) => {
      for (const stream of [child.stdout, child.stderr]) {
        stream.on("data", (chunk: Buffer) => {
          output += chunk.toString();
          const url = /https?:\/\/[^\s"]+#token=[\w-]+(?=["\n])/.exec(output)?.[0];
          if (url !== undefined) resolve(new ConsoleProcess(child, url));
        });
      }
      child.once("error", reject);
      child.once("close", (code) => reject(new Error(`exit code ${code}: ${output}`)));
    });
  }

  /** Connects to 127.0.0.1, whatever the URL's host. An undefined header is left out. */
  async request(
    options: Omit<RequestOptions, "headers"> & { headers?: OutgoingHttpHeaders },
    body?: string | Uint8Array,
  ): Promise<HttpResult> {
    const { protocol, port } = new URL(this.origin);
    const all = { authorization: `Bearer ${this.token}`, "content-type": "application/json", ...options.headers };
    const headers = Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
    const send = protocol === "https:" ? httpsRequest : httpRequest;
    const request = send({ host: "127.0.0.1", port, method: "POST", agent: false, ...options, headers });
    // The server may respond and close before it has read a long body.
    request.on("error", () => undefined).end(body);
    const [response] = (await once(request, "response")) as [IncomingMessage];
    return { status: response.statusCode ?? 0, headers: response.headers, body: await text(response) };
  }

  /** @throws an error with the message `KIND: MESSAGE`. */
  async call<Method extends keyof Api>(method: Method, request: Partial<Api[Method][0]> = {}): Promise<Api[Method][1]> {
    const { status, body } = await this.request({ path: `/api/${method}` }, JSON.stringify(request));
    if (status === 200) return JSON.parse(body) as Api[Method][1];
    const { kind, message } = JSON.parse(body) as Failure;
    throw new Error(`${kind}: ${message}`);
  }

  /** The IDs of the processes that read history for it. */
  children(): number[] {
    const { pid } = this.#child;
    return readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean).map(Number);
  }

  /** Keeps the process stopped while `action` runs. */
  async whileFrozen(action: () => Promise<void>): Promise<void> {
    this.#child.kill("SIGSTOP");
    await action().finally(() => this.#child.kill("SIGCONT"));
  }

  /** @returns the exit code. */
  async stop(): Promise<number | null> {
    if (this.#child.exitCode === null && this.#child.signalCode === null) {
      this.#child.kill("SIGTERM");
      await once(this.#child, "exit");
    }
    return this.#child.exitCode;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }
}
