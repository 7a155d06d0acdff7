/** The suite's global setup: the loopback interface, and the link to the guest and its pods. */
import { shell } from "./commands.ts";
import { guestAddress, hostAddress, podSubnet } from "./layout.ts";

/** @throws outside a private network namespace, so that the machine's network is never changed. */
export async function setup(): Promise<void> {
  if ((await shell("ip -oneline link show up")) !== "") throw new Error("run this suite with `npm run test:guest`");
  await shell(`
    ip link set lo up
    ip tuntap add tap0 mode tap
    ip address add ${hostAddress}/24 dev tap0
    ip link set tap0 up
    ip route add ${podSubnet} via ${guestAddress}`);
}
