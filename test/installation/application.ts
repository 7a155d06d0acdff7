/** An application in a project that has installed the output of `npm pack`, and a member for it. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect } from "vitest";
import { pack } from "../../scripts/release/archive.ts";
import { alternativeNames, isAuthority, makeCertificate } from "../support/generated-certificates.ts";
import { defaultTimeoutMs, freePorts, removeFolder, root, ServerProcess, temporaryFolder } from "../support/process.ts";
import { createProject } from "./usage.ts";

/** Has no top-level `await`, which a CommonJS bundle cannot contain. */
const application = `
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect, EtcdError } from "quorate/client";
import required from "./required.cjs";

async function use(options) {
  const client = await connect({ ...options, timeoutMs: ${defaultTimeoutMs} });
  const name = randomUUID();
  const lock = await client.lock(name + "/lock", { ttlSeconds: 600 });
  const contender = await client.tryLock(name + "/lock");
  const watch = await client.watch(name + "/session");
  // On a stalled machine, the key's lease can expire before the write.
  const putExpiring = () =>
    client.put(name + "/session", "grüße", { ttlSeconds: 2 }).catch((reason) => {
      if (reason.code !== "NotFound") throw reason;
      return putExpiring();
    });
  await putExpiring();
  // Enough data to fill the socket's buffers.
  const values = Array.from({ length: 8 }, () => randomUUID().repeat(20_000));
  await Promise.all(values.map((value, at) => client.put(name + "/data/" + at, value)));
  const entries = await Promise.all(values.map((_, at) => client.get(name + "/data/" + at)));
  const events = [];
  for await (const { type, value } of watch) if (events.push([type, value]) === 2) break;
  const error = await client.get(name, { revision: 2 ** 40 }).catch((reason) => reason);
  await lock.release();
  const successor = await client.tryLock(name + "/lock");
  await client.close();
  return {
    isExclusive: contender === undefined && successor.token > lock.token,
    events,
    isIntact: entries.every(({ value }, at) => value === values[at]),
    error: [error.name, error instanceof EtcdError, error instanceof required.EtcdError],
  };
}

const [plain, secure] = process.argv.slice(2);
const tls = { caFile: "ca.crt", certFile: "client.crt", keyFile: "client.key" };
const pem = { ca: readFileSync("ca.crt"), cert: readFileSync("client.crt"), key: readFileSync("client.key", "utf8") };
const options = [{ endpoints: plain }, { endpoints: secure, tls }, { endpoints: secure, tls: pem }];
Promise.all(options.map(use)).then((results) => console.log(JSON.stringify(results)));
`;

const expected = {
  isExclusive: true,
  events: [
    ["put", "grüße"],
    ["delete", ""],
  ],
  isIntact: true,
  error: ["EtcdError", true, true],
};

export class Project implements AsyncDisposable {
  readonly #home = temporaryFolder();
  readonly folder = createProject(join(this.#home, "project"));
  #server: ServerProcess | undefined;
  #endpoints: string[] = [];

  /** Installs the built checkout, writes `application.mjs` and starts the member. */
  async install(): Promise<void> {
    const options = ["--offline", "--no-audit", "--ignore-scripts", `--cache=${join(this.#home, "cache")}`];
    await this.run("npm", "install", `--prefix=${this.folder}`, ...options, pack(root, this.#home));
    this.write("application.mjs", application);
    this.write("required.cjs", 'module.exports = require("quorate/client");');
    this.#writeCertificates();
    const [client, peer, secure] = await freePorts(3);
    this.#endpoints = [`http://127.0.0.1:${client}`, `https://localhost:${secure}`];
    const args = [
      `--listen-client-urls=http://127.0.0.1:${client},https://127.0.0.1:${secure}`,
      `--cert-file=${join(this.folder, "server.crt")}`,
      `--key-file=${join(this.folder, "server.key")}`,
      `--trusted-ca-file=${join(this.folder, "ca.crt")}`,
      "--client-cert-auth",
    ];
    this.#server = await ServerProcess.start({ dataDir: join(this.#home, "data"), ports: { client, peer }, args });
  }

  write(name: string, content: string | Uint8Array): void {
    writeFileSync(join(this.folder, name), content);
  }

  /** @returns standard output. Rejects unless the program exits by itself with code 0. */
  async run(program: string, ...args: string[]): Promise<string> {
    // Bun and Deno would otherwise look for updates and report crashes.
    const offline = { DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1" };
    const env = { PATH: process.env["PATH"], HOME: this.#home, NO_COLOR: "1", ...offline };
    const { stdout } = await promisify(execFile)(program, args, { cwd: this.folder, env, timeout: defaultTimeoutMs });
    return stdout;
  }

  /** Runs a form of the application, which uses a lock, a watch and an expiring key, in plaintext and with mutual TLS. */
  async expectWorkingApplication(program: string, ...args: string[]): Promise<void> {
    expect(JSON.parse(await this.run(program, ...args, ...this.#endpoints))).toEqual([expected, expected, expected]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server?.kill();
    removeFolder(this.#home);
  }

  /** The client can verify the server only with the intermediate CA that the server presents. */
  #writeCertificates(): void {
    const ca = makeCertificate({ name: "ca", extensions: [isAuthority()] });
    const issuer = makeCertificate({ name: "intermediate", issuer: ca, extensions: [isAuthority()], keyNumber: 1 });
    const extensions = [alternativeNames("DNS:localhost")];
    this.write("ca.crt", ca.pem);
    for (const [at, name] of ["server", "client"].entries()) {
      const { pem, key } = makeCertificate({ name, issuer, extensions, keyNumber: at + 2 });
      this.write(`${name}.crt`, pem + issuer.pem);
      this.write(`${name}.key`, key.export({ type: "pkcs8", format: "pem" }));
    }
  }
}
