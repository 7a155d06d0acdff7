/** A deterministic set of Kubernetes-like objects: four resources of equal size. */
import { createCipheriv } from "node:crypto";

export const resources: readonly string[] = ["configmaps", "pods", "replicasets", "secrets"];

/** `rowBytes` is the approximate space of a revision in the file. */
const shapes = {
  objects: { valueBytesMin: 5000, valueBytesSpread: 5000, rowBytes: 8700 },
  small: { valueBytesMin: 100, valueBytesSpread: 1, rowBytes: 240 },
  /** Each key has its own lease. */
  leases: { valueBytesMin: 100, valueBytesSpread: 1, rowBytes: 290 },
  /** All revisions belong to one key per resource. */
  history: { valueBytesMin: 100, valueBytesSpread: 1, rowBytes: 240 },
};
export type Shape = keyof typeof shapes;
export const shapeNames = Object.keys(shapes) as Shape[];

const objectsPerNamespace = 1000;
/** A prime, so that multiplying by it permutes the indexes. */
const stride = 15_485_863;
const noiseBytes = 1 << 20;
const noise = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(2 * noiseBytes));

/** An object's index is its position in key order. */
export class Objects {
  readonly perResource: number;
  readonly count: number;
  /** The generated file has a revision for each key, and then one for every {@link updateStride}th key until it has this many. */
  readonly rows: number;
  readonly updateStride: number;
  readonly valueBytesMin: number;
  readonly #shape: Shape;

  /** @param count - of keys, or for `history` of revisions. */
  constructor(shape: Shape, count: number) {
    this.#shape = shape;
    this.valueBytesMin = shapes[shape].valueBytesMin;
    this.perResource = shape === "history" ? 1 : Math.ceil(count / resources.length);
    this.count = this.perResource * resources.length;
    this.updateStride = shape === "history" ? 1 : 10;
    this.rows =
      shape === "history" ? Math.max(count, this.count) : this.count + Math.floor(this.count / this.updateStride);
  }

  static ofSize(shape: Shape, fileBytes: number): Objects {
    const rows = fileBytes / shapes[shape].rowBytes;
    return new Objects(shape, Math.ceil(shape === "history" ? rows : rows / 1.1));
  }

  lease(index: number): bigint {
    return this.#shape === "leases" ? 2n ** 56n + BigInt(index) : 0n;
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
    return noise.subarray(start, start + this.valueBytesMin + (hash(index + 1) % shapes[this.#shape].valueBytesSpread));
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
