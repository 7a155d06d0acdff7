/**
 * The payload of a restored member's `.snap` file: the v2 store right after the members were added to it in ID order.
 * etcd 3.5 writes exactly these bytes; 3.6 differs in one counter and orders the members randomly. (The snapshots that
 * a running member writes hold only the tree: src/membership/v2store.ts.)
 *
 * {"Root": tree, "WatcherHub": {create events, in a ring of 1000}, "CurrentIndex": n, "Stats": ..., "CurrentVersion":
 * 2}
 */
import { assert } from "../../base/assert.ts";
import { quoteJson } from "../../membership/json.ts";
import { formatId, type ClusterMember, raftAttributesToJson } from "../../membership/member.ts";

/** The capacity of the v2 store's event history. */
const eventsMax = 1000;

/** Go's zero time: the node never expires. */
const permanent = "0001-01-01T00:00:00Z";

const counters = [
  "getsSuccess",
  "getsFail",
  "setsSuccess",
  "setsFail",
  "deleteSuccess",
  "deleteFail",
  "updateSuccess",
  "updateFail",
  "createSuccess",
  "createFail",
  "compareAndSwapSuccess",
  "compareAndSwapFail",
  "compareAndDeleteSuccess",
  "compareAndDeleteFail",
  "expireCount",
  "watchers",
];

/** @param members - ascending by id; none of them a learner. */
export function encodeInitialV2Store(members: readonly ClusterMember[]): Uint8Array {
  assert(members.length < eventsMax, "a cluster has fewer members than the store keeps events");
  const count = members.length;
  const creations = members.map((member, index) => ({
    id: formatId(member.id),
    path: `/0/members/${formatId(member.id)}`,
    value: quoteJson(raftAttributesToJson(member)),
    index: index + 1,
  }));
  const children = creations.map(({ id, path, value, index }): [string, string] => {
    const attributes = node(`${path}/raftAttributes`, index, value, "null");
    return [id, directory(path, index, [["raftAttributes", attributes]])];
  });
  // Go's encoding/json sorts map keys as strings.
  children.sort(([a], [b]) => (a < b ? -1 : 1));
  const root = directory("/", 0, [
    ["0", directory("/0", 0, [["members", directory("/0/members", 1, children)]])],
    ["1", directory("/1", 0, [])],
  ]);
  const events = creations.map(
    ({ path, value, index }) =>
      `{"action":"create","node":{"key":"${path}/raftAttributes","value":${value},` +
      `"modifiedIndex":${index},"createdIndex":${index}}}`,
  );
  const ring = Array.from({ length: eventsMax }, (_, at) => events[at] ?? "null").join(",");
  const queue = `{"Events":[${ring}],"Size":${count},"Front":0,"Back":${count},"Capacity":${eventsMax}}`;
  const history = `{"Queue":${queue},"StartIndex":1,"LastIndex":${count}}`;
  const stats = counters.map((name) => `"${name}":${name === "createSuccess" ? count : 0}`).join(",");
  return Buffer.from(
    `{"Root":${root},"WatcherHub":{"EventHistory":${history}},"CurrentIndex":${count},"Stats":{${stats}},"CurrentVersion":2}`,
    "utf8",
  );
}

function directory(path: string, index: number, children: readonly (readonly [string, string])[]): string {
  return node(path, index, '""', `{${children.map(([name, child]) => `"${name}":${child}`).join(",")}}`);
}

/** @param value - JSON. @param children - JSON; `null` for a file. */
function node(path: string, index: number, value: string, children: string): string {
  return (
    `{"Path":"${path}","CreatedIndex":${index},"ModifiedIndex":${index},"ExpireTime":"${permanent}",` +
    `"Value":${value},"Children":${children}}`
  );
}
