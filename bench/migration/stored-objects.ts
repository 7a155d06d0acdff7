/** Writes and reads Kubernetes' objects directly on the members, bypassing the API servers and their caches. */
import { createHash } from "node:crypto";
import { basename } from "node:path";
import { connect } from "../../src/client/api/index.ts";
import { message, protobufObject } from "../../test/support/kubernetes-values.ts";
import type { Write } from "./checks.ts";
import type { Cluster } from "./cluster.ts";

const objectBytes = 10_000;
const objectsPerTransaction = 5;
const writers = 20;
const prefix = "/registry/configmaps/default/";

function connectTo({ endpoints, authority, client }: Cluster) {
  const tls = { caFile: authority.cert, certFile: client.cert, keyFile: client.key };
  return connect({ endpoints, tls, timeoutMs: 60_000 });
}

function configMap(name: string): Buffer {
  const data = createHash("shake256", { outputLength: objectBytes / 2 })
    .update(name)
    .digest("hex");
  const metadata = message([1, name], [3, "default"], [5, name]);
  return protobufObject("v1", "ConfigMap", [1, metadata], [2, message([1, "text"], [2, data])]);
}

/** Creates the initial data. @returns the number of ConfigMaps. */
export async function fill(cluster: Cluster, megabytes: number): Promise<number> {
  const client = await connectTo(cluster);
  let count = 0;
  const write = async (): Promise<void> => {
    while (count * objectBytes < megabytes * 1e6) {
      const names = Array.from({ length: objectsPerTransaction }, () => `initial-${count++}`);
      await client.txn({ success: names.map((name) => ({ put: prefix + name, value: configMap(name) })) });
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
  await client.close();
  return count;
}

/** @returns how many of the initial ConfigMaps are stored unchanged. */
export async function countIntact(cluster: Cluster): Promise<number> {
  const client = await connectTo(cluster);
  let count = 0;
  for await (const { key, value } of await client.bytes.list({ prefix })) {
    if (configMap(basename(Buffer.from(key).toString())).equals(value)) count++;
  }
  await client.close();
  return count;
}

/** Reads the objects of `load.ts`. @param path - the API path of their collection. */
export async function readStored(cluster: Cluster, path: string): Promise<Write[]> {
  const client = await connectTo(cluster);
  const stored: Write[] = [];
  for await (const entry of await client.list({ prefix: `/registry/${basename(path)}/default/` })) {
    const value = /created|updated/.exec(entry.value)?.[0] ?? "";
    stored.push({ name: basename(entry.key), version: entry.modRevision, value });
  }
  await client.close();
  return stored;
}
