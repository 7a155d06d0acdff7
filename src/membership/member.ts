/**
 * A cluster member, and its JSON in the three places where etcd stores it: the `members` bucket, the context of a
 * ConfChange entry, and the v2 store inside `.snap` files (v2store.ts).
 *
 * {"id":8161,"peerURLs":["http://10.0.0.1:2380"],"isLearner":true,"name":"m1","clientURLs":["http://10.0.0.1:2379"]}
 *
 * `isLearner`, `name` and `clientURLs` are omitted when empty; a promotion adds `"isPromote":true` and has null URLs.
 * Source: etcd server/etcdserver/api/membership/member.go.
 */
import { asBuffer } from "../base/bytes.ts";
import { asObject, asString, asStrings, parseJson, quoteJson, quoteList } from "./json.ts";

export interface ClusterMember {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
  /** Empty until the member has started and published its attributes. */
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** Context of an entry that adds, promotes or updates a member. */
export interface ConfChangeContext {
  readonly member: ClusterMember;
  readonly isPromote: boolean;
  /** The proposer's `--max-learners`, so that all members apply one limit. Upstream ignores the field and does not write it. */
  readonly maxLearners?: number | undefined;
}

/** Lowercase hex without leading zeros, as etcd prints IDs. */
export function formatId(id: bigint): string {
  return id.toString(16);
}

/** @throws {SyntaxError} unless `text` is 1 to 16 hex digits. */
export function parseId(text: string): bigint {
  if (!/^[0-9a-fA-F]{1,16}$/.test(text)) throw new SyntaxError(`cannot read member id ${JSON.stringify(text)}`);
  return BigInt(`0x${text}`);
}

/** Formats a member as in etcd's server log. */
export function memberToText({ id, peerUrls, isLearner, name, clientUrls }: ClusterMember): string {
  const raft = `{PeerURLs:[${peerUrls.join(" ")}] IsLearner:${isLearner}}`;
  return `{ID:${formatId(id)} RaftAttributes:${raft} Attributes:{Name:${name} ClientURLs:[${clientUrls.join(" ")}]}}`;
}

/** The value of the `members` bucket. */
export function memberToJson(member: ClusterMember): string {
  return `{${memberFields(member, member.peerUrls)}}`;
}

/** The context of a configuration change. A promotion carries only the ID. */
export function confChangeContextToJson(context: ConfChangeContext): string {
  const { member, isPromote, maxLearners } = context;
  if (isPromote) return `{${memberFields(member, undefined)},"isPromote":true}`;
  if (maxLearners === undefined) return memberToJson(member);
  return `{${memberFields(member, member.peerUrls)},"maxLearners":${maxLearners}}`;
}

function memberFields(member: ClusterMember, peerUrls: readonly string[] | undefined): string {
  return (
    `"id":${member.id},"peerURLs":${quoteList(peerUrls)}` +
    (member.isLearner ? ',"isLearner":true' : "") +
    attributeFields(member, ",")
  );
}

/** `{"name":...,"clientURLs":[...]}` of the v2 store. */
export function attributesToJson(member: ClusterMember): string {
  return `{${attributeFields(member, "").replace(/^,/, "")}}`;
}

function attributeFields(member: ClusterMember, first: string): string {
  const name = member.name === "" ? "" : `${first}"name":${quoteJson(member.name)}`;
  return name + (member.clientUrls.length === 0 ? "" : `,"clientURLs":${quoteList(member.clientUrls)}`);
}

/** `{"peerURLs":[...]}` of the v2 store. */
export function raftAttributesToJson(member: ClusterMember): string {
  return `{"peerURLs":${quoteList(member.peerUrls)}${member.isLearner ? ',"isLearner":true' : ""}}`;
}

/** @throws {SyntaxError} when the bytes are not a member's JSON. */
export function parseConfChangeContext(bytes: Uint8Array): ConfChangeContext {
  const fields = asObject(parseJson(asBuffer(bytes).toString("utf8")));
  const maxLearners = fields["maxLearners"] === undefined ? undefined : Number(asString(fields["maxLearners"]));
  return { member: memberFromFields(fields), isPromote: fields["isPromote"] === true, maxLearners };
}

/** @throws {SyntaxError} when the bytes are not a member's JSON. */
export function parseMember(bytes: Uint8Array): ClusterMember {
  return memberFromFields(asObject(parseJson(asBuffer(bytes).toString("utf8"))));
}

function memberFromFields(fields: Readonly<Record<string, unknown>>): ClusterMember {
  const id = asString(fields["id"]);
  if (!/^\d{1,20}$/.test(id)) throw new SyntaxError(`cannot read member id ${JSON.stringify(id)}`);
  return {
    id: BigInt(id),
    peerUrls: asStrings(fields["peerURLs"]),
    isLearner: fields["isLearner"] === true,
    name: asString(fields["name"]),
    clientUrls: asStrings(fields["clientURLs"]),
  };
}

/** Whether the member has published its client URLs, which it does before it first serves clients. */
export function isPublished(member: Pick<ClusterMember, "clientUrls"> | undefined): boolean {
  return member !== undefined && member.clientUrls.length > 0;
}
