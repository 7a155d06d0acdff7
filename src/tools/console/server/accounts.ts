/**
 * Pages of users and roles. etcd has one request for each, which passes through the Raft log. So the requests are
 * sent one at a time, and only for the page.
 */
import { printableText } from "../../../base/printable-text.ts";
import { isClientError } from "../../../client/client-error.ts";
import { methods } from "../../../client/methods.ts";
import { reasons } from "../../../wire/errors.ts";
import type { AccountPage, PermittedRange, Role, User } from "../api.ts";
import { apiErrorOf } from "./api-error.ts";
import { endOfKeys, type KeyRange, mergeRanges, nameOf, prefixRange } from "./byte-string.ts";
import { type Grants, grantsOf, rolesOf } from "./grants.ts";
import type { Reader } from "./reader.ts";

const accountsPerPage = 50;

/** @param from - the first name of the page; empty for the first page. @throws {ClientError} */
export function listUsers(reader: Reader, from: string, user: string | undefined): Promise<AccountPage<User>> {
  const known = new Map<string, Grants | undefined>();
  return readPage(reader, from, {
    all: async () => (await reader.client.call(methods.userList, {}, reader.options)).users,
    own: user === undefined ? undefined : async () => [user],
    async read(name) {
      const roles = await rolesOf(reader, name).catch((error: unknown) => {
        if (name === user || !isClientError(error, reasons.userNotFound.message)) throw error;
      });
      if (roles === undefined) return undefined;
      for (const role of roles) if (!known.has(role)) known.set(role, await grantsOf(reader, role));
      const grants = roles.flatMap((role) => known.get(role) ?? []);
      return { ...describe(name, grants), roles: roles.map((role) => printableText(role)) };
    },
  });
}

/** Like {@link listUsers}. */
export function listRoles(reader: Reader, from: string, user: string | undefined): Promise<AccountPage<Role>> {
  return readPage(reader, from, {
    all: async () => (await reader.client.call(methods.roleList, {}, reader.options)).roles,
    own: user === undefined ? undefined : () => rolesOf(reader, user),
    async read(name) {
      const grants = await grantsOf(reader, name);
      return grants && describe(name, [grants]);
    },
  });
}

interface Source<Account> {
  /** Needs the root role. */
  readonly all: () => Promise<string[]>;
  readonly own: (() => Promise<string[]>) | undefined;
  /** Undefined if it was deleted meanwhile. */
  readonly read: (name: string) => Promise<Account | undefined>;
}

async function readPage<Account>(
  { client, options }: Reader,
  from: string,
  { all, own, read }: Source<Account>,
): Promise<AccountPage<Account>> {
  let isFiltered = false;
  const names = await all().catch((error: unknown) => {
    if (own === undefined || apiErrorOf(error).kind !== "not-permitted") throw error;
    isFiltered = true;
    return own();
  });
  const isAuthEnabled = isFiltered || (await client.call(methods.authStatus, {}, options)).enabled;
  const rest = names.filter((name) => name >= from).sort();
  const accounts: Account[] = [];
  for (const name of rest.slice(0, accountsPerPage)) {
    const account = await read(name);
    if (account !== undefined) accounts.push(account);
  }
  return { isAuthEnabled, isFiltered, accounts, total: names.length, next: rest.at(accountsPerPage) };
}

function describe(name: string, grants: readonly Grants[]): Role {
  const rangesOf = (access: keyof Grants): PermittedRange[] =>
    mergeRanges(grants.flatMap((each) => each[access]).filter(({ start, end }) => start < end)).map(classify);
  return { name: printableText(name), reads: rangesOf("reads"), writes: rangesOf("writes") };
}

function classify({ start, end }: KeyRange): PermittedRange {
  if (end === endOfKeys && start <= "\0") return { type: "all" };
  if (end === `${start}\0`) return { type: "key", start: nameOf(start) };
  if (end === prefixRange(start).end) return { type: "prefix", start: nameOf(start) };
  if (end === endOfKeys) return { type: "from", start: nameOf(start) };
  return { type: "range", start: nameOf(start), end: nameOf(end) };
}
