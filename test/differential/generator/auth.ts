/** Requests of the Auth service. None of them changes root's password, with which the checks log in. */
import type { Message, Value } from "../message.ts";
import { password } from "../plan.ts";
import type { Dice, Request } from "./dice.ts";
import { keyRange } from "./keys.ts";

export const users: readonly string[] = ["u1", "u2", "u3"];
const roles = ["r1", "r2", "r3"];

/** Two invalid UTF-8 names that a lossy decoder would confuse with each other and with U+FFFD, and a BOM. */
export const unusualNames: readonly string[] = ["\xff", "\xfe", "\xef\xbf\xbd", "\xef\xbb\xbfu1", "\xc3\xa9", "u1\0"];

/** Base64 of a bcrypt hash, of other text, and text that is not Base64. */
const hashedPasswords = [
  Buffer.from(`$2a$04$${"a".repeat(53)}`).toString("base64"),
  "aGFzaA==",
  "aGFzaA",
  "aGFz\naA==",
  "!",
];

function name(dice: Dice, usual: readonly string[]): string {
  return dice.weighted([
    [80, () => dice.pick(usual)],
    [7, () => "root"],
    [10, () => dice.pick(unusualNames)],
    [3, () => ""],
  ]);
}

function permission(dice: Dice): Message {
  return { permType: dice.chance(0.5) ? 2 : dice.enumValue(3, 0.05), ...keyRange(dice, 0.75) };
}

function credentials(dice: Dice, user: string): Message {
  if (user === "root" || dice.chance(0.8)) return { name: user, password };
  return {
    name: user,
    password: dice.maybe(0.5, () => dice.pick(["", "other", "\xff", "p".repeat(72), "p".repeat(73)])),
    hashedPassword: dice.maybe(0.6, () => dice.pick(hashedPasswords)),
  };
}

function newUser(dice: Dice): Message {
  const user = name(dice, users);
  const options = user === "root" ? undefined : dice.maybe(0.25, () => ({ no_password: dice.flag(0.6) }));
  return { ...credentials(dice, user), options };
}

const auth = (method: string, request: Message = {}): Request => ({ call: `Auth/${method}`, request });

/** Most of these are rejected while authentication is enabled, and otherwise prevent enabling it. */
const rootRequests = [
  auth("UserDelete", { name: "root" }),
  auth("UserRevokeRole", { name: "root", role: "root" }),
  auth("RoleAdd", { name: "root" }),
  auth("RoleGet", { role: "root" }),
  auth("RoleDelete", { role: "root" }),
  auth("AuthEnable"),
];

/** Draws requests, and remembers permissions in order to revoke and overwrite them. */
export class AuthRequests {
  readonly #dice: Dice;
  readonly #granted: { role: string; perm: Message }[] = [];

  constructor(dice: Dice) {
    this.#dice = dice;
  }

  root(): Request[] {
    return [auth("UserAdd", { name: "root", password }), auth("UserGrantRole", { user: "root", role: "root" })];
  }

  /** Creates root, and users with several roles whose permissions overlap. */
  population(): Request[] {
    const dice = this.#dice;
    const allUsers = [...users, dice.pick(unusualNames)];
    return [
      ...this.root(),
      ...allUsers.map((user) => auth("UserAdd", { name: user, password })),
      ...roles.map((role) => auth("RoleAdd", { name: role })),
      // Go sorts more than 12 permissions with an unstable algorithm.
      ...dice.list(4, dice.pick([10, 10, 60]), () => this.#grant(dice.pick(roles))),
      ...allUsers.flatMap((user) => dice.list(1, 3, () => auth("UserGrantRole", { user, role: dice.pick(roles) }))),
    ];
  }

  /** Deletes a user during a login and recreates it. `meanwhile` is sent with that user's token or certificate. */
  recreation(name: string): { before: Request[]; meanwhile: Request[]; after: Request[] } {
    const role = this.#dice.pick(roles);
    return {
      before: [auth("UserDelete", { name }), auth("Authenticate", { name, password })],
      meanwhile: [auth("UserList"), auth("RoleGet", { role }), { call: "KV/Put", request: { key: "a" } }],
      after: [auth("UserAdd", { name, password }), auth("UserGrantRole", { user: name, role })],
    };
  }

  next(): Request {
    const dice = this.#dice;
    const [user, role] = [name(dice, users), name(dice, roles)];
    const longName = (): Value => ({ $length: dice.pick([32_768, 32_769]) });
    return dice.weighted<Request>([
      [5, () => auth("UserAdd", newUser(dice))],
      [1.5, () => auth("UserDelete", { name: user })],
      [2, () => auth("UserChangePassword", credentials(dice, user))],
      [6, () => auth("UserGrantRole", { user, role })],
      [2, () => auth("UserRevokeRole", { name: user, role })],
      [2, () => auth("UserGet", { name: user })],
      [1, () => auth("UserList")],
      [4, () => auth("RoleAdd", { name: role })],
      [1, () => auth("RoleDelete", { role })],
      [3, () => auth("RoleGet", { role })],
      [1, () => auth("RoleList")],
      [10, () => this.#grant(role)],
      [0.3, () => auth("RoleGrantPermission", { name: role })],
      [3, () => this.#revoke(role)],
      [1, () => auth("AuthStatus")],
      [2, () => dice.pick(rootRequests)],
      [2, () => auth("Authenticate", { name: user, password: dice.pick([password, password, "other", ""]) })],
      [0.1, () => auth(dice.pick(["UserAdd", "RoleAdd"]), { name: longName() })],
    ]);
  }

  #grant(role: string): Request {
    const dice = this.#dice;
    const isRepeated = this.#granted.length > 0 && dice.chance(0.15);
    const perm = isRepeated ? { ...dice.pick(this.#granted).perm, permType: dice.below(3) } : permission(dice);
    this.#granted.push({ role, perm });
    return auth("RoleGrantPermission", { name: role, perm });
  }

  #revoke(otherRole: string): Request {
    const dice = this.#dice;
    const isGranted = this.#granted.length > 0 && dice.chance(0.8);
    const { role, perm } = isGranted ? dice.pick(this.#granted) : { role: otherRole, perm: permission(dice) };
    return auth("RoleRevokePermission", { role, key: perm["key"], range_end: perm["range_end"] });
  }
}
