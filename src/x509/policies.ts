/**
 * Certificate policy validation (RFC 5280, section 6.1, as updated by RFC 9618). A certificate may require the rest of
 * its chain to have a valid policy; quorate accepts any policy. Most chains have no such requirement or mapping, and
 * skip the algorithm.
 *
 * The policy graph has one level of nodes per certificate, from the root down. A node is a policy that is valid for
 * that certificate, and its parents are the nodes of the previous level that expect it.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Certificate } from "./certificate.ts";

/** 2.5.29.32.0 */
const anyPolicy = "551d2000";

interface Node {
  /** expected_policy_set: the policies that satisfy this policy in the next certificate. */
  expected: readonly string[];
  readonly parents: readonly Node[];
}

type Level = Map<string, Node>;

/**
 * The RFC's explicit_policy, policy_mapping and inhibit_anyPolicy: certificates remaining until each restriction
 * applies.
 */
interface Counters {
  explicitPolicy: number;
  policyMapping: number;
  anyPolicy: number;
}

/** @param chain - leaf first, trust anchor last. */
export function hasValidPolicies(chain: readonly Certificate[]): boolean {
  const path = chain.slice(0, -1).reverse();
  const needsValidation = path.some(
    (item) => item.requireExplicitPolicy !== undefined || item.policyMappings.length > 0,
  );
  if (!needsValidation) return true;
  const unlimited = path.length + 1;
  const counters: Counters = { explicitPolicy: unlimited, policyMapping: unlimited, anyPolicy: unlimited };
  let levels: Level[] | undefined = [new Map([[anyPolicy, { expected: [anyPolicy], parents: [] }]])];
  for (const [index, certificate] of path.entries()) {
    const isLast = index === path.length - 1;
    const isSelfIssued = equalBytes(certificate.rawIssuer, certificate.rawSubject);
    if (certificate.policies.length === 0) levels = undefined;
    if (levels === undefined && counters.explicitPolicy === 0) return false;
    if (levels !== undefined) {
      levels.push(
        levelBelow(levels[levels.length - 1], certificate, counters.anyPolicy > 0 || (!isLast && isSelfIssued)),
      );
      prune(levels);
      if (!isLast && !applyMappings(levels, certificate, counters.policyMapping > 0)) return false;
    }
    if (!isLast) updateCounters(counters, certificate, isSelfIssued);
  }
  const isExplicit = counters.explicitPolicy <= 1 || path[path.length - 1].requireExplicitPolicy === 0;
  return !isExplicit || (levels !== undefined && levels[levels.length - 1].size > 0);
}

function levelBelow(above: Level, { policies }: Certificate, allowsAnyPolicy: boolean): Level {
  const level: Level = new Map();
  const add = (policy: string, parents: readonly Node[]): void => {
    if (parents.length > 0) level.set(policy, { expected: [policy], parents });
  };
  for (const policy of policies) {
    if (policy === anyPolicy) continue;
    const expecting = [...above.values()].filter(({ expected }) => expected.includes(policy));
    const any = above.get(anyPolicy);
    add(policy, expecting.length > 0 || any === undefined ? expecting : [any]);
  }
  if (!policies.includes(anyPolicy) || !allowsAnyPolicy) return level;
  const missing = new Set(
    [...above.values()].flatMap(({ expected }) => expected).filter((policy) => !level.has(policy)),
  );
  for (const policy of missing)
    add(
      policy,
      [...above.values()].filter(({ expected }) => expected.includes(policy)),
    );
  return level;
}

/** Removes nodes without children, except in the top and bottom levels. */
function prune(levels: readonly Level[]): void {
  for (let depth = levels.length - 2; depth > 0; depth--) {
    const used = new Set([...levels[depth + 1].values()].flatMap(({ parents }) => parents));
    for (const [policy, node] of levels[depth]) if (!used.has(node)) levels[depth].delete(policy);
  }
}

/** Applies a certificate's policy mappings. @returns false if one maps to or from anyPolicy. */
function applyMappings(levels: readonly Level[], { policyMappings }: Certificate, isAllowed: boolean): boolean {
  const level = levels[levels.length - 1];
  if (!isAllowed) {
    for (const { issuer } of policyMappings) level.delete(issuer);
    prune(levels);
    return true;
  }
  if (policyMappings.some(({ issuer, subject }) => issuer === anyPolicy || subject === anyPolicy)) return false;
  for (const issuer of new Set(policyMappings.map((mapping) => mapping.issuer))) {
    const expected = policyMappings.filter((mapping) => mapping.issuer === issuer).map(({ subject }) => subject);
    const [node, any] = [level.get(issuer), level.get(anyPolicy)];
    if (node !== undefined) node.expected = expected;
    else if (any !== undefined) level.set(issuer, { expected, parents: [...any.parents] });
  }
  return true;
}

function updateCounters(counters: Counters, certificate: Certificate, isSelfIssued: boolean): void {
  const step = isSelfIssued ? 0 : 1;
  const decrement = (remaining: number, limit = Infinity): number => Math.min(Math.max(0, remaining - step), limit);
  counters.explicitPolicy = decrement(counters.explicitPolicy, certificate.requireExplicitPolicy);
  counters.policyMapping = decrement(counters.policyMapping, certificate.inhibitPolicyMapping);
  counters.anyPolicy = decrement(counters.anyPolicy, certificate.inhibitAnyPolicy);
}
