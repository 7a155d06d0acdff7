/** Starts the processes that read history for the Changes screen; `history-reader.ts` runs in them. */
import { type ChildProcess, spawn } from "node:child_process";
import { statSync } from "node:fs";
import { resolve } from "node:path";
import { shellQuote } from "../../../base/shell-quote.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { commandOf } from "../../../platform/node/own-program.ts";
import { mute } from "../../../platform/quiet-logger.ts";
import type { ReadProgress } from "../../../tools/console/api.ts";
import { ApiError } from "../../../tools/console/server/api-error.ts";
import type { HistoryCalls, HistoryProcess, StartProcess } from "../../../tools/console/server/history-reads.ts";
import type { OwnRequests } from "../../../tools/diagnosis/own-requests.ts";
import type { Shell } from "../../../tools/diagnosis/shell.ts";
import type { Context } from "../../etcdctl/connect.ts";
import { globalFlags } from "../../etcdctl/global-flags.ts";
import { badArguments } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { locationOf } from "../backup/repository-flags.ts";
import { encryptionConfigFlag } from "../get/value-flags.ts";
import { archiveFlags } from "../history/archive-flags.ts";
import { withBackups } from "../restore/backups.ts";
import { readerFlagName, type Reply, type Setup } from "./history-messages.ts";

const sourceFlags = [...archiveFlags, encryptionConfigFlag];

/** @throws {CommandFailure} if a process could not use the flags. */
export async function checkSourceFlags(flags: FlagSet): Promise<void> {
  for (const name of ["identity-file", encryptionConfigFlag.name]) {
    if (flags.changed(name) && statSync(flags.text(name), { throwIfNoEntry: false })?.isFile() !== true)
      throw badArguments(`--${name} must name a regular file, because the console reads it repeatedly`);
  }
  if (flags.changed("from"))
    return withBackups(flags, { disk: new NodeDisk(mute), onWarning: () => undefined }, async () => undefined);
  const stray = archiveFlags.find(({ name }) => flags.changed(name))?.name;
  if (stray !== undefined)
    throw badArguments(`--${stray} needs ${stray === "identity-file" ? "--snapshot or " : ""}--from`);
}

/** @param flags - after `openContext` has added those of the environment. */
export function processStarter(flags: FlagSet, { credentials }: Context, shell: Shell, own: OwnRequests): StartProcess {
  const given = [...globalFlags, ...sourceFlags].filter(({ name }) => flags.changed(name) && name !== "debug");
  const values = new Map(
    given.map(({ name, type }) => [name, type === "list" ? flags.list(name).join(",") : flags.format(name)]),
  );
  if (credentials !== undefined) values.set("user", credentials.user).set("password", credentials.password);
  // Without a password, the user is ignored, and the process must not ask for one.
  else values.delete("user");
  const sourceWords = sourceFlags.flatMap(({ name, completes }) => {
    if (!flags.changed(name)) return [];
    const location = name === "from" ? locationOf(flags.text(name), flags) : undefined;
    const path =
      location === undefined ? completes && flags.text(name) : location.kind === "directory" && location.path;
    return `--${name}=${shellQuote(path ? resolve(path) : flags.text(name))}`;
  });
  const setup = { flags: [...values], sourceWords, shell, userAgent: own.userAgent };
  return ({ token, channel }) => new ReaderProcess({ ...setup, token, endpoint: channel.preferred }, own);
}

class ReaderProcess implements HistoryProcess {
  progress: ReadProgress = { message: undefined, share: undefined };
  readonly #child: ChildProcess;
  readonly #calls = new Map<number, PromiseWithResolvers<object>>();
  #nextId = 0;
  #failure: ApiError | undefined;

  constructor(setup: Setup, own: OwnRequests) {
    const { file, args } = commandOf("quorate");
    this.#child = spawn(file, [...args, "console", `--${readerFlagName}`], {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
      serialization: "advanced",
      env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ETCDCTL_"))),
    });
    this.#child.on("error", ({ message }) => this.#fail(`The history cannot be read: ${message}.`));
    this.#child.on("exit", (code, signal) =>
      this.#fail(`The process that reads the history ended with ${signal ?? `exit code ${code}`}.`),
    );
    this.#child.on("message", (reply: Reply) => {
      if (reply.type === "request") own.record(reply.request);
      else if (reply.type === "progress") this.progress = { ...this.progress, ...reply.progress };
      else if (reply.type === "result") this.#calls.get(reply.id)?.resolve(reply.result);
      else this.#calls.get(reply.id)?.reject(new ApiError(reply.failure.kind, reply.failure.message));
    });
    this.#child.send(setup);
  }

  async call<Method extends keyof HistoryCalls>(
    method: Method,
    request: HistoryCalls[Method][0],
  ): Promise<HistoryCalls[Method][1]> {
    if (this.#failure !== undefined) throw this.#failure;
    const id = this.#nextId++;
    const call = Promise.withResolvers<object>();
    this.#calls.set(id, call);
    this.#child.send({ id, method, request });
    return (await call.promise.finally(() => this.#calls.delete(id))) as HistoryCalls[Method][1];
  }

  end(): void {
    this.#fail("The read was canceled.");
    this.#child.kill("SIGKILL");
  }

  #fail(message: string): void {
    this.#failure ??= new ApiError("failed", message);
    for (const { reject } of this.#calls.values()) reject(this.#failure);
  }
}
