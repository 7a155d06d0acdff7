/** A deterministic set of Kubernetes-like objects: four resources of equal size, with values of 3 to 4 KiB. */
import { createCipheriv } from "node:crypto";

export const resources: readonly string[] = ["configmaps", "pods", "replicasets", "secrets"];
export const valueBytesMin = 3072;

const valueBytesSpread = 1024;
const objectsPerNamespace = 1000;
/** A prime, so that multiplying by it permutes the indexes. */
const stride = 15_485_863;
const noiseBytes = 1 << 20;
const noise = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(
  Buffer.alloc(noiseBytes + valueBytesMin + valueBytesSpread),
);

/** An object's index is its position in key order. */
export class Objects {
  readonly perResource: number;
  readonly count: number;

  constructor(count: number) {
    this.perResource = Math.ceil(count / resources.length);
    this.count = this.perResource * resources.length;
  }

  key(index: number): Uint8Array {
    const resource = resources[Math.floor(index / this.perResource)];
    const position = index % this.perResource;
    const namespace = String(Math.floor(position / objectsPerNamespace)).padStart(5, "0");
    const name = String(position % objectsPerNamespace).padStart(3, "0");
    const suffix = hash(index).toString(36).padStart(7, "0");
    return Buffer.from(`/registry/${resource}/namespace-${namespace}/workload-${name}-${suffix}`);
  }

  /** @returns a view that must not be modified. */
  value(index: number): Uint8Array {
    const start = hash(index) % noiseBytes;
    return noise.subarray(start, start + valueBytesMin + (hash(index + 1) % valueBytesSpread));
  }

  /** The index of the object that was created `order`th. As in a real cluster, neighbors in key order are far apart in the file. */
  createdAt(order: number): number {
    return (order * stride) % this.count;
  }

  /** The object of the `order`th update. Updates are spread over the whole file. */
  updatedAt(order: number): number {
    return hash(order) % this.count;
  }
}

function hash(value: number): number {
  const mixed = Math.imul(value ^ (value >>> 15), 0x9e3779b1);
  const again = Math.imul(mixed ^ (mixed >>> 13), 0x7feb352d);
  return (again ^ (again >>> 16)) >>> 0;
}
