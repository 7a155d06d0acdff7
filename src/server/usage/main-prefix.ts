/**
 * Chooses the prefix that a summary names. In a Kubernetes database that is the largest resource: `/registry/` holds everything,
 * and a resource that spans several namespaces may be larger than any prefix in the list.
 */
import { asBuffer } from "../../base/bytes.ts";
import { bytesOf, type MainPrefixRule, type PrefixUsage } from "../../mvcc/usage/usage.ts";

/** Matches the default `--etcd-prefix`, optionally below a tenant's directory, and OpenShift's prefixes. */
const root = String.raw`^(?:/[^/]+)?/(?:registry|kubernetes\.io|openshift\.io)/`;
/** The name of an API group contains a dot. `services/` holds two resources, `specs` and `endpoints`. */
const group = String.raw`(?:[^/.]*\.[^/]*/|services/)?`;
const resourcePattern = new RegExp(`${root}${group}[^/.]+/$`);
const containerPattern = new RegExp(`^/?$|${root}${group}$`);
/** A namespace or key with at least this share of its resource is named instead of the resource. */
const dominantShare = 0.9;

export const kubernetesRule: MainPrefixRule = { isResource, mainPrefix };

export function isResource(prefix: Uint8Array): boolean {
  return resourcePattern.test(asBuffer(prefix).toString("latin1")) && !isContainer(prefix);
}

/** Whether the prefix only contains resources, and so explains nothing. */
function isContainer(prefix: Uint8Array): boolean {
  return containerPattern.test(asBuffer(prefix).toString("latin1"));
}

function mainPrefix(listed: readonly PrefixUsage[], resource: PrefixUsage | undefined): PrefixUsage | undefined {
  const largest = listed.find(({ prefix }) => !isContainer(prefix));
  if (resource === undefined || largest === undefined) return resource ?? largest;
  const isWithin = Buffer.compare(largest.prefix.subarray(0, resource.prefix.length), resource.prefix) === 0;
  return bytesOf(largest) >= bytesOf(resource) * (isWithin ? dominantShare : 1) ? largest : resource;
}
