/** Every difference that does not fail a comparison in transition. */
import type { Release } from "../../interop/upstream-etcd.ts";
import { type Limit, limitMs, type Transport } from "./calls.ts";
import type { Observation } from "./observation.ts";

export type Aspect = "end" | "responses" | "left" | "time";

export interface Setting {
  readonly state: string;
  readonly version: Release;
  readonly tls: boolean;
}

/** Applies to a call that meets all its conditions. */
export interface Rule {
  readonly states?: RegExp;
  readonly calls?: RegExp;
  readonly transports?: readonly Transport[];
  readonly limits?: readonly Limit[];
  /** These match the text `END | RESPONSES | LEFT` of an observation. */
  readonly upstream?: RegExp;
  readonly ours?: RegExp;
  readonly when?: (upstream: Observation, ours: Observation) => boolean;
  /** What may differ. */
  readonly aspects: readonly Aspect[];
}

const everything: readonly Aspect[] = ["end", "responses", "left", "time"];

/** The results differ only in the parts that match. */
const differOnlyIn =
  (aspect: "end" | "responses", part: RegExp) =>
  (upstream: Observation, ours: Observation): boolean =>
    upstream[aspect].replaceAll(part, "") === ours[aspect].replaceAll(part, "");

/** The ends of a call that a shutdown cuts off. Upstream's depends on which of its connections closes first. */
const cutOff =
  /^(connection lost|RST_STREAM 0|Canceled: grpc:|Internal: server closed|Unknown: unexpected HTTP|Unavailable: (error reading|closing transport|etcdserver: server stopped))/;

/** The same at quorate, without the codes after which Go's client and jetcd do not resume a watch. */
const resumableCutOff =
  /^(connection lost|RST_STREAM 0|Unavailable: (error reading|closing transport|etcdserver: server stopped))/;

/** The call has a complete HTTP response. */
const isComplete = ({ end }: Observation): boolean => end.includes("(HTTP") && !end.includes("truncated");

const isEarlier = (upstream: Observation, ours: Observation): boolean => ours.times[0] < upstream.times[0] + 1000;

const endsWhenServiceResumes = ({ times: [, sinceHealed, sinceServed] }: Observation): boolean =>
  sinceHealed > 0 && Math.abs(sinceServed) < 1000;

const position = /raft_term:\w+,revision:\w+/g;
const reads = /^(range|range-require-leader|txn-read|leader|observe|member-list-linearizable|readyz)$/;
const healing = /heals$|^killed|^starting|^stopping/;

/** Races that make two upstream clusters differ. These rules apply in both directions. */
export const variations: readonly Rule[] = [
  // The gateway's timer races with the timer of the gRPC server behind it, whose error depends on the call.
  {
    transports: ["json"],
    limits: ["deadline"],
    upstream: /^DeadlineExceeded/,
    ours: /deadline exceeded|RST_STREAM|request timed out|no leader/,
    when: (_, ours) => ours.times[0] >= limitMs,
    aspects: ["end"],
  },
  // The same race in the proxy's health check, whose reason also quotes the last connection error.
  {
    calls: /^health$/,
    transports: ["proxy"],
    when: differOnlyIn("responses", /GET ERROR:.*/g),
    aspects: ["responses"],
  },
  // The leader's response may arrive before the member has caught up.
  { states: healing, calls: /^lease-ttl$/, when: differOnlyIn("responses", position), aspects: ["responses"] },
  { calls: /keep-alive/, transports: ["proxy"], when: differOnlyIn("responses", position), aspects: ["responses"] },
  // A member may hear from the leader before it notices that its own stream to the leader is broken.
  {
    states: /^partitioned.*heals/,
    limits: ["none"],
    upstream: /possibly due to connection lost/,
    ours: /^OK|future revision/,
    aspects: everything,
  },
  { states: /^partitioned.*heals/, calls: /^standing-(lock|campaign)/, limits: ["cancel"], aspects: ["left"] },
  // The member gives up its leader after a random timeout, and a periodic timer then ends the stream.
  { states: /^unaware/, calls: /(watch|keep-alive)-require-leader/, upstream: /no leader/, aspects: ["time"] },
  // That timer races with the request timeout of a forwarded renewal.
  {
    states: /^unaware-follower/,
    calls: /^keep-alive-require-leader/,
    limits: ["none"],
    when: differOnlyIn("end", /no leader|request timed out/g),
    aspects: ["end"],
  },
  // A timeout names the leader's failure only if the probed member wins the election.
  {
    states: /^killed-leader/,
    limits: ["none"],
    when: differOnlyIn("end", /, possibly due to previous leader failure/g),
    aspects: ["end"],
  },
  // Reads race with the writes that follow the election.
  { states: /^killed-leader/, when: differOnlyIn("responses", /revision:(initial|current)/g), aspects: ["responses"] },
  // The proxy's last attempt to connect may have reached the dying process.
  { states: /^starting/, when: differOnlyIn("end", /connection error: desc = .*/g), aspects: ["end"] },
  // The proxy reconnects after a random backoff. Its queued calls then race with the read by which the test detects that it serves.
  {
    states: /^starting|^stopping/,
    transports: ["proxy"],
    limits: ["none"],
    when: (upstream, ours) => endsWhenServiceResumes(upstream) && endsWhenServiceResumes(ours),
    aspects: ["time"],
  },
  // The proxy gives up a rejected keepalive after a few seconds, which may precede the client's cancellation.
  { states: /^learner/, calls: /^standing-keep-alive/, upstream: /^Canceled/, ours: /^cancelled/, aspects: ["end"] },
  // The member finds the request and the end of its connection together.
  { states: /^starting/, transports: ["json"], limits: ["cancel"], aspects: ["left"] },
  // The deadline starts when the member serves, and so does the wait for the next event.
  {
    states: /^starting/,
    calls: /^(watch|observe)/,
    transports: ["json"],
    limits: ["deadline"],
    aspects: ["responses"],
  },
  // A read may or may not be in flight when the leader changes. The proxy retries it.
  { states: healing, calls: reads, upstream: /leader changed/, ours: /^OK|^open/, aspects: everything },
];

/** Races of upstream whose outcomes quorate must not have. Only the control tolerates them. */
export const upstreamOnlyRaces: readonly Rule[] = [
  {
    states: /^stopping/,
    upstream: cutOff,
    ours: cutOff,
    when: (one, other) => isComplete(one) === isComplete(other),
    aspects: ["end"],
  },
];

const sameAsMember =
  'Proxy: KV and lease error codes, `MemberPromote`, progress requests, client-chosen watch IDs, "require leader"';

interface Intended extends Rule {
  /** The first column of a row in docs/reference/compatibility.md. */
  readonly row: string;
  /** Upstream sometimes behaves like quorate, so two upstream clusters may differ in this way too. */
  readonly isRace?: boolean;
}

export const intended: readonly Intended[] = [
  {
    row: "Proposals that are lost with their leader",
    states: /^killed-leader|^unaware-leader-heals/,
    limits: ["none"],
    upstream: /request timed out/,
    ours: /^OK|future revision/,
    aspects: everything,
  },
  {
    row: "A `Lock` or `Campaign` fails while its member lags or has no quorum",
    calls: /^(standing-)?(lock|campaign)$/,
    upstream: /^(?!OK).*own lock key/,
    ours: /^(?!OK).*\| own lease$/,
    aspects: ["left"],
  },
  {
    row: "Linearizable read without a quorum",
    calls: reads,
    ours: /request timed out|linearizable_read failed/,
    when: isEarlier,
    aspects: ["time"],
    isRace: true,
  },
  {
    row: "Linearizable read without a quorum",
    states: /^stopping-no-quorum/,
    calls: reads,
    upstream: new RegExp(`${cutOff.source}|linearizable_read failed`),
    ours: /request timed out|linearizable_read failed/,
    aspects: ["end", "responses", "time"],
    isRace: true,
  },
  {
    row: "The read that starts an `Observe` fails",
    calls: /^observe/,
    upstream: /^(OK|Unknown: EOF)[^|]*\|  \|/,
    ours: /request timed out|^open/,
    aspects: ["end", "responses", "time"],
  },
  {
    row: "A former leader is asked for a lease's TTL",
    states: /^unaware-leader/,
    calls: /^lease-ttl/,
    upstream: /^OK.*raft_term:initial/,
    aspects: ["end", "responses", "time"],
  },
  {
    row: "Lease renewal forwarded to a former leader",
    states: /^unaware-leader/,
    calls: /keep-alive/,
    aspects: ["end", "responses", "time"],
  },
  {
    row: "A lagging member checks the root role for a compaction, an alarm, a membership change or a downgrade",
    states: /^catching-up/,
    calls: /^compact/,
    ours: /\| oldest revision: OK$/,
    aspects: ["left"],
  },
  {
    row: "`/readyz` on a member that is catching up",
    states: /^catching-up/,
    calls: /^readyz/,
    ours: /linearizable_read failed/,
    when: isEarlier,
    aspects: ["end", "responses", "time"],
  },
  {
    row: "Client port before a leader is elected",
    states: /^starting/,
    calls: /^(health|livez|readyz)/,
    transports: ["json"],
    aspects: ["end", "responses", "time"],
  },
  {
    row: "Calls that are open at shutdown",
    states: /^stopping/,
    upstream: cutOff,
    ours: resumableCutOff,
    when: (upstream, ours) => isComplete(upstream) === isComplete(ours) && isEarlier(upstream, ours),
    aspects: ["end", "time"],
    isRace: true,
  },
  // Upstream may close the client's connection before its gateway has written the error. quorate must complete the response.
  {
    row: "Calls that are open at shutdown",
    states: /^stopping/,
    transports: ["json"],
    upstream: /^connection lost|truncated body/,
    ours: resumableCutOff,
    when: (upstream, ours) => isComplete(ours) && isEarlier(upstream, ours),
    aspects: ["end", "time"],
    isRace: true,
  },
  {
    row: "Calls that are open at shutdown",
    states: /^stopping-no-quorum/,
    limits: ["none"],
    upstream: /deadline exceeded|no leader|request timed out/,
    ours: /^Unavailable: (etcdserver: server stopped|error reading from server)|^connection lost/,
    aspects: ["end", "responses", "time"],
  },
  {
    row: "A `Lock` or `Campaign` waiter at shutdown",
    states: /^stopping/,
    calls: /^standing-(lock|campaign)/,
    limits: ["none"],
    ours: /\| own lease$/,
    aspects: ["left"],
    isRace: true,
  },
  {
    row: "A leader shuts down",
    states: /^stopping-leader/,
    when: differOnlyIn("responses", /raft_term:\w+/g),
    aspects: ["responses"],
  },
  { row: "The leader's process ends", states: /^killed-leader/, when: isEarlier, aspects: ["time"], isRace: true },
  {
    row: "A forwarded lease request whose leader is lost",
    states: /^unaware-follower/,
    calls: /^lease-ttl|keep-alive/,
    upstream: /request timed out/,
    ours: /no leader/,
    aspects: ["end"],
  },
  {
    row: sameAsMember,
    transports: ["proxy"],
    upstream: /^Unknown/,
    when: differOnlyIn("end", /^\w+/g),
    aspects: ["end"],
  },
  {
    row: sameAsMember,
    calls: /require-leader/,
    transports: ["proxy"],
    states: /^partitioned|^unaware|no-quorum/,
    ours: /^Unavailable: etcdserver: no leader/,
    aspects: everything,
  },
  {
    row: sameAsMember,
    states: /^stopping-new-calls/,
    calls: /^keep-alive-require-leader/,
    transports: ["proxy"],
    ours: /^[^|]*\|  \|/,
    aspects: ["end", "responses"],
  },
  {
    row: sameAsMember,
    calls: /progress/,
    transports: ["proxy"],
    when: differOnlyIn("responses", / \{header:\{[^}]*\},watch_id:-1\}/g),
    aspects: ["responses"],
  },
  {
    row: "Proxy: a further keepalive request on a stream",
    calls: /^standing-keep-alive/,
    transports: ["proxy"],
    when: (upstream, ours) => ours.responses.startsWith(`${upstream.responses} `),
    aspects: ["responses"],
  },
  {
    row: "Proxy: the member rejects a watch or a keepalive",
    calls: /watch|keep-alive/,
    transports: ["proxy"],
    ours: /^FailedPrecondition: etcdserver: rpc not supported for learner/,
    aspects: ["end", "time"],
  },
  {
    row: "Proxy: the member rejects a watch or a keepalive",
    states: /^partitioned|^unaware|no-quorum/,
    calls: /keep-alive/,
    transports: ["proxy"],
    limits: ["none"],
    upstream: /^open|^Canceled/,
    ours: /^Unavailable: etcdserver: (no leader|request timed out)/,
    aspects: ["end", "responses", "time"],
  },
  {
    row: "Proxy: a Range that loses its connection to a member",
    states: /^stopping-no-quorum/,
    calls: /^range$/,
    transports: ["proxy"],
    upstream: cutOff,
    ours: /^OK/,
    aspects: ["end", "responses", "time"],
  },
  {
    row: "Proxy: a new watch while the member shuts down",
    states: /^stopping-new-calls/,
    calls: /^watch/,
    transports: ["proxy"],
    limits: ["deadline", "cancel"],
    when: (upstream, ours) => upstream.responses === "" && ours.responses.startsWith("{created"),
    aspects: ["responses"],
  },
];
