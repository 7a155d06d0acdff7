// npm start [-- FLAGS]: installs, builds and runs a single member with etcd's defaults. The member runs in this
// process, so it receives the signals and exits with it.
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { join } from "node:path";
import { build, install, root } from "./setup.ts";

const clientPort = 2379;
const peerPort = 2380;

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ port, host: "127.0.0.1" }, () => server.close(() => resolve(true)));
  });
}

/** Flags for the first free pair of ports, if the default ports are in use and the user configured no others. */
async function portFlags(args: readonly string[]): Promise<string[]> {
  const isChosen =
    args.some((flag) => /^--?(listen-|advertise-|initial-|config-file|help|h$|version)/.test(flag)) ||
    args.includes("gateway") ||
    args.includes("grpc-proxy") ||
    Object.keys(process.env).some((name) => /^ETCD_(LISTEN|ADVERTISE|INITIAL|CONFIG)_/.test(name));
  if (isChosen) return [];
  for (let shift = 0; shift <= 50_000; shift += 10_000) {
    if (!(await isFree(clientPort + shift)) || !(await isFree(peerPort + shift))) continue;
    if (shift === 0) return [];
    const client = `http://localhost:${clientPort + shift}`;
    const peer = `http://localhost:${peerPort + shift}`;
    console.error(
      `npm start: port ${clientPort} or ${peerPort} is in use; export ETCDCTL_ENDPOINTS=${client} for this member`,
    );
    return [
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
    ];
  }
  return [];
}

install();
build();
const args = process.argv.slice(2);
process.argv = [process.argv[0], join(root, "bin", "etcd"), ...(await portFlags(args)), ...args];
createRequire(import.meta.url)("../bin/run-tool.cjs")("etcd");
