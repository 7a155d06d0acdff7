/** Each way of failing to connect to a member, and the cause that `quorate` must name. Run with quorate and upstream etcd. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { program } from "../../src/cli/quorate/program.ts";
import { runInProcess } from "../support/command-line.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, removeFolder, temporaryFolder } from "../support/process.ts";
import { TlsMember } from "../support/tls-member.ts";
import { authority, expired, issue, otherAuthority, writePair } from "./pki.ts";

/** Repeats the command with longer timeouts, because on a busy machine they can expire before the connection fails. */
export async function expectCause(args: readonly string[], cause: RegExp): Promise<void> {
  let timeoutMs = 100;
  const output = async (): Promise<string> => {
    timeoutMs *= 3;
    const timeouts = [`--command-timeout=${timeoutMs}ms`, `--dial-timeout=${timeoutMs}ms`];
    const { stdout, stderr } = await runInProcess(program, [...args, ...timeouts]);
    const text = `${stdout.toString()}${stderr.toString()}`.replace(/\s+/g, " ");
    return /deadline exceeded|balancer/.test(text) ? `unexplained: ${text.length} characters` : text;
  };
  await eventually("the cause is named", async () => expect(await output()).toMatch(cause));
}

/** @param command - the `etcd` program. */
export function testMemberCauses(command: () => string): void {
  const members: TlsMember[] = [];
  /** The words that replace each upper-case word of a case. */
  const words: Record<string, string[]> = {};
  let folder: string;

  beforeAll(async () => {
    folder = temporaryFolder();
    const pairs = {
      GOOD: issue(),
      EXPIRED: issue(expired),
      FOREIGN: issue({ issuer: otherAuthority }),
    };
    for (const [name, certificate] of Object.entries(pairs)) {
      const { cert, key } = writePair(join(folder, name), certificate);
      words[name] = [`--cert=${cert}`, `--key=${key}`];
    }
    const ca = writePair(join(folder, "ca"), authority).cert;
    words["CA"] = [`--cacert=${ca}`];
    words["OTHER_CA"] = [`--cacert=${writePair(join(folder, "other"), otherAuthority).cert}`];
    const tls = ["", "peer-"].flatMap((side) => [
      `--${side}cert-file=${join(folder, "GOOD.crt")}`,
      `--${side}key-file=${join(folder, "GOOD.key")}`,
      `--${side}trusted-ca-file=${ca}`,
      `--${side}client-cert-auth`,
    ]);
    const start = async (name: string, scheme: "http" | "https", flags: readonly string[]): Promise<void> => {
      const [metrics] = await freePorts(1);
      const member = await TlsMember.launch({
        folder,
        command: command(),
        clientScheme: scheme,
        peerScheme: scheme,
        flags: [...flags, `--listen-metrics-urls=${scheme}://127.0.0.1:${metrics}`],
      });
      members.push(member);
      await member.ready();
      const ports = { "": member.port, _PEER: member.peerPort, _METRICS: metrics };
      for (const [suffix, port] of Object.entries(ports)) words[name + suffix] = [`${port}`];
    };
    await Promise.all([
      start("PLAIN", "http", []),
      start("TLS13", "https", tls),
      start("TLS12", "https", [...tls, "--tls-max-version=TLS1.2"]),
    ]);
  });

  afterAll(async () => {
    await Promise.all(members.map((member) => member.kill()));
    removeFolder(folder);
  });

  test.concurrent.each([
    ...["TLS12", "TLS13"].flatMap((port): [string, RegExp][] => [
      [`https://127.0.0.1:${port} CA`, /requires a client certificate; pass --cert and --key/],
      [`https://127.0.0.1:${port} CA --user=root:secret`, /requires a client certificate/],
      [`https://127.0.0.1:${port} CA EXPIRED`, /client certificate \S+EXPIRED.crt expired at/],
      [`https://127.0.0.1:${port} CA FOREIGN`, /rejected the client certificate \S+FOREIGN.crt/],
      [`https://127.0.0.1:${port} OTHER_CA GOOD`, /unknown authority.*--cacert/],
      [`https://localhost:${port} CA GOOD`, /for another name/],
      [`127.0.0.1:${port}`, /expects TLS/],
      [`http://127.0.0.1:${port} CA GOOD`, /expects TLS/],
    ]),
    ["https://127.0.0.1:PLAIN CA", /does not use TLS/],
    ["https://127.0.0.1:PLAIN CA GOOD", /does not use TLS/],
    ["127.0.0.1:PLAIN_PEER", /a peer port/],
    ["127.0.0.1:PLAIN_METRICS", /a metrics or HTTP-only port/],
    ["https://127.0.0.1:TLS13_PEER CA GOOD", /a peer port/],
    ["https://127.0.0.1:TLS13_METRICS CA GOOD", /a metrics or HTTP-only port/],
  ])("%s", async (line, cause) => {
    const [endpoint, ...rest] = line.split(" ");
    const url = endpoint.replace(/[A-Z]\w+$/, (name) => words[name][0]);
    await expectCause(["get", "k", `--endpoints=${url}`, ...rest.flatMap((word) => words[word] ?? [word])], cause);
  });

  test.concurrent.each(["doctor", "top --once", "space", "preflight", "defrag --dry-run", "history k", "backup save"])(
    "%s names a missing client certificate",
    async (line) => {
      const endpoint = `--endpoints=https://127.0.0.1:${words["TLS13"][0]}`;
      const file = line === "backup save" ? [`--dir=${join(folder, "backups")}`] : [];
      await expectCause([...line.split(" "), ...file, endpoint, ...words["CA"]], /requires a client certificate/);
    },
  );
}
