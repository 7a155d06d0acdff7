/** Resets and refuses the peer connections of a running member, as a restarting proxy does. Its clients are unaffected. */
import { VirtualConnection } from "../../src/platform/virtual/connection.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { type Undo, wrap } from "../world/wrap.ts";

/** @returns a function that ends the fault. */
export function restartProxy({ internet, machines }: World, machine: Machine, way: "in" | "both"): Undo {
  const peers = machines.filter((one) => one !== machine);
  const links = peers.map(({ host }) => internet.link(host, machine.host));
  if (way === "both") links.push(...peers.map(({ host }) => internet.link(machine.host, host)));
  for (const link of links) link.dials = "refused";
  const proxiedUrls = new Set((way === "both" ? machines : [machine]).map(({ peerUrl }) => peerUrl));
  const unwrap = wrap(VirtualConnection.prototype, "reset", function (this: VirtualConnection, reset) {
    const ends = [this.local, this.remote];
    if (ends.some((end) => "host" in end && proxiedUrls.has(`http://${end.host}:${end.port}`))) reset.call(this);
  });
  internet.reset(machine.host);
  unwrap();
  return () => links.forEach((link) => delete link.dials);
}
