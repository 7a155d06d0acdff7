/** The stream windows that connections get as their number changes. */
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { message } from "../support/raw-http2.ts";
import { ServiceMember } from "../support/service-member.ts";
import { Link, Stream } from "./link.ts";

async function connect(running: ServiceMember, length: number): Promise<Link[]> {
  const links = Array.from({ length }, () => new Link(running));
  await exchange(running, links);
  return links;
}

async function exchange({ scheduler }: ServiceMember, links: readonly Link[]): Promise<void> {
  await scheduler.runFor(1500);
  for (const link of links) link.poll(scheduler.nowMs);
}

function fitsInWindow(link: Link, bytes: number): boolean {
  const [stream, body] = [new Stream(), message(new Uint8Array(bytes))];
  link.open(stream, methods.put.path);
  while (link.send(stream, body) > 0);
  return stream.sentBytes === body.length;
}

test("without a memory limit, a request of 60 kB needs no second round trip among 2,500 idle connections", async () => {
  const links = await connect(await ServiceMember.start(), 2500);
  expect([links[0], links[2499]].map((link) => fitsInWindow(link, 60_000))).toEqual([true, true]);
});

test("connections that come and go send an idle one at most one SETTINGS frame", async () => {
  const running = await ServiceMember.start();
  const [idle] = await connect(running, 128);
  const before = idle.settingsCount;
  for (let count = 0; count < 5; count++) {
    const [visitor] = await connect(running, 1);
    visitor.far.destroy();
    await exchange(running, [idle]);
  }
  expect(idle.settingsCount - before).toBe(1);
});

test("after other connections have left, one large request restores the window", async () => {
  const running = await ServiceMember.start();
  const [link, ...others] = await connect(running, 300);
  for (const { far } of others) far.destroy();
  expect(fitsInWindow(link, 1_000_000)).toBe(false);
  await exchange(running, [link]);
  expect(fitsInWindow(link, 1_000_000)).toBe(true);
});
