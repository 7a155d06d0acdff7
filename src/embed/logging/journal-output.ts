/**
 * `--log-outputs=systemd/journal`: writes to the journal over the stream socket that `systemd-cat` uses, because
 * Node.js has no Unix datagram sockets. The stream starts with a header of one setting per line. Each log line is
 * prefixed with its priority:
 *
 *     identifier | unit | priority | level prefix (1) | to syslog (0) | to kmsg (0) | to console (0)
 *     <6>{"level":"info",...}
 *
 * As in etcd, lines that the journal does not accept go to standard error.
 */
import { statSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { dirname, join } from "node:path";
import type { LogLevel } from "../../platform/logger.ts";
import { isFatal } from "./line-queue.ts";
import type { Output } from "./output.ts";

const systemSocket = "/run/systemd/journal/stdout";
/** syslog priorities. */
const priorities: Readonly<Record<LogLevel, number>> = { debug: 7, info: 6, warn: 4, error: 3, panic: 2, fatal: 2 };
const streamHeader = `etcd\n\n${priorities.info}\n1\n0\n0\n0\n`;
/** The maximum bytes buffered for a journal that is not reading. */
const bufferedBytesMax = 1 << 20;

export class JournalOutput implements Output {
  readonly #socket: Socket;
  readonly #fallback: Output["write"];
  #isOpen = false;

  /** @throws {Error} with etcd's text when there is no journal. */
  constructor(fallback: Output["write"], path: string = systemSocket) {
    if (statSync(path, { throwIfNoEntry: false }) === undefined) {
      // Use etcd's message, which names its socket in the same directory.
      const socket = join(dirname(path), "socket");
      throw new Error(`can't find journal (dial unixgram ${socket}: connect: no such file or directory)`);
    }
    this.#fallback = fallback;
    this.#socket = connect(path);
    // The journal socket does not keep the process alive.
    this.#socket.unref();
    this.#socket.on("connect", () => {
      this.#socket.write(streamHeader);
      this.#isOpen = true;
    });
    this.#socket.on("close", () => (this.#isOpen = false));
    this.#socket.on("error", (error) =>
      this.#fallback(`etcd: lost the connection to the journal: ${error.message}\n`, "error"),
    );
  }

  write(line: string, level: LogLevel): void {
    const isAccepted = this.#isOpen && this.#socket.writableLength < bufferedBytesMax;
    if (isAccepted) this.#socket.write(`<${priorities[level]}>${line}`);
    // Bytes that are still buffered in the process are lost at exit.
    if (!isAccepted || (isFatal(level) && this.#socket.writableLength > 0)) this.#fallback(line, level);
  }

  finish(): boolean {
    return true;
  }
}
