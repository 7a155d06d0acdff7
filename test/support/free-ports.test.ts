import { expect, test, vi } from "vitest";
import type * as Allocator from "./free-ports.ts";

test("two allocators with the same worker ID never return the same port", async () => {
  const importAllocator = (name: string) => vi.importActual<typeof Allocator>(`./free-ports.ts?${name}`);
  const [first, second] = [await importAllocator("first"), await importAllocator("second")];
  const own = new Set(await first.freePorts(1500));
  expect((await second.freePorts(20)).filter((port) => own.has(port))).toEqual([]);
});
