/**
 * Probes a peer every few seconds, for round-trip times and to warn of clock drift. etcd probes over two kinds of connections and
 * logs under their names, which alerts may match, so each result is reported under both.
 * Source: etcd rafthttp/probing_status.go, github.com/xiang90/probing.
 */
import { formatDuration } from "../base/duration.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import { formatId } from "../membership/member.ts";
import type { HttpDialer, HttpExchange } from "../http1/client.ts";
import { connectionTimeoutMs } from "../http1/limits.ts";
import { clockDriftMaxMs, probePeriodMs, probeReportFailingMs, probeReportMs, smallBodyBytesMax } from "./limits.ts";
import type { PeerCounters } from "./metrics.ts";
import { UrlPicker } from "./url-picker.ts";

/** Weight of the latest sample in the smoothed round-trip time. */
const smoothing = 0.125;
const roundTripperNames = ["ROUND_TRIPPER_SNAPSHOT", "ROUND_TRIPPER_RAFT_MESSAGE"];
/**
 * Probes reuse their connection, because a TLS handshake occupies both event loops for milliseconds. An occasional new connection
 * still detects a peer that accepts none, for example after its certificate expired.
 */
const probesPerConnection = 15;
const recentRoundTripsMax = 2;

export interface ProberParts {
  readonly peerId: bigint;
  readonly urls: readonly string[];
  readonly dialer: HttpDialer;
  readonly log: Logger;
  readonly counters: PeerCounters;
}

export class Prober {
  readonly #parts: ProberParts;
  readonly #picker: UrlPicker;
  readonly #clock: Clock;
  readonly #ticker: Timer;
  #reportTimer: Timer;
  #exchange: HttpExchange | undefined;
  #isHealthy = false;
  #count = 0;
  #roundTripMs = 0;
  #clockDifferenceMs = 0;
  #error = "";

  constructor(parts: ProberParts) {
    this.#parts = parts;
    this.#picker = new UrlPicker(parts.urls);
    this.#clock = parts.dialer.clock;
    this.#ticker = this.#clock.setTicker(() => this.#probe(), probePeriodMs);
    // The first report comes soon, so that an error is seen early.
    this.#reportTimer = this.#clock.setTimer(this.#reportStatus, probeReportFailingMs);
  }

  stop(): void {
    this.#ticker.cancel();
    this.#reportTimer.cancel();
    this.#exchange?.cancel();
  }

  #probe(): void {
    if (this.#exchange !== undefined) return;
    const base = this.#picker.pick();
    const isFrequent = this.#isHealthy && ++this.#count % probesPerConnection !== 0;
    let sentMs = 0;
    let status = "";
    let body = "";
    const finish = (error: string): void => {
      this.#exchange = undefined;
      if (error === "") return;
      this.#isHealthy = false;
      this.#error = error;
      // An idle connection can break unnoticed, which does not mean that the peer is unreachable.
      if (exchange.isReused && !this.#parts.dialer.isClosed) this.#probe();
      else this.#picker.unreachable(base);
    };
    const exchange = this.#parts.dialer.send(
      { method: "GET", base, path: "/raft/probing", fields: [], isFrequent },
      {
        connected: () => {
          sentMs = this.#clock.monotonic();
        },
        head: (head) => {
          if (head.status !== 200) status = head.statusLine;
        },
        data: (view) => {
          if (body.length < smallBodyBytesMax) body += Buffer.from(view).toString("latin1");
        },
        ended: () => {
          if (status !== "") finish(`got unexpected HTTP status code ${status} from ${base.origin}/raft/probing`);
          else finish(this.#record(body, this.#clock.monotonic() - sentMs));
        },
        failed: (error) => finish(error.message),
      },
    );
    exchange.expireIn(connectionTimeoutMs, "i/o timeout");
    this.#exchange = exchange;
  }

  /** Records a probe's result. Returns an error message, or "" if the response is valid. */
  #record(body: string, tookMs: number): string {
    const match = /"OK":\s*true/.test(body) ? /"Now":\s*"([^"]+)"/.exec(body) : null;
    const peerMs = match === null ? Number.NaN : Date.parse(match[1]);
    if (Number.isNaN(peerMs)) return "invalid probe response";
    this.#isHealthy = true;
    this.#error = "";
    const { counters } = this.#parts;
    counters.recentRoundTripsMs = [...counters.recentRoundTripsMs, tookMs].slice(-recentRoundTripsMax);
    this.#roundTripMs = (1 - smoothing) * this.#roundTripMs + smoothing * tookMs;
    this.#clockDifferenceMs = this.#clock.now() - peerMs - this.#roundTripMs / 2;
    return "";
  }

  readonly #reportStatus = (): void => {
    for (const name of roundTripperNames) this.#reportAs(name);
    this.#reportTimer = this.#clock.setTimer(
      this.#reportStatus,
      this.#isHealthy ? probeReportMs : probeReportFailingMs,
    );
  };

  #reportAs(name: string): void {
    const { log, peerId, counters } = this.#parts;
    const rttSeconds = this.#roundTripMs / 1000;
    const fields = {
      "round-tripper-name": name,
      "remote-peer-id": formatId(peerId),
      rtt: formatDuration(this.#roundTripMs),
      ...(this.#error === "" ? {} : { error: this.#error }),
    };
    if (!this.#isHealthy) log.warn("prober detected unhealthy status", fields);
    // etcd checks only one direction; drift in either is a problem.
    if (Math.abs(this.#clockDifferenceMs) > clockDriftMaxMs) {
      log.warn("prober found high clock drift", { ...fields, "clock-drift": formatDuration(this.#clockDifferenceMs) });
    }
    counters.roundTripSeconds.observe(rttSeconds);
  }
}
