/** The process that reads history for the Changes screen, as `quorate changes` does. It lives as long as its result is shown. */
import { on } from "node:events";
import { isDeepStrictEqual } from "node:util";
import { emptyBytes } from "../../../base/bytes.ts";
import { textOf } from "../../../base/escaped-bytes.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import { terminalText } from "../../../base/terminal-text.ts";
import { methods } from "../../../client/methods.ts";
import type { Client } from "../../../client/tools/client.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import type { ByteString, ChangeSelection, ChangeSummary, WriteChart } from "../../../tools/console/api.ts";
import { ApiError, apiErrorOf } from "../../../tools/console/server/api-error.ts";
import { shellWord, toBytes } from "../../../tools/console/server/byte-string.ts";
import { ChangePages } from "../../../tools/console/server/change-pages.ts";
import { type OwnRequest, OwnRequests } from "../../../tools/diagnosis/own-requests.ts";
import { connected } from "../../../tools/diagnosis/shell.ts";
import { ClusterHistory } from "../../../tools/history/cluster-history.ts";
import { type KeyRange, prefixRange } from "../../../tools/history/history.ts";
import type { Scope } from "../../../tools/history/scope.ts";
import { defaultEtcdPrefix } from "../../../tools/kubernetes/registry-key.ts";
import { type Context, openContext } from "../../etcdctl/connect.ts";
import { globalFlags } from "../../etcdctl/global-flags.ts";
import type { Invocation } from "../../shared/command.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import { FlagError, FlagSet } from "../../shared/flags.ts";
import { Progress } from "../../shared/progress.ts";
import { changesCommand } from "../changes/command.ts";
import { gapLines, hiddenLines } from "../changes/report.ts";
import { readHistory } from "../changes/run.ts";
import { readBounds, readChangeOptions } from "../changes/window.ts";
import { decryptorOf } from "../get/view-options.ts";
import { withPast } from "../history/past.ts";
import { readScope, type ScopeRequest } from "../history/read-scope.ts";
import type { Call, Reply, Setup } from "./history-messages.ts";

const bucketsMax = 120;
const warningPrefix = "Warning: ";

const send = (reply: Reply): void => void process.send?.(reply, undefined, {}, () => undefined);

/** Returns when the console has exited. */
export async function serveHistory(invocation: Invocation): Promise<void> {
  if (process.send === undefined) throw new Error("only the console starts a history reader");
  let reader: HistoryReader | undefined;
  for await (const [message] of on(process, "message", { close: ["disconnect"] }) as AsyncIterable<[Setup | Call]>) {
    if (!("id" in message)) reader = new HistoryReader(invocation, message);
    else {
      const { id } = message;
      reader?.answer(message).then(
        (result) => send({ type: "result", id, result }),
        (error: unknown) => {
          const isInput =
            error instanceof FlagError || (error instanceof CommandFailure && error.exitCode === ExitCode.BadArguments);
          const { kind, message: text } = apiErrorOf(error);
          send({ type: "failure", id, failure: { kind: isInput ? "invalid" : kind, message: terminalText(text) } });
        },
      );
    }
  }
}

class ForwardedRequests extends OwnRequests {
  override record(request: OwnRequest): void {
    send({ type: "request", request });
  }
}

class ForwardedProgress extends Progress {
  #percent = 0;

  override show(done: number, total: number): void {
    const percent = Math.floor((100 * done) / total);
    if (percent !== this.#percent)
      send({ type: "progress", progress: { share: done < total ? done / total : undefined } });
    this.#percent = percent;
  }
}

class HistoryReader {
  readonly #setup: Setup;
  readonly #invocation: Invocation;
  readonly #warnings: string[] = [];
  #result: { readonly pages: ChangePages; readonly revertWords: readonly string[] } | undefined;

  constructor(invocation: Invocation, setup: Setup) {
    this.#setup = setup;
    const flags = new FlagSet([...globalFlags, ...(changesCommand.flags ?? [])]);
    for (const [name, value] of setup.flags) flags.set(name, value);
    const write = (line: string | Uint8Array): void => {
      const text = terminalText(String(line).trim());
      if (text.startsWith(warningPrefix)) this.#warnings.push(text.slice(warningPrefix.length));
      else if (!text.startsWith("--")) send({ type: "progress", progress: { message: text } });
    };
    const terminal = { ...invocation.terminal, error: { write }, progress: new ForwardedProgress(() => undefined) };
    this.#invocation = { ...invocation, flags, args: [], terminal };
  }

  async answer({ method, request }: Call): Promise<object> {
    if (method === "activity") return this.#activity(request.seconds);
    if (method === "changes") return this.#read(request);
    const { pages, revertWords } = this.#result!;
    if (method === "changeRows") return pages.rows(request.from);
    const { key, from, ...view } = request;
    const command = key.includes("\0") ? undefined : this.#revertCommand([`--key=${shellWord(key)}`, ...revertWords]);
    return { ...pages.writes(key, from, { ...view, decryptor: decryptorOf(this.#invocation.flags) }), command };
  }

  async #activity(seconds: number): Promise<WriteChart> {
    const { connect, timeoutMs } = await this.#open();
    const range = { key: Uint8Array.of(0), rangeEnd: emptyBytes };
    const openCluster = async () => ClusterHistory.open(await connect(), range.key, timeoutMs);
    const untilMs = Date.now();
    const buckets = await withPast(this.#invocation, { range, openCluster, cluster: "optional" }, async ({ archive }) =>
      archive?.activity({ sinceMs: untilMs - 1000 * seconds, untilMs, bucketsMax }),
    );
    return { axis: "time", buckets: buckets ?? [] };
  }

  async #read({ prefix, showsAll, ...texts }: ChangeSelection): Promise<ChangeSummary> {
    const invocation = { ...this.#invocation, args: prefix === "" ? [] : [textOf(toBytes(prefix))] };
    const given = Object.entries(texts).filter(([, text]) => text !== "");
    for (const [name, text] of given) invocation.flags.set(name, text);
    const request = readScope(invocation, { isOptional: true });
    const bounds = readBounds(invocation);
    if (invocation.flags.changed("from") && bounds.since === undefined)
      throw new ApiError("invalid", "Drag on the chart, or fill in Since.");
    const common = readChangeOptions(invocation);
    const context = await this.#open();
    const permitted = await this.#onlyIfReadable(request, context);
    const optionsFor = (scope: Scope) => ({ ...common(scope), showsAll });
    const listing = await readHistory(invocation, permitted, optionsFor, async () => context);
    const { changes, window, doubts } = listing;
    const wordsOf = (...names: string[]): string[] =>
      given.flatMap(([name, text]) => (names.includes(name) ? `--${name}=${shellQuote(text)}` : []));
    const revertWords = [
      ...wordsOf("manager"),
      `--since=${window.since}`,
      `--until=${window.until}`,
      ...this.#setup.sourceWords,
    ];
    this.#result = { pages: new ChangePages(changes), revertWords };
    const [sinceMs, untilMs] = [bounds.since, bounds.until].map((it) =>
      typeof it === "number" && it < Infinity ? it : undefined,
    );
    return {
      since: Number(window.since),
      until: Number(window.until),
      sinceMs,
      untilMs,
      counts: changes.counts,
      chart: changes.writeCounts(bucketsMax),
      omissions: hiddenLines(changes, "; Routine writes lists them"),
      warnings: [...gapLines(listing).map(terminalText), ...this.#warnings.filter((text) => !doubts.includes(text))],
      command: this.#revertCommand([...wordsOf("namespace", "kind"), ...revertWords], prefix),
    };
  }

  /** A backup has no permissions, so the cluster must confirm that the user may read the whole scope. That needs no quorum. */
  async #onlyIfReadable(
    request: ScopeRequest,
    { connect, timeoutMs }: Pick<Context, "connect" | "timeoutMs">,
  ): Promise<ScopeRequest> {
    // Logging in needs a quorum, unlike the console's token, which may have expired.
    const client = await connect().catch((error: unknown) => {
      if (apiErrorOf(error).kind !== "unreachable") throw error;
      return connect(undefined, undefined, { token: this.#setup.token });
    });
    const check = async ({ key, rangeEnd }: KeyRange): Promise<void> => {
      try {
        await client.call(methods.range, { key, rangeEnd, countOnly: true, serializable: true }, { timeoutMs });
      } catch (error) {
        if (apiErrorOf(error).kind !== "not-permitted") throw error;
        throw new ApiError("not-permitted", "enter a prefix whose keys the user may all read");
      }
    };
    await check(request.range);
    // Kinds are looked up among the definitions of custom resources.
    if (this.#invocation.flags.changed("kind"))
      await check(prefixRange(toBytes(`${defaultEtcdPrefix}/apiextensions.k8s.io/`)));
    return {
      ...request,
      async resolve(...args) {
        const scope = await request.resolve(...args);
        if (!isDeepStrictEqual(scope.range, request.range)) await check(scope.range);
        return scope;
      },
    };
  }

  async #open(): Promise<Pick<Context, "connect" | "timeoutMs">> {
    const { userAgent, endpoint } = this.#setup;
    const { connect, timeoutMs } = await openContext(this.#invocation, { isQuiet: true, userAgent });
    const { createClient } = new ForwardedRequests(userAgent, new NodeClock());
    const open = async (other?: Pick<Client, "token">): Promise<Client> => {
      const client = await connect(undefined, undefined, other, createClient);
      client.channel.preferred = endpoint;
      return client;
    };
    let loggedIn: Promise<Client> | undefined;
    return { timeoutMs, connect: (_, __, other) => (other === undefined ? (loggedIn ??= open()) : open(other)) };
  }

  #revertCommand(words: readonly string[], prefix: ByteString = ""): string {
    const argument = prefix === "" ? [] : [shellWord(prefix)];
    const [before, after] = prefix.startsWith("-") ? [[], ["--", ...argument]] : [argument, []];
    return [connected(this.#setup, ["quorate revert", ...before, ...words].join(" ")), ...after].join(" ");
  }
}
