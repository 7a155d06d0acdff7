import { expect, test } from "vitest";
import { SeededRandom } from "../../platform/virtual/random.ts";
import { KeySlabs } from "./key-slabs.ts";

/** Around the header's limit, and around the longest entry that each size of slab shares. */
const longLengths = [0x7fff, 1 << 14, 1 << 16, 1 << 18, 1 << 20];

test.each([0, 0x3ffa, 0x7ffa, 0xbffa, 0xff00])("keys of any length survive from slab %d on", (firstSlab) => {
  const random = new SeededRandom(firstSlab + Number(process.env["QUORATE_SEED"] ?? 1));
  const slabs = new KeySlabs(firstSlab);
  const pattern = Buffer.from(random.bytes(2 << 20));
  const keys = new Map<number, { readonly key: Buffer; address: number }>();
  const owner = {
    keyMoved(key: Uint8Array, address: number): void {
      keys.get(Buffer.from(key.subarray(0, 4)).readUInt32BE())!.address = address;
    },
  };
  const evacuateAll = (): void => {
    for (let left = slabs.slabCount; left > 0; left--) slabs.evacuate(owner);
  };
  for (let id = 0; id < 1500; id++) {
    const length = random.below(8) > 0 ? 4 + random.below(300) : longLengths[random.below(5)] - 4 + random.below(8);
    const key = Buffer.from(pattern.subarray(id, id + length));
    key.writeUInt32BE(id);
    keys.set(id, { key, address: slabs.add(key) });
    if (id % 300 < 299) continue;
    for (const [removedId, { address }] of keys) {
      if (random.below(4) === 0) continue;
      slabs.remove(address);
      keys.delete(removedId);
    }
    evacuateAll();
    for (const { key, address } of keys.values()) {
      expect(key.equals(slabs.view(address))).toBe(true);
      const copy = slabs.add(key);
      expect(slabs.sharesBytes(address, copy, key.length & ~1)).toBe(true);
      slabs.remove(copy);
    }
  }
  for (const { address } of keys.values()) slabs.remove(address);
  evacuateAll();
  expect(slabs.allocatedBytes, "only the tail remains").toBeLessThanOrEqual(8 << 20);
});

test("keys of 16 KiB share slabs once the small ones are used up", () => {
  const slabs = new KeySlabs(0x4000);
  for (let count = 0; count < 310; count++) slabs.add(new Uint8Array(1 << 14));
  expect(slabs.slabCount - 0x4000).toBe(10);
});
