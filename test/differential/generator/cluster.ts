/** Requests of the Maintenance, Cluster, Lock and Election services that neither block nor endanger the quorum. */
import type { Message } from "../message.ts";
import type { Setup } from "../plan.ts";
import type { Dice, Request } from "./dice.ts";
import { revision } from "./keys.ts";

/** `PORT` is replaced by a port of the test process. */
const learnerUrls = ["http://127.0.0.1:PORT", "https://127.0.0.1:PORT"];
const invalidUrls = ["", "127.0.0.1", "ftp://127.0.0.1:PORT", "http://127.0.0.1:PORT/path"];

export function alarm(dice: Dice): Message {
  return {
    memberID: dice.pick([0, 1, "18446744073709551615"]),
    alarm: dice.chance(0.8) ? 1 + dice.below(2) : dice.enumValue(3, 0.5),
  };
}

export function maintenanceRequest(dice: Dice, { mode, members }: Setup): Request {
  const request = (method: string, fields: Message = {}): Request => ({
    call: `Maintenance/${method}`,
    request: fields,
  });
  const target = (): string => dice.pick([`member${dice.below(mode === "pair" ? 1 : members.length)}`, "learner"]);
  const version = (): string => dice.pick(["3.4", "3.5", "3.6", "3.7", "3.5.0", "3.6.1", "3", "", "x"]);
  return dice.weighted<Request>([
    [8, () => request("HashKV", { revision: dice.maybe(0.8, () => revision(dice)) })],
    [4, () => request("Alarm", { ...alarm(dice), action: dice.pick([0, 0, 0, 2, 3]) })],
    [2, () => request("Status")],
    [1, () => request("Hash")],
    [0.5, () => request("Defragment")],
    [1, () => request("MoveLeader", { targetID: target() })],
    [1, () => request("Downgrade", { action: dice.pick([0, 0, 2, 3]), version: version() })],
  ]);
}

/** Only learners are added, changed and removed. They never start, so they cannot be promoted. */
export function membershipRequest(dice: Dice): Request {
  const request = (method: string, fields: Message): Request => ({ call: `Cluster/${method}`, request: fields });
  const newUrls = (): string[] => [dice.pick(dice.chance(0.8) ? learnerUrls : invalidUrls)];
  const ID = dice.pick(["learner", "learner", "learner", "unknown"]);
  return dice.weighted<Request>([
    [3, () => request("MemberAdd", { peerURLs: newUrls(), isLearner: true })],
    [3, () => request("MemberRemove", { ID })],
    [1, () => request("MemberUpdate", { ID, peerURLs: [dice.pick(learnerUrls)] })],
    [1, () => request("MemberPromote", { ID: dice.pick([ID, "member0"]) })],
    [2, () => request("MemberList", { linearizable: dice.flag(0.5) })],
  ]);
}

/** Each lease has its own lock and election, so no request waits for another. */
export function concurrencyRequest(dice: Dice): Request {
  const lease = 1 + dice.below(3);
  const name = `k${lease}`;
  const key = `${name}/${lease}`;
  const leader = dice.maybe(0.9, () => ({
    name,
    key: dice.pick([key, key, "a", ""]),
    rev: dice.chance(0.3) ? 0 : revision(dice),
    lease,
  }));
  return dice.pick<Request>([
    { call: "Lock/Lock", request: { name, lease } },
    { call: "Lock/Unlock", request: { key } },
    { call: "Election/Campaign", request: { name, lease, value: dice.pick(["1", "2"]) } },
    { call: "Election/Leader", request: { name } },
    { call: "Election/Proclaim", request: { leader, value: "3" } },
    { call: "Election/Resign", request: { leader } },
  ]);
}
