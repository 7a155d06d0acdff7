/** A bridge in the suite's private network namespace, and a network namespace with a new address for each pod. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";

/** The address at which pods reach the test. */
export const nodeAddress = "10.88.0.1";

const run = promisify(execFile);
const ip = (command: string) => run("ip", command.split(" "));

export interface Sandbox {
  readonly address: string;
  /** The process that holds the namespace. */
  readonly pid: number;
  close(): void;
}

/** @throws outside a private network namespace, so that the machine's network is never changed. */
export async function createPodNetwork(): Promise<void> {
  // The interface of a deleted pod disappears asynchronously.
  if (/^\d+: (?!pod\d)/m.test((await ip("-oneline link show up")).stdout))
    throw new Error("run this suite with `npm run test:helm`");
  await ip("link set lo up");
  // Without a fixed MAC address, a bridge takes that of a port, and changes it when that pod is deleted.
  await ip("link add name pods address 02:00:00:00:00:01 type bridge");
  await ip(`address add ${nodeAddress}/24 dev pods`);
  await ip("link set pods up");
}

/** Restores the namespace for the next test file. */
export async function removePodNetwork(): Promise<void> {
  await ip("link delete pods");
  await ip("link set lo down");
}

let sandboxes = 1;

export async function createSandbox(): Promise<Sandbox> {
  const number = ++sandboxes;
  const address = `10.88.0.${number}`;
  const holder = spawn("unshare", ["--net", "sh", "-c", "echo && exec cat"], { stdio: ["pipe", "pipe", "inherit"] });
  await once(holder.stdout, "data");
  const pid = holder.pid ?? 0;
  await ip(`link add name pod${number} up master pods type veth peer name eth0 netns ${pid}`);
  const setup = `ip link set lo up && ip address add ${address}/24 dev eth0 && ip link set eth0 up`;
  await run("nsenter", [`--target=${pid}`, "--net", "sh", "-c", setup]);
  return { address, pid, close: () => holder.stdin.end() };
}
