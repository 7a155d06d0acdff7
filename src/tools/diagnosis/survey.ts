/** Finds the members of a cluster and an endpoint that works for each, with requests that need no quorum. */
import { printableText } from "../../base/printable-text.ts";
import { ClientError } from "../../client/client-error.ts";
import { parseEndpoint } from "../../client/endpoint.ts";
import { methods } from "../../client/methods.ts";
import { formatId } from "../../membership/member.ts";
import { NetworkError } from "../../platform/network.ts";
import { Code } from "../../wire/errors.ts";
import type { Member, StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { chooseView, clusterIdIn, type ClusterView } from "./cluster-choice.ts";
import { type Connections, isDenied } from "./connections.ts";
import { listsProxies } from "./proxy.ts";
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
  /** As advertised. Absent if the member list is not available. */
  readonly clientUrls?: readonly string[];
  readonly isLearner: boolean;
  /** A gRPC proxy stands for the members if the user gave no other endpoint. Its status is any member's. */
  readonly isProxy?: boolean;
  readonly status: StatusResponse | undefined;
  /** Why there is no status. */
  readonly error: unknown;
}

export interface Survey {
  readonly members: readonly SurveyedMember[];
  /** False if no member has provided the member list: `members` then stands for the user's endpoints. */
  readonly isComplete: boolean;
  /** Endpoints that serve another cluster ID: the user's, and the client URLs of members that were not found. */
  readonly foreign: readonly SurveyedMember[];
  /** The user's other endpoints that belong to none of `members`, whether they respond or not. */
  readonly unlisted: readonly SurveyedMember[];
}

export interface Contact {
  readonly endpoint: string;
  readonly status: StatusResponse;
}

export class Surveyor {
  readonly #connections: Connections;
  /** The last member list, for when the user's endpoints stop responding or serve another cluster. */
  #known: readonly Member[] = [];
  #clusterId: bigint | undefined;
  /** Every endpoint of the last survey, also those that the chosen member list lacks. */
  #contacts = new Map<string, Promise<Contact>>();
  /** The gRPC proxies among the user's endpoints. */
  readonly #proxies = new Set<string>();
  /** The endpoints whose last contact failed. A survey does not wait for them if the member responds elsewhere. */
  readonly #failed = new Set<string>();

  constructor(connections: Connections) {
    this.#connections = connections;
  }

  /** The endpoints of the last survey at which a voter with the chosen cluster ID knew a leader. */
  async votersWithLeader(): Promise<Contact[]> {
    const contacts = await Promise.all([...this.#contacts.values()].map((contact) => contact.catch(() => undefined)));
    return contacts
      .filter((contact) => contact !== undefined)
      .filter((contact) => clusterIdIn(contact) === this.#clusterId && !this.#proxies.has(contact.endpoint))
      .filter(({ status }) => status.leader !== 0n && !status.isLearner)
      .sort((one, other) => one.endpoint.localeCompare(other.endpoint, "en"));
  }

  async survey(): Promise<Survey> {
    await this.#connections.ready();
    const given = [...new Set(this.#connections.access.endpoints)];
    const contacts = new Map<string, Promise<Contact>>();
    this.#contacts = contacts;
    for (const endpoint of this.#failed)
      if (!clientUrlsOf(this.#known).includes(endpoint)) this.#failed.delete(endpoint);
    const contact = (endpoint: string): Promise<Contact> => {
      if (!contacts.has(endpoint)) {
        const attempt = this.#contact(endpoint);
        contacts.set(endpoint, attempt);
        attempt.then(
          () => this.#failed.delete(endpoint),
          () => this.#failed.add(endpoint),
        );
      }
      return contacts.get(endpoint)!;
    };
    const { clusterId, listed } = await this.#findCluster(given, contact);
    const surveyAll = (endpoints: readonly string[]): Promise<SurveyedMember[]> =>
      Promise.all(endpoints.map((endpoint) => surveyEndpoint(endpoint, contact(endpoint))));
    const isForeign = ({ status }: SurveyedMember): boolean =>
      status !== undefined && clusterIdIn({ status }) !== clusterId;
    const atGiven = (await surveyAll(given)).map((one, at) =>
      this.#proxies.has(given[at]) ? { ...one, isProxy: true } : one,
    );
    const own = atGiven.filter((one) => !isForeign(one));
    if (listed.length === 0) {
      return { members: own, isComplete: false, foreign: atGiven.filter(isForeign), unlisted: [] };
    }
    const members = await Promise.all(
      listed.map((member) => {
        const preferred = ownUrlsOf(member, listed).filter((url) => !this.#failed.has(url));
        return surveyListedMember(member, preferred, clusterId, atGiven, contact);
      }),
    );
    const missingUrls = clientUrlsOf(listed.filter((_, at) => members[at].status === undefined));
    const foreign = [...atGiven, ...(await surveyAll(missingUrls))].filter(isForeign);
    const identityOf = ({ id, status }: SurveyedMember): string => `${status?.header?.clusterId} ${id}`;
    const addresses = new Set(clientUrlsOf(listed).map(addressKeyOf));
    return {
      members: members.sort((one, other) => one.name.localeCompare(other.name, "en")),
      isComplete: true,
      foreign: foreign.filter((one) => foreign.find((other) => identityOf(other) === identityOf(one)) === one),
      unlisted: own.filter(({ id, name, status }) =>
        status === undefined ? !addresses.has(addressKeyOf(name)) : !members.some((member) => member.id === id),
      ),
    };
  }

  /** Waits for every given endpoint, because the first one to respond may serve another cluster or a stale member list. */
  async #findCluster(given: readonly string[], contact: (endpoint: string) => Promise<Contact>) {
    const viewAt = async (endpoint: string): Promise<ClusterView> => {
      const { status } = await contact(endpoint);
      const list = this.#connections.call(endpoint, methods.memberList, { linearizable: false });
      const members = (await list.catch(() => undefined))?.members ?? [];
      if (listsProxies(members)) {
        this.#proxies.add(endpoint);
        return { status, members: [] };
      }
      if (members.length > 0) this.#proxies.delete(endpoint);
      // The timeouts of members and given endpoints overlap.
      for (const url of clientUrlsOf(members)) contact(url).catch(() => undefined);
      return { status, members };
    };
    const viewsAt = async (endpoints: readonly string[]): Promise<ClusterView[]> =>
      (await Promise.all(endpoints.map((endpoint) => viewAt(endpoint).catch(() => [])))).flat();
    const knownUrls = clientUrlsOf(this.#known).filter((url) => !given.includes(url));
    for (const url of knownUrls) contact(url).catch(() => undefined);
    const views = await viewsAt(given);
    const first = chooseView(views);
    const isKnown = first !== undefined && first.members.length > 0 && clusterIdIn(first) === this.#clusterId;
    const others = isKnown ? [] : (await viewsAt(knownUrls)).filter(({ members }) => members.length > 0);
    const chosen = chooseView([...views, ...others]);
    if (chosen !== undefined && (chosen.members.length > 0 || clusterIdIn(chosen) !== this.#clusterId)) {
      [this.#clusterId, this.#known] = [clusterIdIn(chosen), chosen.members];
    }
    return { clusterId: this.#clusterId, listed: this.#known };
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

function clientUrlsOf(members: readonly Member[]): string[] {
  return members.flatMap(({ clientURLs }) => clientURLs);
}

/** The same for an endpoint with and without its scheme. */
function addressKeyOf(endpoint: string): string {
  return JSON.stringify(parseEndpoint(printableEndpoint(endpoint)).address);
}

/** Several members may also advertise the URL of their load balancer. */
function ownUrlsOf(member: Member, listed: readonly Member[]): string[] {
  const shared = clientUrlsOf(listed.filter((other) => other !== member));
  return member.clientURLs.filter((url) => !shared.includes(url));
}

/**
 * @param preferred - advertised URLs. They come first, because a user's endpoint may be a load balancer, which connects
 * the next command to another member. The user's endpoints serve where no advertised URL is reachable from here.
 */
async function surveyListedMember(
  { ID, name, clientURLs, peerURLs: peerUrls, isLearner }: Member,
  preferred: readonly string[],
  clusterId: bigint | undefined,
  atGiven: readonly SurveyedMember[],
  contact: (endpoint: string) => Promise<Contact>,
): Promise<SurveyedMember> {
  const id = formatId(ID);
  const known = { id, name: name === "" ? id : printableText(name), peerUrls, clientUrls: clientURLs, isLearner };
  if (clientURLs.length === 0)
    return { ...known, endpoint: undefined, status: undefined, error: "it has never started" };
  const reach = async (endpoint: string): Promise<Contact> => {
    const reached = await contact(endpoint);
    const url = printableEndpoint(endpoint);
    // A member that bootstraps again with the same peer URL and token keeps its member ID.
    const cluster = clusterIdIn(reached);
    if (cluster !== clusterId) throw new WrongCluster(`${url} belongs to another cluster, ${formatId(cluster)}`);
    const other = reached.status.header?.memberId ?? 0n;
    if (other !== ID) throw new WrongMember(`${url} belongs to member ${formatId(other)}`);
    return reached;
  };
  const given = atGiven.flatMap((one) => (one.id === id && one.isProxy !== true ? (one.endpoint ?? []) : []));
  const direct = given.filter((endpoint) => preferred.some((url) => addressKeyOf(url) === addressKeyOf(endpoint)));
  const first = (endpoints: readonly string[]): Promise<Contact> => Promise.any(endpoints.map(reach));
  try {
    // The given endpoints have responded already, so the first one that matches is the result.
    const reached = await first([...direct, ...preferred]).catch(() => first([...given, ...clientURLs]));
    return { ...known, ...reached, error: undefined };
  } catch (failure) {
    const errors: unknown[] = (failure as AggregateError).errors;
    return { ...known, endpoint: clientURLs[0], status: undefined, error: errors.find(isOtherCluster) ?? errors[0] };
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
  override readonly name: string = "WrongMember";
}

class WrongCluster extends WrongMember {
  override readonly name = "WrongCluster";
}

/** Whether a process with another cluster ID responds in place of the member. */
export function isOtherCluster(error: unknown): boolean {
  return error instanceof WrongCluster;
}

export function isTimeout(error: unknown): boolean {
  return error instanceof NetworkError && error.code === "ETIMEDOUT";
}

/** Whether `/metrics` is worth trying. A member that restarted without a quorum serves it, but no gRPC. */
export function mayServeHttp({ endpoint, status, error, isProxy }: SurveyedMember): boolean {
  if (endpoint === undefined || isProxy === true) return false;
  return status !== undefined || isDenied(error) || !(error instanceof NetworkError || error instanceof WrongMember);
}
