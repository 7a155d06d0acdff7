import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { runToCompletion } from "../base/steps.ts";
import { buckets } from "../storage/backend/bucket.ts";
import { EtcdError } from "../wire/errors.ts";
import { Permission_Type as PermissionType } from "../wire/gen/authpb/auth.ts";
import { AuthStore } from "./auth-store.ts";
import { requireLeaseWrite } from "./request-permissions.ts";
import { SimpleTokens } from "./simple-tokens.ts";
import { noTokens } from "./tokens.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const empty = bytes("");
const hash = "$2a$04$abcdefghijklmnopqrstuuABCDEFGHIJKLMNOPQRSTUVWXYZ01234";
const hashedPassword = Buffer.from(hash).toString("base64");

let backend: MemoryBackend;
let store: AuthStore;
let logged: string[];

function open(): AuthStore {
  const tokens = new SimpleTokens({ ttlMs: 0, now: () => 0, randomBytes: (length) => new Uint8Array(length) });
  const info = (message: string, fields: object = {}): void => void logged.push(`${message} ${JSON.stringify(fields)}`);
  const unknownUser = (name: string): void => void logged.push(`unknown: ${name}`);
  return AuthStore.open(backend, { tokens, hashPassword: (password) => `hash of ${password}`, info, unknownUser });
}

beforeEach(() => {
  backend = new MemoryBackend();
  logged = [];
  store = open();
});

function addUser(name: string, changes: object = {}): void {
  store.addUser({ name, password: "", options: undefined, hashedPassword, ...changes });
}

function grant(role: string, key: string, rangeEnd = "", permType: PermissionType = PermissionType.READWRITE): void {
  runToCompletion(
    store.grantPermission({ name: role, perm: { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) } }),
  );
}

/** Enables authentication with two users: root, and al, who may write `k` and read the prefix `p/`. */
function setUp(): void {
  addUser("root");
  store.grantRole({ user: "root", role: "root" });
  addUser("al");
  store.addRole("r");
  grant("r", "k", "", PermissionType.WRITE);
  grant("r", "p/", "p0", PermissionType.READ);
  store.grantRole({ user: "al", role: "r" });
  store.enable();
}

function reasonOf(action: () => void): string {
  try {
    action();
    return "ok";
  } catch (error) {
    if (error instanceof EtcdError) return error.reason;
    throw error;
  }
}

const caller = (username: string, revision = store.revision) => ({ username, revision });
const hex = (row: Uint8Array | undefined): string => Buffer.from(row ?? empty).toString("hex");

describe("rows", () => {
  test("a user without options is stored with empty options, as in upstream etcd", () => {
    addUser("u");
    const password = Buffer.from(hash).toString("hex");
    expect(hex(backend.get(buckets.authUsers, bytes("u")))).toBe(`0a0175123c${password}2200`);
  });

  test("a noPassword user is stored without a password, even if the request has one", () => {
    addUser("u", { options: { noPassword: true } });
    expect(hex(backend.get(buckets.authUsers, bytes("u")))).toBe("0a017522020801");
    store.changePassword({ name: "u", password: "", hashedPassword });
    expect(hex(backend.get(buckets.authUsers, bytes("u")))).toBe("0a017522020801");
  });

  test("a user's roles are sorted in byte order", () => {
    addUser("u", { hashedPassword: "" });
    for (const role of ["b", "\u{1f600}", "\uffee", "a"]) {
      store.addRole(role);
      store.grantRole({ user: "u", role });
    }
    expect(store.rolesOf("u")).toEqual(["a", "b", "\uffee", "\u{1f600}"]);
  });

  test("a role's permissions are sorted by key, and granting the same range again only changes its type", () => {
    store.addRole("r");
    grant("r", "b");
    grant("r", "a", "c", PermissionType.READ);
    grant("r", "a", "c", PermissionType.WRITE);
    expect(
      runToCompletion(store.permissionsOf("r")).map(({ key, permType }) => [Buffer.from(key).toString(), permType]),
    ).toEqual([
      ["a", PermissionType.WRITE],
      ["b", PermissionType.READWRITE],
    ]);
  });

  test("a plaintext password in an entry from before etcd 3.5 is hashed when applied", () => {
    addUser("u", { password: "p", hashedPassword: "" });
    store.addRole("root");
    addUser("root");
    store.grantRole({ user: "root", role: "root" });
    store.enable();
    expect(store.passwordHashOf("u")).toBe("hash of p");
  });

  test("a password hash that is not base64 is rejected", () => {
    expect(reasonOf(() => addUser("u", { hashedPassword: "!" }))).toBe("noPasswordUser");
    expect(runToCompletion(store.userNames())).toEqual([]);
  });
});

describe("the auth revision", () => {
  test("is 1 in a new database and stays 1 after reopening", () => {
    expect(store.revision).toBe(1);
    expect(hex(backend.get(buckets.auth, bytes("authRevision")))).toBe("0000000000000001");
    expect(open().revision).toBe(1);
  });

  test("is incremented by changes, but not by rejected requests, no-ops or AuthEnable", () => {
    setUp();
    const { revision } = store;
    expect(revision).toBe(8);
    store.enable();
    store.grantRole({ user: "al", role: "r" });
    expect(reasonOf(() => addUser("al"))).toBe("userAlreadyExists");
    expect(reasonOf(() => runToCompletion(store.deleteRole("none")))).toBe("roleNotFound");
    expect(store.revision).toBe(revision);
    store.disable();
    store.disable();
    expect(store.revision).toBe(revision + 1);
  });
});

describe("rejected requests", () => {
  test("enabling authentication requires the root user with the root role", () => {
    expect(reasonOf(() => store.enable())).toBe("rootUserNotExist");
    addUser("root");
    expect(reasonOf(() => store.enable())).toBe("rootRoleNotExist");
    expect(store.isEnabled).toBe(false);
  });

  test("the root user and role cannot be removed while authentication is enabled", () => {
    setUp();
    expect(reasonOf(() => store.deleteUser("root"))).toBe("invalidAuthManagement");
    expect(reasonOf(() => runToCompletion(store.deleteRole("root")))).toBe("invalidAuthManagement");
    expect(reasonOf(() => store.revokeRole({ name: "root", role: "root" }))).toBe("invalidAuthManagement");
  });

  test.each([
    ["no user name", () => addUser(""), "userEmpty"],
    ["no role name", () => store.addRole(""), "roleEmpty"],
    ["a duplicate role", () => store.addRole("r"), "roleAlreadyExists"],
    ["an unknown role", () => store.grantRole({ user: "al", role: "x" }), "roleNotFound"],
    ["an unknown user", () => store.grantRole({ user: "x", role: "r" }), "userNotFound"],
    ["a role that was not granted", () => store.revokeRole({ name: "al", role: "x" }), "roleNotGranted"],
    [
      "no permission",
      () => runToCompletion(store.grantPermission({ name: "r", perm: undefined })),
      "permissionNotGiven",
    ],
    ["an inverted range", () => grant("r", "b", "a"), "invalidAuthManagement"],
    ["no key", () => grant("r", "", "\0"), "invalidAuthManagement"],
    [
      "a permission not granted",
      () => runToCompletion(store.revokePermission({ role: "r", key: bytes("k"), rangeEnd: bytes("l") })),
      "permissionNotGranted",
    ],
  ])("%s", (_what, action, reason) => {
    setUp();
    expect(reasonOf(action)).toBe(reason);
  });
});

describe("permissions", () => {
  const read = (identity: ReturnType<typeof caller>, key: string, end = ""): string =>
    reasonOf(() => store.authorizer.requireRead(identity, bytes(key), bytes(end)));
  const write = (identity: ReturnType<typeof caller>, key: string, end = ""): string =>
    reasonOf(() => store.authorizer.requireWrite(identity, bytes(key), bytes(end)));

  test("every check passes while authentication is disabled", () => {
    expect(read(caller("", 0), "k")).toBe("ok");
    expect(reasonOf(() => store.authorizer.requireAdmin(caller("")))).toBe("ok");
  });

  test("are checked by type and range, and root has all permissions", () => {
    setUp();
    expect([read(caller("al"), "k"), write(caller("al"), "k")]).toEqual(["permissionDenied", "ok"]);
    expect([read(caller("al"), "p/", "p0"), write(caller("al"), "p/x")]).toEqual(["ok", "permissionDenied"]);
    expect(read(caller("root"), "\0", "\0")).toBe("ok");
  });

  test("require an existing user and the current auth revision", () => {
    setUp();
    expect(read(caller("", 0), "k")).toBe("userEmpty");
    expect(read(caller("root", store.revision - 1), "k")).toBe("authOldRevision");
    expect(read(caller("nobody"), "k")).toBe("permissionDenied");
    expect(reasonOf(() => store.authorizer.requireAdmin(caller("nobody")))).toBe("userNotFound");
    expect(reasonOf(() => store.authorizer.requireAdmin(caller("al")))).toBe("permissionDenied");
  });

  test("an unknown user is denied and logged once, not on every request", () => {
    setUp();
    logged = [];
    for (const name of ["cn", "cn", "al", "cn", "other"]) expect(read(caller(name), "zz")).toBe("permissionDenied");
    expect(logged).toEqual(["unknown: cn", "unknown: other"]);
  });

  test("deleting a role revokes its permissions immediately", () => {
    setUp();
    expect(write(caller("al"), "k")).toBe("ok");
    runToCompletion(store.deleteRole("r"));
    expect(store.rolesOf("al")).toEqual([]);
    expect(write(caller("al"), "k")).toBe("permissionDenied");
  });

  test("an unknown permission type grants nothing", () => {
    setUp();
    grant("r", "x", "", 7 as never);
    expect([read(caller("al"), "x"), write(caller("al"), "x")]).toEqual(["permissionDenied", "permissionDenied"]);
  });

  test("are unchanged after reopening the database", () => {
    setUp();
    const reopened = open();
    expect([reopened.isEnabled, reopened.revision]).toEqual([true, store.revision]);
    reopened.authorizer.requireWrite(caller("al"), bytes("k"), empty);
    reopened.disable();
    store.reload(runToCompletion(store.prepare(backend)));
    expect([store.isEnabled, store.revision]).toEqual([false, reopened.revision]);
  });
});

describe("tokens", () => {
  const authenticate = (name: string): string => store.authenticate(name, { prefix: "p", index: 9, isProposer: true });

  test("are invalidated by a password change, by deleting the user and by disabling authentication", () => {
    setUp();
    const token = authenticate("al");
    expect(token).toBe("p.9");
    expect(store.callerOf(token)).toEqual(caller("al"));
    store.changePassword({ name: "al", password: "", hashedPassword });
    expect(reasonOf(() => store.callerOf(token))).toBe("invalidAuthToken");
    authenticate("al");
    store.deleteUser("al");
    expect(reasonOf(() => store.callerOf(token))).toBe("invalidAuthToken");
    authenticate("root");
    store.disable();
    expect(reasonOf(() => store.callerOf(token))).toBe("invalidAuthToken");
    expect(reasonOf(() => authenticate("root"))).toBe("authNotEnabled");
  });

  test("a noPassword user cannot obtain a token", () => {
    setUp();
    addUser("cn", { options: { noPassword: true } });
    expect(reasonOf(() => authenticate("cn"))).toBe("authFailed");
    expect(reasonOf(() => store.passwordHashOf("cn"))).toBe("noPasswordUser");
    expect(reasonOf(() => store.passwordHashOf("nobody"))).toBe("authFailed");
  });
});

test("hashes, passwords and permission keys are not logged", () => {
  setUp();
  store.changePassword({ name: "al", password: "", hashedPassword });
  expect(logged.join("\n")).not.toMatch(/\$2a|JDJh|p\/|hash/);
  expect(logged.length).toBeGreaterThan(5);
});

/** Reference model of users and roles. */
class Model {
  readonly users = new Map<string, Set<string>>();
  readonly roles = new Set<string>();
  revision = 1;

  apply([kind, user, role]: Step): void {
    const roles = this.users.get(user);
    if (kind === "addUser" && roles === undefined) this.users.set(user, new Set());
    else if (kind === "deleteUser" && roles !== undefined) this.users.delete(user);
    else if (kind === "addRole" && !this.roles.has(role)) this.roles.add(role);
    else if (kind === "deleteRole" && this.roles.delete(role))
      for (const held of this.users.values()) held.delete(role);
    else if (kind === "grant" && roles !== undefined && this.roles.has(role) && !roles.has(role)) roles.add(role);
    else if (kind !== "revoke" || roles?.delete(role) !== true) return;
    this.revision++;
  }
}

type Step = readonly ["addUser" | "deleteUser" | "addRole" | "deleteRole" | "grant" | "revoke", string, string];

const step: fc.Arbitrary<Step> = fc.tuple(
  fc.constantFrom("addUser", "deleteUser", "addRole", "deleteRole", "grant", "revoke"),
  fc.constantFrom("u1", "u2", "u3"),
  fc.constantFrom("r1", "r2", "r3"),
);

const actions: Readonly<Record<Step[0], (user: string, role: string) => void>> = {
  addUser: (user) => addUser(user),
  deleteUser: (user) => store.deleteUser(user),
  addRole: (_user, role) => store.addRole(role),
  deleteRole: (_user, role) => runToCompletion(store.deleteRole(role)),
  grant: (user, role) => store.grantRole({ user, role }),
  revoke: (user, role) => store.revokeRole({ name: user, role }),
};

test("any sequence of changes matches the reference model, also after reopening the database", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      backend = new MemoryBackend();
      store = open();
      const model = new Model();
      for (const operation of steps) {
        reasonOf(() => actions[operation[0]](operation[1], operation[2]));
        model.apply(operation);
      }
      for (const each of [store, open()]) {
        expect(each.revision).toBe(model.revision);
        expect(runToCompletion(each.roleNames())).toEqual([...model.roles].sort());
        expect(runToCompletion(each.userNames())).toEqual([...model.users.keys()].sort());
        for (const [user, roles] of model.users) expect(each.rolesOf(user)).toEqual([...roles].sort());
      }
    }),
  );
});

describe("operations whose cost grows with the number of users, permissions or keys", () => {
  const caller = (username: string) => ({ username, revision: store.revision });
  const write = (username: string, key: string): string =>
    reasonOf(() => store.authorizer.requireWrite(caller(username), bytes(key), empty));

  beforeEach(() => {
    setUp();
    store.meter.unitsPerStep = 8;
  });

  test("a grant runs in steps and takes effect in the last step", () => {
    for (let index = 0; index < 80; index++) grant("r", `many/${index}`);
    const perm = { permType: PermissionType.WRITE, key: bytes("new"), rangeEnd: empty };
    const during = Array.from(store.grantPermission({ name: "r", perm }), () => write("al", "new"));
    expect(during.length).toBeGreaterThan(40);
    expect([...new Set(during), write("al", "new")]).toEqual(["permissionDenied", "ok"]);
  });

  test("deleting a role runs in steps, and all users lose its permissions in the first step", () => {
    for (let index = 0; index < 80; index++) {
      addUser(`user${index}`);
      store.grantRole({ user: `user${index}`, role: "r" });
    }
    expect(write("user9", "k")).toBe("ok");
    const during = Array.from(store.deleteRole("r"), () => write("user9", "k"));
    expect(during.length).toBeGreaterThan(40);
    expect([...new Set(during), store.rolesOf("user9")]).toEqual(["permissionDenied", []]);
  });

  test("every key of a lease is checked, in steps", () => {
    const keys = Array.from({ length: 80 }, () => bytes("k"));
    const check = (): unknown[] => [...requireLeaseWrite(store.authorizer, { keysOf: () => keys }, caller("al"), 1n)];
    expect(check().length).toBeGreaterThanOrEqual(10);
    keys.push(bytes("other"));
    expect(reasonOf(check)).toBe("permissionDenied");
  });
});

test("installing a snapshot with a different auth revision invalidates tokens", () => {
  const shared = new MemoryBackend();
  const tokens = new SimpleTokens({ ttlMs: 0, now: () => 0, randomBytes: (length) => new Uint8Array(length) });
  const options = { hashPassword: (text: string) => text, info: () => undefined, unknownUser: () => undefined };
  const [lagging, current] = [tokens, noTokens].map((each) => AuthStore.open(shared, { ...options, tokens: each }));
  const token = tokens.assign({ username: "al", revision: 1, prefix: "p", index: 9, isProposer: true });
  lagging.reload(runToCompletion(lagging.prepare(shared)));
  expect(lagging.callerOf(token).username).toBe("al");
  current.addRole("more");
  lagging.reload(runToCompletion(lagging.prepare(shared)));
  expect(reasonOf(() => lagging.callerOf(token))).toBe("invalidAuthToken");
});
