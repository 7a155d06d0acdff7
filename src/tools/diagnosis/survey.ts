/** Finds the members of a cluster and an endpoint that works for each, with requests that need no quorum. */
import { printableText } from "../../base/printable-text.ts";
import { ClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { formatId } from "../../membership/member.ts";
import { NetworkError } from "../../platform/network.ts";
import { Code } from "../../wire/errors.ts";
import type { Member, StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { type Connections, isDenied } from "./connections.ts";
import { duration, printableEndpoint } from "./text.ts";

/** A gRPC call waits for a connection until its deadline. After this long, an HTTP request finds out why there is none. */
const explainAfterMs = 250;
/** Connection errors that waiting does not fix. */
const definiteErrors = new Set(["ECONNREFUSED", "ENOTFOUND", "EHOSTUNREACH", "ENETUNREACH", "ETLS"]);

export interface SurveyedMember {
  /** Empty if unknown. */
  readonly id: string;
  /** Printable. */
  readonly name: string;
  /** Undefined for a member that has never started. It may contain a password: see `printableEndpoint`. */
  readonly endpoint: string | undefined;
  /** Empty if the member list is not available. */
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
  readonly status: StatusResponse | undefined;
  /** Why there is no status. */
  readonly error: unknown;
}

export interface Survey {
  readonly members: readonly SurveyedMember[];
  /** False if no member has provided the member list: `members` then stands for the user's endpoints. */
  readonly isComplete: boolean;
}

export interface Contact {
  readonly endpoint: string;
  readonly status: StatusResponse;
}

export class Surveyor {
  readonly #connections: Connections;
  /** The last member list, for when the user's endpoints stop responding. */
  #known: readonly Member[] = [];
  /** Every endpoint of the last survey, also those that the chosen member list lacks. */
  #contacts = new Map<string, Promise<Contact>>();

  constructor(connections: Connections) {
    this.#connections = connections;
  }

  /** The endpoints of the last survey at which a voter knew a leader, one for each member. */
  async votersWithLeader(): Promise<Contact[]> {
    const contacts = await Promise.all([...this.#contacts.values()].map((contact) => contact.catch(() => undefined)));
    const voters = contacts
      .filter((contact) => contact !== undefined)
      .filter(({ status }) => status.leader !== 0n && !status.isLearner);
    return [...new Map(voters.map((contact) => [contact.status.header?.memberId, contact])).values()];
  }

  async survey(): Promise<Survey> {
    await this.#connections.ready();
    const given = this.#connections.access.endpoints;
    const contacts = new Map<string, Promise<Contact>>();
    this.#contacts = contacts;
    const contact = (endpoint: string): Promise<Contact> => {
      if (!contacts.has(endpoint)) contacts.set(endpoint, this.#contact(endpoint));
      return contacts.get(endpoint)!;
    };
    const listFrom = async (endpoint: string): Promise<readonly Member[]> => {
      await contact(endpoint);
      return (await this.#connections.call(endpoint, methods.memberList, { linearizable: false })).members;
    };
    const sources = new Set([...given, ...this.#known.flatMap(({ clientURLs }) => clientURLs)]);
    this.#known = await Promise.any([...sources].map(listFrom)).catch(() => this.#known);
    if (this.#known.length === 0) {
      return { members: await Promise.all(given.map((one) => surveyEndpoint(one, contact(one)))), isComplete: false };
    }
    const members = await Promise.all(this.#known.map((member) => surveyListedMember(member, given, contact)));
    return { members: members.sort((one, other) => one.name.localeCompare(other.name, "en")), isComplete: true };
  }

  async #contact(endpoint: string): Promise<Contact> {
    const { access } = this.#connections;
    let fail: (error: unknown) => void;
    let httpError: Promise<unknown> | undefined;
    const failed = new Promise<never>((_, reject) => (fail = reject));
    const timer = access.clock.setTimer(() => {
      httpError = access.httpGet(endpoint, "/version").then(
        () => undefined,
        async (error: unknown) => {
          if (error instanceof NetworkError && definiteErrors.has(error.code)) {
            const problem = await this.#connections.connectionProblem(endpoint);
            fail(new NetworkError(error.code, problem ?? error.message, { cause: error }));
          }
          return error;
        },
      );
    }, explainAfterMs);
    try {
      return { endpoint, status: await Promise.race([this.#connections.call(endpoint, methods.status, {}), failed]) };
    } catch (error) {
      // A member that ignores HTTP too is hanging or cut off. Later requests need not wait for it again.
      const isLate = error instanceof ClientError && error.code === Code.DeadlineExceeded && !hasOtherCause(error);
      if (!isLate || !isTimeout(await httpError)) throw error;
      throw new NetworkError("ETIMEDOUT", `no response within ${duration(access.timeoutMs)}`, { cause: error });
    } finally {
      timer.cancel();
    }
  }
}

/** The user's endpoints count too: an advertised URL may not be reachable from here. */
async function surveyListedMember(
  { ID, name, clientURLs, peerURLs: peerUrls, isLearner }: Member,
  given: readonly string[],
  contact: (endpoint: string) => Promise<Contact>,
): Promise<SurveyedMember> {
  const id = formatId(ID);
  const known = { id, name: name === "" ? id : printableText(name), peerUrls, isLearner };
  if (clientURLs.length === 0)
    return { ...known, endpoint: undefined, status: undefined, error: "it has never started" };
  const reach = async (endpoint: string): Promise<Contact> => {
    const reached = await contact(endpoint);
    const other = reached.status.header?.memberId ?? 0n;
    if (other !== ID) throw new WrongMember(`${printableEndpoint(endpoint)} belongs to member ${formatId(other)}`);
    return reached;
  };
  try {
    return { ...known, ...(await Promise.any([...clientURLs, ...given].map(reach))), error: undefined };
  } catch (error) {
    return { ...known, endpoint: clientURLs[0], status: undefined, error: (error as AggregateError).errors[0] };
  }
}

async function surveyEndpoint(endpoint: string, contact: Promise<Contact>): Promise<SurveyedMember> {
  const name = printableEndpoint(endpoint);
  try {
    const { status } = await contact;
    const id = formatId(status.header?.memberId ?? 0n);
    return { id, name, endpoint, peerUrls: [], isLearner: status.isLearner, status, error: undefined };
  } catch (error) {
    return { id: "", name, endpoint, peerUrls: [], isLearner: false, status: undefined, error };
  }
}

function hasOtherCause({ connectionCauses }: ClientError): boolean {
  return connectionCauses.some(({ kind }) => kind !== "no-response");
}

class WrongMember extends Error {
  override readonly name = "WrongMember";
}

export function isTimeout(error: unknown): boolean {
  return error instanceof NetworkError && error.code === "ETIMEDOUT";
}

/** Whether `/metrics` is worth trying. A member that restarted without a quorum serves it, but no gRPC. */
export function mayServeHttp({ endpoint, status, error }: SurveyedMember): boolean {
  if (endpoint === undefined) return false;
  return status !== undefined || isDenied(error) || !(error instanceof NetworkError || error instanceof WrongMember);
}
