import { type AddressInfo, createServer } from "node:net";
import { expect, test } from "vitest";
import { firstPortInUse, freePortOffset } from "./free-ports.ts";

test("a port in use is reported, and the whole set of ports is shifted", async () => {
  const server = createServer();
  const port = await new Promise<number>((resolve) => {
    server.listen(0, "127.0.0.1", () => resolve((server.address() as AddressInfo).port));
  });
  try {
    expect(await firstPortInUse([port])).toBe(port);
    // Above 55,535 a shifted port would exceed the port range.
    if (port < 55_536) expect(await freePortOffset([port])).toBeGreaterThan(0);
  } finally {
    await new Promise((resolve) => server.close(resolve));
  }
  expect(await firstPortInUse([port])).toBeUndefined();
  expect(await freePortOffset([port])).toBe(0);
});
