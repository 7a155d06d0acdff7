/**
 * Checks that `header.raft_term` is the term of the last entry that the member has applied, as far as clients can tell:
 *
 * 1. A member that has reported a term has every revision that any member reported with an earlier term.
 * 2. A linearizable response has at least the term of every response that returned before its call.
 *
 * As in etcd, the term is read when the response is sent, which can be long after its revision was read. The first rule therefore
 * holds for the calls that start after a response with that term.
 */
import { describeOperation } from "../history/describe.ts";
import type { Operation, Violation } from "../history/history.ts";

interface Header {
  readonly operation: Operation;
  readonly end: number;
  readonly revision: number;
  readonly term: number;
}

export function checkHeaderTerms(operations: readonly Operation[]): Violation[] {
  const headers = operations.flatMap(headerOf).sort((a, b) => a.end - b.end);
  const firstOfMember = new Map<string, Header>();
  const firstOfTerm = new Map<number, Header>();
  const newestOfTerm = new Map<number, Header>();
  for (const header of headers) {
    const { term, revision } = header;
    if (!firstOfMember.has(memberAndTerm(header))) firstOfMember.set(memberAndTerm(header), header);
    if (!firstOfTerm.has(term)) firstOfTerm.set(term, header);
    if (revision > (newestOfTerm.get(term)?.revision ?? 0)) newestOfTerm.set(term, header);
  }
  const [firsts, newest] = [[...firstOfTerm.values()], [...newestOfTerm.values()]];
  for (const header of headers) {
    const { operation, term, revision } = header;
    const { request, call } = operation;
    const wasReported = (firstOfMember.get(memberAndTerm(header))?.end ?? Infinity) <= call;
    const ahead = wasReported ? newest.find((other) => other.term < term && other.revision > revision) : undefined;
    if (ahead !== undefined) return [violationOf("a response has an older revision and a newer term", header, ahead)];
    // A member may serve a transaction without writes from its local state.
    if (request.kind === "txn" || (request.kind === "range" && request.isSerializable === true)) continue;
    const earlier = firsts.find((other) => other.term > term && other.end < call);
    if (earlier !== undefined) return [violationOf("a linearizable response has an older term", header, earlier)];
  }
  return [];
}

function headerOf(operation: Operation): Header[] {
  const { outcome, return: end } = operation;
  if (outcome.kind !== "ok" || outcome.result.term === undefined || end === null) return [];
  return [{ operation, end, revision: outcome.result.revision, term: outcome.result.term }];
}

function memberAndTerm({ operation, term }: Header): string {
  return `${operation.endpoint} ${term}`;
}

function violationOf(message: string, ...headers: Header[]): Violation {
  const details = headers.map(({ operation, term }) => `term ${term}: ${describeOperation(operation)}`);
  return { checker: "header terms", message: `${message} than another response`, details };
}
