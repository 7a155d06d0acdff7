/** The calls that probe a member. Each is made over every transport and with every limit, on its own keys and leases. */
import { type Message, messageOf, numberOf } from "../message.ts";

export type Transport = "grpc" | "json" | "proxy";

/** What the client does about a call that takes long: it waits, has set a short deadline, or cancels the call. */
export type Limit = "none" | "deadline" | "cancel";

/** The short deadline, and the time after which a client cancels. A busy machine serves a call within it. */
export const limitMs = 2500;

export const leaseSeconds = 600;

/** The data of one call. */
export interface Fixture {
  /** A key, and the name of a lock or an election. */
  readonly key: string;
  readonly lease: number;
  /** The lease of another client, which holds the lock or leads the election. */
  readonly holder: number;
  /** The holder's key and its revision. */
  held: Message;
}

export interface Call {
  /** A gRPC method, or the path of an HTTP endpoint. */
  readonly method: string;
  readonly request?: (fixture: Fixture) => Message;
  /** What exists beforehand. After healing, a watched `key` is written again, and the `holder` of a standing call leaves. */
  readonly needs?: readonly ("key" | "lease" | "holder")[];
  readonly requiresLeader?: boolean;
  /** The call is made before the transition, and is still open when it begins. */
  readonly isStanding?: boolean;
  /** A standing stream sends this request during the transition. */
  readonly next?: (fixture: Fixture) => Message;
  /** The call stays open in a healthy cluster. */
  readonly isEndless?: boolean;
  /** Default: all. */
  readonly transports?: readonly Transport[];
  readonly limits?: readonly Limit[];
}

/** The revision to which the call `compact` compacts. */
export const compactedRevision = 2;

const range: Call = { method: "KV/Range", needs: ["key"], request: ({ key }) => ({ key }) };
const put: Call = { method: "KV/Put", request: ({ key }) => ({ key, value: "call" }) };
const keepAlive: Call = {
  method: "Lease/LeaseKeepAlive",
  needs: ["lease"],
  request: ({ lease }) => ({ ID: lease }),
  isEndless: true,
};
const watch: Call = {
  method: "Watch/Watch",
  needs: ["key"],
  request: ({ key }) => ({ create_request: { key } }),
  isEndless: true,
};
const lock: Call = { method: "Lock/Lock", needs: ["lease"], request: ({ key, lease }) => ({ name: key, lease }) };
const campaign: Call = {
  method: "Election/Campaign",
  needs: ["lease"],
  request: ({ key, lease }) => ({ name: key, lease, value: "call" }),
};
const observe: Call = {
  method: "Election/Observe",
  needs: ["holder"],
  request: ({ key }) => ({ name: key }),
  isEndless: true,
};
const leaderKey = ({ key, holder, held }: Fixture): Message => ({
  name: key,
  key: held["key"],
  rev: numberOf(messageOf(held, "header"), "revision"),
  lease: holder,
});

/** A deadline would have to start before the transition, whose duration varies. */
const standing: Partial<Call> = { isStanding: true, limits: ["none", "cancel"] };
/** Upstream's gateway reads the whole request body before it responds. */
const bidirectional: Partial<Call> = { ...standing, transports: ["grpc", "proxy"] };
const endpoint = (method: string): Call => ({ method, transports: ["json"], limits: ["none"] });

export const calls: Readonly<Record<string, Call>> = {
  range,
  "range-serializable": { ...range, request: ({ key }) => ({ key, serializable: true }) },
  "range-require-leader": { ...range, requiresLeader: true },
  put,
  "put-require-leader": { ...put, requiresLeader: true },
  delete: { ...range, method: "KV/DeleteRange" },
  "txn-read": { method: "KV/Txn", needs: ["key"], request: ({ key }) => ({ success: [{ request_range: { key } }] }) },
  "txn-serializable": {
    method: "KV/Txn",
    needs: ["key"],
    request: ({ key }) => ({ success: [{ request_range: { key, serializable: true } }] }),
  },
  "txn-write": {
    method: "KV/Txn",
    request: ({ key }) => ({ compare: [{ key, version: 0 }], success: [{ request_put: { key, value: "call" } }] }),
  },
  // Concurrent compactions would reject each other, so only one can succeed.
  compact: {
    method: "KV/Compact",
    request: () => ({ revision: compactedRevision }),
    transports: ["grpc"],
    limits: ["deadline"],
  },
  "compact-future": { method: "KV/Compact", request: () => ({ revision: 1e9 }) },

  "lease-grant": { method: "Lease/LeaseGrant", request: ({ lease }) => ({ ID: lease, TTL: leaseSeconds }) },
  "lease-revoke": { method: "Lease/LeaseRevoke", needs: ["lease"], request: ({ lease }) => ({ ID: lease }) },
  "lease-ttl": { method: "Lease/LeaseTimeToLive", needs: ["lease"], request: ({ lease }) => ({ ID: lease }) },
  "lease-list": { method: "Lease/LeaseLeases", needs: ["lease"] },
  "keep-alive": keepAlive,
  "keep-alive-require-leader": { ...keepAlive, requiresLeader: true },
  "standing-keep-alive": { ...keepAlive, ...bidirectional, next: ({ lease }) => ({ ID: lease }) },

  watch,
  "watch-require-leader": { ...watch, requiresLeader: true },
  "standing-watch": { ...watch, ...standing },
  "standing-watch-require-leader": { ...watch, ...standing, limits: ["none"], requiresLeader: true },
  "standing-watch-progress": { ...watch, ...bidirectional, limits: ["none"], next: () => ({ progress_request: {} }) },

  lock,
  unlock: { method: "Lock/Unlock", needs: ["holder"], request: ({ held }) => ({ key: held["key"] }) },
  "standing-lock": { ...lock, ...standing, needs: ["lease", "holder"] },
  campaign,
  proclaim: {
    method: "Election/Proclaim",
    needs: ["holder"],
    request: (fixture) => ({ leader: leaderKey(fixture), value: "call" }),
  },
  resign: { method: "Election/Resign", needs: ["holder"], request: (fixture) => ({ leader: leaderKey(fixture) }) },
  leader: { method: "Election/Leader", needs: ["holder"], request: ({ key }) => ({ name: key }) },
  observe,
  "standing-campaign": { ...campaign, ...standing, needs: ["lease", "holder"] },
  "standing-observe": { ...observe, ...standing },

  "member-list": { method: "Cluster/MemberList" },
  "member-list-linearizable": { method: "Cluster/MemberList", request: () => ({ linearizable: true }) },
  status: { method: "Maintenance/Status" },
  "alarm-list": { method: "Maintenance/Alarm" },
  "auth-status": { method: "Auth/AuthStatus" },
  "grpc-health": { method: "Health/Check", transports: ["grpc"], limits: ["none"] },
  health: { ...endpoint("/health"), transports: ["json", "proxy"] },
  "health-serializable": endpoint("/health?serializable=true"),
  livez: endpoint("/livez"),
  readyz: endpoint("/readyz"),
};

/** One cell of the table. */
export interface Probe {
  readonly name: string;
  readonly call: Call;
  readonly transport: Transport;
  readonly limit: Limit;
}

export const transports: readonly Transport[] = ["grpc", "json", "proxy"];

const limits: readonly Limit[] = ["none", "deadline", "cancel"];

export const probes: readonly Probe[] = Object.entries(calls).flatMap(([name, call]) =>
  (call.transports ?? transports).flatMap((transport) =>
    (call.limits ?? limits).map((limit) => ({ name, call, transport, limit })),
  ),
);
