/**
 * Long-running etcdctl commands survive a restart of their member, which invalidates all tokens, with both password and
 * certificate authentication.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { freePorts, defaultTimeoutMs, program, removeFolder, temporaryFolder } from "../support/process.ts";
import { clientFlags, etcdctl, mutualTlsFlags, TlsMember, type TlsMemberOptions } from "../support/tls-member.ts";

const title = `long-running authenticated commands${certificatesMissing === undefined ? "" : ` (skipped: ${certificatesMissing})`}`;

describe.skipIf(certificatesMissing !== undefined)(title, { timeout: 2 * defaultTimeoutMs }, () => {
  const folder = temporaryFolder();
  let options: TlsMemberOptions;
  let member: TlsMember;
  let connection: readonly string[];
  /** The flags for password authentication and for certificate authentication. */
  let identities: Readonly<Record<string, readonly string[]>>;
  const started: LongCommand[] = [];

  beforeAll(async () => {
    const authority = new CertificateAuthority(folder);
    const server = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
    const [root, unprivileged] = [authority.sign("root"), authority.sign("nobody")];
    const flags = [...mutualTlsFlags(server, authority), "--bcrypt-cost=4", "--auth-token-ttl=1"];
    const ports = (await freePorts(2)) as [number, number];
    options = { folder, flags, ports, peerScheme: "https" };
    member = await TlsMember.start(options);
    connection = [`--endpoints=${member.endpoint}`, "--dial-timeout=30s", "--command-timeout=30s"];
    identities = {
      password: [...clientFlags(authority, unprivileged), "--user=root:secret"],
      certificate: clientFlags(authority, root),
    };
    for (const step of ["user add root:secret", "user grant-role root root", "auth enable"]) run(...step.split(" "));
  });

  afterAll(async () => {
    for (const { child } of started) child.kill("SIGKILL");
    await member.kill();
    removeFolder(folder);
  });

  function run(...args: readonly string[]): void {
    const { code, stderr } = etcdctl([...connection, ...identities["certificate"], ...args]);
    expect(code, stderr).toBe(0);
  }

  function start(identity: string, ...args: readonly string[]): LongCommand {
    const command = new LongCommand([...connection, ...identities[identity], ...args]);
    started.push(command);
    return command;
  }

  test("watches, locks, elections and mirrors survive a member restart", async () => {
    const watch = start("certificate", "watch", "copy/", "--prefix", "--rev=1");
    const destination = identities["password"].map((flag) => flag.replace("--", "--dest-"));
    const mirror = ["make-mirror", "--prefix=k/", "--dest-prefix=copy/", ...destination];
    start("password", ...mirror, member.endpoint);
    const watchByPassword = start("password", "watch", "k/", "--prefix", "--rev=1");
    const holders = ["password", "certificate"].map((identity) => start(identity, "lock", identity));
    const leader = start("password", "elect", "election", "first");
    const waitForEvent = (value: string) =>
      Promise.all([watch, watchByPassword].map((each) => each.waitForOutput(`${value}\n`)));
    run("put", "k/1", "before");
    await Promise.all([
      waitForEvent("before"),
      leader.waitForOutput("first\n"),
      ...holders.map((each) => each.waitForOutput("/")),
    ]);
    await member.kill();
    member = await TlsMember.start(options);
    run("put", "k/1", "after");
    await waitForEvent("after");
    expect(await Promise.all([...holders, leader].map((each) => each.interrupt()))).toEqual([0, 0, 0]);
  });
});

/** An etcdctl process that runs until it is interrupted. */
class LongCommand {
  readonly child: ChildProcess;
  #output = "";

  constructor(args: readonly string[]) {
    this.child = spawn(program("etcdctl"), args, {
      stdio: ["ignore", "pipe", "pipe"],
      env: { PATH: process.env["PATH"] },
    });
    for (const stream of [this.child.stdout, this.child.stderr])
      stream?.on("data", (chunk: Buffer) => (this.#output += chunk.toString()));
  }

  /** Waits until `text` is printed. @throws if the process exits first. */
  async waitForOutput(text: string): Promise<void> {
    const deadline = performance.now() + defaultTimeoutMs;
    while (!this.#output.includes(text)) {
      if (this.child.exitCode !== null || performance.now() > deadline)
        throw new Error(`${this.child.spawnargs.join(" ")} has not printed ${JSON.stringify(text)}:\n${this.#output}`);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  /** @returns the exit code. */
  async interrupt(): Promise<number | null> {
    const ended = once(this.child, "exit");
    this.child.kill("SIGINT");
    const [code] = (await ended) as [number | null];
    return code;
  }
}
