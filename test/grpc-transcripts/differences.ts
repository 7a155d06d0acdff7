/**
 * The responses in which etcd 3.6 differs from the recorded 3.5.30, each with its reason. Everything else must be
 * equal. The table holds for upstream etcd 3.6 too, apart from the patch version: QUORATE_TEST_ETCD=/path/to/etcd
 * replays the scenes against another server.
 */
import type { CallResult, Json, Step, UnaryStep } from "./transcript.ts";

type Fields = { readonly [name: string]: Json };

interface Difference {
  readonly why: string;
  readonly method: string;
  /** Scene → steps; all steps of the method when absent. */
  readonly steps?: Readonly<Record<string, readonly number[]>>;
  readonly change: (step: UnaryStep, scene: string) => UnaryStep;
}

const differences: readonly Difference[] = [
  {
    why: "a compaction caches its hash only if the previous one has finished, which the recording left to timing",
    method: "/etcdserverpb.KV/Compact",
    steps: { "kv-compact": [17] },
    change: ({ req_b64: _exact, ...step }) => ({ ...step, req: { revision: 1, physical: true } }),
  },
  ...["/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put", "/etcdserverpb.Cluster/MemberList"].map((method) => ({
    why: "a learner rejects unsupported RPCs with FailedPrecondition in 3.6, and with Unavailable in 3.5",
    method,
    steps: { cluster3: [49, 51, 53] },
    change: (step: UnaryStep) =>
      withResponse(step, { status: { code: 9, message: "etcdserver: rpc not supported for learner" } }),
  })),
  {
    why: "3.6 reports its own version, the storage version, the effective quota, and always the downgrade state",
    method: "/etcdserverpb.Maintenance/Status",
    change: (step, scene) =>
      withFields(step, {
        version: "3.6.18",
        storageVersion: "3.6.0",
        dbSizeQuota: scene === "limits-quota" ? "300000" : "2147483648",
        downgradeInfo: {},
      }),
  },
  {
    why: "3.6 reports the hashed revision: the requested or the current revision",
    method: "/etcdserverpb.Maintenance/HashKV",
    change: (step, scene) => {
      // A compaction at revision 0 caches a hash for revision 0, and JSON omits a zero (see the README of the scenes).
      if (scene === "kv-compact" && [27, 31, 35, 37].includes(step.n)) return step;
      const requested = fieldsOf({ res: step.req ?? {} })["revision"] as number | undefined;
      const { revision } = (fieldsOf(step)["header"] ?? {}) as Fields;
      return withFields(step, { hash_revision: requested === undefined ? (revision ?? "") : String(requested) });
    },
  },
  {
    why: "3.6 rejects unknown sort orders and targets; 3.5 ignores them",
    method: "/etcdserverpb.KV/Range",
    steps: { "kv-range": [73, 74] },
    change: (step) => withResponse(step, { status: { code: 3, message: "etcdserver: invalid sort option" } }),
  },
  {
    why: "the same for ranges inside a transaction",
    method: "/etcdserverpb.KV/Txn",
    steps: { "kv-txn-ops": [41] },
    change: (step) => withResponse(step, { status: { code: 3, message: "etcdserver: invalid sort option" } }),
  },
  {
    why: "the downgrade target is one minor version later than in 3.5, and the response has `3.6`, not `3.6.0`",
    method: "/etcdserverpb.Maintenance/Downgrade",
    change: (step) => {
      const { req_b64: _exact, ...rest } = step;
      const request = fieldsOf({ res: step.req ?? {} });
      const { version } = request;
      const later = typeof version === "string" ? { version: nextMinor(version) } : {};
      const shifted = { ...rest, req: { ...request, ...later } };
      return step.res === undefined ? shifted : withFields(shifted, { version: "3.6" });
    },
  },
  {
    why: "3.6 returns OK when there is no downgrade to cancel",
    method: "/etcdserverpb.Maintenance/Downgrade",
    steps: { maintenance: [65, 72] },
    change: (step) => withResponse(step, { res: downgradeResponse }),
  },
  {
    why: "3.6 responds when a downgrade is enabled or cancelled; in 3.5.30 these calls time out",
    method: "/etcdserverpb.Maintenance/Downgrade",
    steps: { maintenance: [69, 71] },
    change: (step) => withResponse(step, { res: downgradeResponse }),
  },
  {
    why: "whether the cluster version is lowered, and raised again, in the meantime depends on timing",
    method: "/etcdserverpb.Maintenance/Downgrade",
    steps: { maintenance: [71, 72] },
    change: (step) => ({ ...step, norm: ["res.version"] }),
  },
  {
    why: "3.6 checks that the member exists before it checks the quorum",
    method: "/etcdserverpb.Cluster/MemberRemove",
    steps: { "cluster-single": [31, 32] },
    change: (step) => withResponse(step, { status: { code: 5, message: "etcdserver: member not found" } }),
  },
  ...["/etcdserverpb.Cluster/MemberUpdate", "/etcdserverpb.Cluster/MemberList"].map((method) => ({
    why: "3.5.30 forgets that a member is a learner when its URLs change; a bug that has since been fixed",
    method,
    steps: { "cluster-single": [28, 29, 30] },
    change: (step: UnaryStep) => withFields(step, { members: (fieldsOf(step)["members"] as Json[]).map(asLearner) }),
  })),
  {
    why: "3.6 converts the auth errors of maintenance calls to gRPC statuses; 3.5.30 returns the internal errors",
    method: "/etcdserverpb.Maintenance/Defragment",
    change: withConvertedStatus,
  },
  { why: "as Defragment", method: "/etcdserverpb.Maintenance/HashKV", change: withConvertedStatus },
  {
    why: "any user may call Status since 3.6.14",
    method: "/etcdserverpb.Maintenance/Status",
    steps: { "auth-enforced": [110, 150, 170, 190, 210] },
    change: (step) => ({ ...withResponse(step, { res: statusResponse }), norm: ["res.header.revision"] }),
  },
  {
    why: "3.6 reports full permissions for the role root, regardless of what is stored",
    method: "/etcdserverpb.Auth/RoleGet",
    steps: { "auth-setup": [41] },
    change: (step) => withFields(step, { perm: [{ permType: "READWRITE", range_end: "AA==" }] }),
  },
];

/** The Status response for a user without permissions. */
const statusResponse: Json = {
  header: { cluster_id: "17913364820440770173", member_id: "${id_s1}" },
  version: "3.6.18",
  storageVersion: "3.6.0",
  dbSizeQuota: "2147483648",
  downgradeInfo: {},
  leader: "${id_s1}",
};

/** The internal error messages of 3.5 → the statuses that 3.6 returns. */
const convertedStatuses: Readonly<Record<string, { readonly code: number; readonly message: string }>> = {
  "auth: user name is empty": { code: 3, message: "etcdserver: user name is empty" },
  "auth: invalid auth token": { code: 16, message: "etcdserver: invalid auth token" },
  "auth: permission denied": { code: 7, message: "etcdserver: permission denied" },
};

function withConvertedStatus(step: UnaryStep): UnaryStep {
  const converted = convertedStatuses[step.status?.message ?? ""];
  return converted === undefined ? step : withResponse(step, { status: converted });
}

/** The learner of `cluster-single`. */
function asLearner(member: Json): Json {
  const { ID } = member as Fields;
  return ID === "${L}" ? { ...(member as Fields), isLearner: true } : member;
}

/** The Downgrade response. */
const downgradeResponse: Json = {
  header: { cluster_id: "17913364820440770173", member_id: "${id_s1}", revision: "7" },
  version: "3.6",
};

/** The step with the response of etcd 3.6. */
export function translate(scene: string, step: Step): Step {
  if (step.kind !== "unary") return step;
  let translated = step;
  for (const { method, steps, change } of differences) {
    if (method !== step.method) continue;
    if (steps !== undefined && !(steps[scene] ?? []).includes(step.n)) continue;
    translated = change(translated, scene);
  }
  return translated;
}

/** Adds fields to the response, unless it is an error. */
function withFields(step: UnaryStep, fields: Fields): UnaryStep {
  return step.res === undefined ? step : { ...step, res: { ...fieldsOf(step), ...fields } };
}

function withResponse(step: UnaryStep, response: CallResult): UnaryStep {
  const { res: _res, res_b64: _bytes, status: _status, ...rest } = step;
  return { ...rest, ...response };
}

function fieldsOf({ res }: { readonly res?: Json }): Fields {
  return (res ?? {}) as Fields;
}

function nextMinor(version: string): string {
  return version.replace(/^(-?v?\d+\.)(\d+)/, (_whole, major: string, minor: string) => `${major}${Number(minor) + 1}`);
}
