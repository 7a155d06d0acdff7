/** The methods of the console's API: each validates its parameters and calls the code that does the work. */
import { clamp } from "../../../base/clamp.ts";
import type { Inspector } from "../../diagnosis/inspector.ts";
import { limitsDifferences, limitsOfMembers } from "../../diagnosis/prefix-quotas.ts";
import type { Shell } from "../../diagnosis/shell.ts";
import type { MemberSpace } from "../../diagnosis/space.ts";
import type { Decryptor } from "../../kubernetes/encryption-config.ts";
import type { ViewOptions } from "../../kubernetes/view.ts";
import type { Api, ChangeSelection, ListRequest, WriteRequest } from "../api.ts";
import { listRoles, listUsers } from "./accounts.ts";
import { ApiError } from "./api-error.ts";
import { backupStatus } from "./backups.ts";
import { toBytes } from "./byte-string.ts";
import type { Connection } from "./connection.ts";
import { existingKeys, listDeletedKeys, readLastValue } from "./deleted-keys.ts";
import type { HistoryReads } from "./history-reads.ts";
import type { Handler } from "./http-server.ts";
import { awaitChange } from "./key-changes.ts";
import { listKeys } from "./key-listing.ts";
import { readDiff, readDraft, readHistory, readKeyState, readValue } from "./key-values.ts";
import { applyWrite, previewWrite } from "./key-writes.ts";
import { LastKnown } from "./last-known.ts";
import { describeLease, listLeases, parseLeaseId } from "./leases.ts";
import { memberDetail } from "./member.ts";
import type { Parameters } from "./parameters.ts";
import { Reader } from "./reader.ts";
import { spaceOf } from "./space.ts";

const entriesMax = 200;
const windowSecondsMax = 3_600;
const activitySecondsMax = 7 * 86_400;
const loadRows = 10;
export const spacePrefixes = 100;

export interface Backend {
  readonly connection: Connection;
  readonly inspector: Inspector;
  /** For the commands that the page offers. */
  readonly shell: Shell;
  readonly allowsWrites: boolean;
  readonly decryptor: Decryptor | undefined;
  readonly history: HistoryReads;
  readonly hasBackup: boolean;
}

type Handlers = { [Method in keyof Api]: (parameters: Parameters, signal: AbortSignal) => Promise<Api[Method][1]> };

export function createHandlers(backend: Backend): Map<string, Handler> {
  const { connection, inspector, shell, allowsWrites, decryptor, history, hasBackup } = backend;
  const { endpoints, user } = connection;
  const viewOptions = (p: Parameters): ViewOptions => ({ ...viewFlags(p), decryptor });
  const versionRequest = (p: Parameters) => ({ key: p.key(), revision: p.count("revision"), ...viewOptions(p) });
  const lastKnown = new LastKnown();
  const reading =
    <Request, Result>(parse: (p: Parameters) => Request, use: (reader: Reader, request: Request) => Promise<Result>) =>
    async (parameters: Parameters, signal: AbortSignal) => {
      const request = parse(parameters);
      return Reader.use(connection, signal, (reader) => use(reader, request));
    };
  const writing: typeof reading = (parse, use) => (allowsWrites ? reading(parse, use) : rejectWrite);
  const handlers: Handlers = {
    session: async () => ({ endpoints, user, allowsWrites, ...(hasBackup && { hasBackup }) }),
    diagnosis: async () => {
      const diagnosis = await inspector.diagnose();
      return {
        ...diagnosis,
        members: lastKnown.complete(diagnosis.members, diagnosis.at),
        timeline: inspector.timeline(),
      };
    },
    member: async (p) => memberDetail(p.text("id"), await inspector.observe(), lastKnown),
    users: reading(pageStart, (reader, from) => listUsers(reader, from, user)),
    roles: reading(pageStart, (reader, from) => listRoles(reader, from, user)),
    metrics: (p) =>
      inspector.metrics({ windowSeconds: clamp(p.count("seconds", windowSecondsMax), 1, windowSecondsMax) }),
    heat: () => inspector.heatMap(),
    backups: async () => {
      const { at, members } = await inspector.observe();
      return backupStatus(
        at,
        members.flatMap(({ metrics }) => metrics ?? []),
      );
    },
    load: (p) =>
      inspector.load({
        windowSeconds: clamp(p.count("windowSeconds"), 1, windowSecondsMax),
        order: p.choice("order", ["time", "requests", "bytes", "errors"]),
        limit: loadRows,
      }),
    space: async () => {
      const members = await inspector.space({ limit: spacePrefixes });
      return { members: members.map(spaceOf), limitsDifferences: limitsDifferences(limitsOfMembers(members)) };
    },
    list: reading(listRequest, (reader, request) => listKeys(reader, request, user)),
    deleted: reading(
      (p) => ({ prefix: p.bytes("prefix", ""), from: p.bytes("from", "") }),
      (reader, request) => listDeletedKeys(reader, request, user, shell),
    ),
    lastValue: reading((p) => ({ key: p.key(), deletedAt: p.count("deletedAt"), ...viewOptions(p) }), readLastValue),
    existing: reading(
      (p) => p.keys("keys"),
      async (reader, keys) => ({ keys: await existingKeys(reader, keys) }),
    ),
    change: reading(
      (p) => ({ prefix: p.bytes("prefix"), revision: p.count("revision") }),
      (reader, request) => awaitChange(reader, request, user).then(() => ({})),
    ),
    key: reading((p) => p.key(), readKeyState),
    value: reading((p) => ({ ...versionRequest(p), isRaw: p.flag("isRaw") }), readValue),
    history: reading(
      (p) => ({ key: p.key(), before: p.count("before", 0) }),
      (reader, { key, before }) => readHistory(reader, key, before),
    ),
    diff: reading(versionRequest, readDiff),
    activity: reading(
      (p) => clamp(p.count("seconds"), 1, activitySecondsMax),
      (reader, seconds) => history.activity(seconds, reader),
    ),
    changes: reading(
      (p) => ({ id: p.text("readId"), selection: changeSelection(p) }),
      (reader, { id, selection }) => history.read(id, selection, reader),
    ),
    changesProgress: async (p) => history.progress(p.text("readId")),
    changeRows: async (p) => history.result(p.text("readId")).call("changeRows", { from: p.text("from", "") }),
    changeWrites: reading(
      (p) => ({ id: p.text("readId"), key: p.key(), from: p.count("from", 0), ...viewFlags(p) }),
      async (reader, { id, ...request }) => {
        // The user may have lost the permission since the read.
        await reader.range({ key: toBytes(request.key), countOnly: true });
        return history.result(id).call("changeWrites", request);
      },
    ),
    endChanges: async (p) => {
      history.end(p.text("readId"));
      return {};
    },
    leases: reading(pageStart, listLeases),
    lease: reading((p) => parseLeaseId(p.text("id")), describeLease),
    draft: writing(versionRequest, readDraft),
    preview: writing(
      (p) => ({ request: writeRequest(p), options: viewOptions(p) }),
      (reader, { request, options }) => previewWrite(reader, request, options),
    ),
    write: writing(
      (p) => ({ request: writeRequest(p), isConfirmed: p.flag("isConfirmed") }),
      async (reader, { request, isConfirmed }) => ({
        revision: await applyWrite(reader, request, isConfirmed, decryptor),
      }),
    ),
  };
  return new Map(Object.entries(handlers));
}

/** For a file that has been measured. */
export function createSnapshotHandlers(file: MemberSpace): Map<string, Handler> {
  const handlers: Pick<Handlers, "session" | "space"> = {
    session: async () => ({ endpoints: [], user: undefined, allowsWrites: false, snapshot: file.endpoint }),
    space: async () => ({ members: [spaceOf(file)], limitsDifferences: [] }),
  };
  return new Map(Object.entries(handlers));
}

function rejectWrite(): Promise<never> {
  return Promise.reject(new ApiError("rejected", "The console is read-only. Start it with --allow-writes."));
}

function pageStart(p: Parameters): string {
  return p.text("from", "");
}

function listRequest(p: Parameters): ListRequest {
  const limit = clamp(p.count("limit", entriesMax), 1, entriesMax);
  return { prefix: p.bytes("prefix", ""), contains: p.text("contains", ""), from: p.bytes("from", ""), limit };
}

function viewFlags(p: Parameters) {
  return { revealSecrets: p.flag("revealSecrets"), showManagedFields: p.flag("showManagedFields") };
}

function changeSelection(p: Parameters): ChangeSelection {
  const [namespace, kind, manager, since, until] = ["namespace", "kind", "manager", "since", "until"].map((name) =>
    p.text(name, "").trim(),
  );
  const prefix = p.bytes("prefix", "");
  if (prefix.includes("\0")) throw new ApiError("invalid", "The prefix cannot contain a zero byte.");
  return { prefix, namespace, kind, manager, since, until, showsAll: p.flag("showsAll") };
}

function writeRequest(p: Parameters): WriteRequest {
  const target = { key: p.key(), modRevision: p.count("modRevision") };
  const type = p.choice("type", ["put", "delete", "restore"]);
  if (type === "delete") return { ...target, type };
  if (type === "restore") return { ...target, type, fromRevision: p.count("fromRevision") };
  return { ...target, type, text: p.text("text"), encoding: p.choice("encoding", ["text", "text-crlf", "base64"]) };
}
