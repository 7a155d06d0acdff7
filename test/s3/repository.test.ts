/** The repository on real S3 servers. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { createServer } from "node:tls";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { parseLocation } from "../../src/backup/store/location.ts";
import { HarmedHistory, historiesOf } from "../backup/harmed-history.ts";
import { testRecurringFailures } from "../backup/recurring-failures.ts";
import { Scenario, type Target } from "../backup/scenario.ts";
import { CertificateAuthority } from "../support/certificates.ts";
import { put as putKey, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { put, startReadyMember } from "../support/member.ts";
import { metricLines } from "../support/metrics.ts";
import { isSample } from "../support/nightly-files.ts";
import { program, runAsync, ServerProcess } from "../support/process.ts";
import {
  accessKeyId,
  awsEnvironment,
  bucket,
  type S3Server,
  secretAccessKey,
  serverNames,
  startS3Server,
} from "./servers.ts";

describe.each(serverNames)("%s", (name) => {
  let server: S3Server;
  let repositories = 0;
  beforeAll(async () => {
    for (const [variable, value] of Object.entries(awsEnvironment)) vi.stubEnv(variable, value);
    server = await startS3Server(name);
  });
  afterAll(async () => {
    vi.unstubAllEnvs();
    await server.stop();
  });

  function newTarget(): Target {
    const url = `s3://${bucket}/etcd backups+é/${++repositories}`;
    const { endpoint } = server;
    return {
      url,
      flags: [`--s3-endpoint=${endpoint}`],
      location: parseLocation(url, { endpoint, region: "", addressing: "auto", caFile: "" }),
    };
  }

  describe("recurring failures", () => testRecurringFailures(newTarget));

  describe("store and commands", () => {
    let scenario: Scenario;
    beforeEach(async () => {
      scenario = await Scenario.create(newTarget);
    });
    afterEach(() => scenario.close());

    const histories = historiesOf(1).filter(({ isEncrypted, fault }) => !isSample || (isEncrypted && fault === "none"));
    test.each(histories)("every command agrees on %o", (options) => new HarmedHistory(scenario, options).run());

    const quorate = (args: readonly string[], env: Record<string, string> = {}) =>
      runAsync(program("quorate"), args, { ...awsEnvironment, ...env });

    test("a multipart object is read back intact, and an interrupted upload leaves nothing", async () => {
      const { store } = scenario;
      const bytes = randomBytes(17 << 20);
      await scenario.replace("large", bytes);
      expect((await scenario.read("large")).equals(bytes)).toBe(true);
      const read = async (position: number, length: number): Promise<Uint8Array> => {
        if (position > 0) throw new Error("the disk failed");
        return bytes.subarray(0, length);
      };
      await expect(store.put("cut", { size: bytes.length, read })).rejects.toThrow("the disk failed");
      await expect(scenario.read("cut")).rejects.toThrow(`${store.url}/cut is missing`);
      expect(await store.children("")).toEqual(["large"]);
    });

    test("a listing of several pages is ordered, can start in any folder, and is deleted in batches", async () => {
      const keys = Array.from({ length: 270 }, (_, at) => `c/${Math.floor(at / 100)}/0/${String(at).padStart(3, "0")}`);
      for (let at = 0; at < keys.length; at += 10)
        await Promise.all(keys.slice(at, at + 10).map((key) => scenario.replace(key, Buffer.from("x"))));
      for (const after of ["c/0/0/000", "c/0/0/099", "c/1/0/15", "c/1/1/000", "c/3/0/000"]) {
        const listed: string[] = [];
        for await (const { key } of scenario.store.list("c/", { after })) listed.push(key);
        expect(listed, after).toEqual(keys.filter((key) => key > after));
      }
      expect(await scenario.store.children("c/")).toEqual(["0/", "1/", "2/"]);
      await scenario.store.removeAll([...keys.slice(1), "c/absent"]);
      const left: string[] = [];
      for await (const { key } of scenario.store.list("c/")) left.push(key);
      expect(left).toEqual([keys[0]]);
    });

    test("a custom CA is trusted only when it is given, and no error shows credentials", async () => {
      const authority = new CertificateAuthority(scenario.folder);
      const pair = authority.sign("s3", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
      const proxy = createServer({ cert: readFileSync(pair.cert), key: readFileSync(pair.key) }, (socket) => {
        const upstream = connect(server.port, "127.0.0.1");
        for (const each of [socket, upstream])
          each.on("error", () => [socket, upstream].forEach((one) => one.destroy()));
        socket.pipe(upstream).pipe(socket);
      }).listen(0, "127.0.0.1");
      await once(proxy, "listening");
      const list = [
        "backup",
        "list",
        `--dir=${scenario.target.url}`,
        `--s3-endpoint=https://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
      ];
      try {
        expect((await quorate(list)).stderr).toMatch(/cannot list .*certificate/);
        expect(await quorate([...list, `--s3-ca-file=${authority.cert}`])).toEqual({
          code: 0,
          stdout: expect.stringContaining("Latest state: none") as string,
          stderr: "",
        });
        const wrong = { AWS_ACCESS_KEY_ID: `GK${"9".repeat(24)}`, AWS_SECRET_ACCESS_KEY: "8".repeat(64) };
        for (const [variable, value] of Object.entries(wrong)) {
          const { code, stderr } = await quorate(list, { AWS_CA_BUNDLE: authority.cert, [variable]: value });
          expect([code, stderr]).toEqual([1, expect.stringContaining("HTTP 403")]);
          for (const secret of [value, accessKeyId, secretAccessKey]) expect(stderr).not.toContain(secret);
        }
      } finally {
        proxy.close();
      }
    });

    test("a store that stops responding delays no write, and the member catches up", async () => {
      await scenario.start();
      server.process.signal("SIGSTOP");
      try {
        for (let number = 0; number < 100; number++) await put(scenario.member, `key${number}`, "v");
        await eventually("the lag shows", () => scenario.backup.lagMs > 200);
      } finally {
        server.process.signal("SIGCONT");
      }
      await scenario.uploaded();
      expect(await scenario.restoredKeys()).toHaveLength(100);
    });

    test("preflight finds a verified continuous backup, and then a newer snapshot", async () => {
      const { url, flags } = scenario.target;
      const member = await ServerProcess.start({
        dataDir: join(scenario.folder, "uploader"),
        args: [`--quorate-backup-url=${url}`, `--quorate-backup-s3-endpoint=${server.endpoint}`],
        env: awsEnvironment,
      });
      try {
        const run = async (...args: string[]) =>
          (await quorate([...args, ...flags, `--dir=${url}`], { ETCDCTL_ENDPOINTS: member.endpoint })).stdout;
        await eventually("the backup is verified", () => scenario.succeed("backup", "verify", url));
        expect(await run("preflight")).toMatch(/^ok +the backup in .*; last verification: 20/m);
        const [, revision] = /at revision (\d+)/.exec(await run("backup", "save")) ?? [];
        expect(await run("preflight")).toMatch(
          new RegExp(`^ok +the backup in .*: newest good point: revision ${revision} `, "m"),
        );
      } finally {
        await member.stop();
      }
    });

    test("saved and scheduled snapshots are uploaded, expired, verified, encrypted and restored", async () => {
      const { url, flags } = scenario.target;
      const identity = await generateIdentity();
      const key = join(scenario.folder, "key");
      writeFileSync(key, identity);
      const recipient = await identityToRecipient(identity);
      // One server in the nightly run is enough for the schedule, which waits for the next full minute.
      const isScheduled = name === "Garage" && !isSample;
      const schedule = [
        `--quorate-backup-dir=${url}/scheduled`,
        "--quorate-backup-schedule=* * * * *",
        `--quorate-backup-s3-endpoint=${server.endpoint}`,
      ];
      const member = await ServerProcess.start({
        dataDir: join(scenario.folder, "data"),
        args: isScheduled ? schedule : [],
        env: awsEnvironment,
      });
      try {
        const save = [
          "backup",
          "save",
          `--dir=${url}`,
          `--endpoints=${member.endpoint}`,
          "--keep=1",
          "--command-timeout=60s",
          "--dial-timeout=60s",
          ...flags,
        ];
        for (const each of ["a", "b"]) {
          await withClient(member.endpoint, (client) => putKey(client, each, ""));
          expect(await quorate(save)).toMatchObject({ code: 0 });
        }
        const [saved, ...others] = JSON.parse(await scenario.succeed("backup", "list", `--dir=${url}`, "-w=json")) as {
          name: string;
        }[];
        expect([saved.name, others]).toEqual([expect.stringMatching(/-r3\.db$/), []]);
        expect(await scenario.succeed("backup", "verify", url)).toContain("at revision 3, as recorded");
        await scenario.succeed(
          "backup",
          "encrypt",
          `${url}/${saved.name}`,
          `${url}/copy.db.age`,
          `--recipient=${recipient}`,
        );
        expect(await scenario.succeed("backup", "verify", `${url}/copy.db.age`, `--identity-file=${key}`)).toContain(
          "at revision 3",
        );
        expect(await scenario.restoredKeys()).toEqual(["a", "b"]);
        if (isScheduled) {
          const hasSucceeded = async () =>
            /"success"\} [1-9]/.test((await metricLines(member.endpoint, "quorate_backup_runs_total")).join());
          await eventually("a scheduled backup succeeds", hasSucceeded, { limitMs: 150_000, pauseMs: 500 });
          expect(await scenario.succeed("backup", "verify", `${url}/scheduled`)).toContain("as recorded");
        }
        await member.kill();
        const recover = [
          "recover",
          `--from=${url}`,
          `--to=${scenario.folder}/new`,
          `--yes=${saved.name.split("-")[1]}`,
        ];
        expect(await scenario.succeed(...recover)).toContain(`reading ${url} up to revision 3`);
      } finally {
        await member.kill();
      }
    });

    if (!isSample)
      test("a member and backup save upload a database in parts, at the first attempt", async () => {
        const { url, flags } = scenario.target;
        const dataDir = join(scenario.folder, "data");
        const keys = Array.from({ length: 10 }, (_, at) => `key${at}`);
        const filled = await startReadyMember({ dataDir });
        for (const key of keys) await put(filled, key, randomBytes(500_000).toString("hex"));
        await filled.stop();
        const isScheduled = name === "Ceph";
        const args = [`--quorate-backup-url=${url}`, `--quorate-backup-s3-endpoint=${server.endpoint}`];
        if (isScheduled) args.push(`--quorate-backup-dir=${url}/scheduled`, "--quorate-backup-schedule=* * * * *");
        const member = await ServerProcess.start({ dataDir, args, env: awsEnvironment });
        try {
          const errors = (): string[] => member.lines.filter((line) => line.includes('"level":"error"'));
          const messages = ["uploaded a base backup", ...(isScheduled ? ["saved a backup"] : [])];
          const hasEnded = (): boolean =>
            errors().length > 0 || messages.every((text) => member.lines.join().includes(text));
          await eventually("the uploads end", hasEnded, { limitMs: 150_000, pauseMs: 200 });
          expect(errors()).toEqual([]);
          const source = [`--endpoints=${member.endpoint}`, "--command-timeout=60s", "--dial-timeout=60s"];
          const { code, stderr } = await quorate(["backup", "save", `--dir=${url}/saved`, ...source, ...flags]);
          expect([code, stderr]).toEqual([0, expect.not.stringContaining("Retrying")]);
        } finally {
          await member.kill();
        }
        expect((await scenario.bases()).map(({ size }) => size > 8 << 20)).toEqual([true]);
        expect(await scenario.restoredKeys()).toEqual(keys);
        for (const folder of isScheduled ? ["saved", "scheduled"] : ["saved"])
          expect(await scenario.succeed("backup", "verify", `${url}/${folder}`)).toContain("as recorded");
      });
  });
});
