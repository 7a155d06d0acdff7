/** The policies and the locked bucket of docs/operations/backup-s3.md, on a server that enforces them. */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  HeadObjectCommand,
  ListObjectVersionsCommand,
  PutBucketLifecycleConfigurationCommand,
  PutBucketVersioningCommand,
  PutObjectCommand,
  PutObjectLockConfigurationCommand,
  type S3Client,
} from "@aws-sdk/client-s3";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { parseLocation, type S3Options } from "../../src/backup/store/location.ts";
import type { ObjectStore } from "../../src/backup/store/object-store.ts";
import { openStore } from "../../src/backup/store/open-store.ts";
import { bytesBody, getBytes } from "../../src/backup/store/transfer.ts";
import { Scenario, type Target } from "../backup/scenario.ts";
import { eventually } from "../support/eventually.ts";
import { testPlatform } from "../support/member.ts";
import { root } from "../support/process.ts";
import { accessKeyId, awsEnvironment, type S3Server, sdkClient, startS3Server } from "./servers.ts";

const Bucket = "locked";
const page = readFileSync(join(root, "docs/operations/backup-s3.md"), "utf8").replaceAll(":::backups", `:::${Bucket}`);
const [memberPolicy, restorePolicy, lifecycle] = [...page.matchAll(/```json\n(.*?)```/gs)].map(([, json]) => json);
/** Part of s3:PutObject on Amazon S3. */
const multipartActions = '"s3:CreateMultipartUpload", "s3:UploadPart", "s3:CompleteMultipartUpload"';
let server: S3Server;
let admin: S3Client;

beforeAll(async () => {
  for (const [variable, value] of Object.entries(awsEnvironment)) vi.stubEnv(variable, value);
  server = await startS3Server("SeaweedFS", [
    { name: "member", policy: memberPolicy.replace('"s3:PutObject"', `$&, ${multipartActions}`) },
    { name: "restorer", policy: restorePolicy },
  ]);
  admin = sdkClient(server.endpoint);
  await admin.send(new CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }));
  const ObjectLockConfiguration = JSON.parse(/'(\{"ObjectLockEnabled.*)'/.exec(page)![1]);
  await admin.send(new PutObjectLockConfigurationCommand({ Bucket, ObjectLockConfiguration }));
  await admin.send(
    new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: JSON.parse(lifecycle) }),
  );
});

afterAll(async () => {
  vi.unstubAllEnvs();
  admin.destroy();
  await server.stop();
});

function targetOf(folder: string, options: Partial<S3Options> = {}): Target {
  const url = `s3://${Bucket}/production/${folder}`;
  const { endpoint } = server;
  const location = parseLocation(url, { endpoint, region: "", addressing: "auto", caFile: "", ...options });
  return { url, flags: [`--s3-endpoint=${endpoint}`], location };
}

async function open(folder: string, options: Partial<S3Options> = {}): Promise<ObjectStore> {
  const store = await openStore(testPlatform(), targetOf(folder, options).location);
  onTestFinished(() => store.close());
  return store;
}

async function keysOf(store: ObjectStore, after = ""): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of store.list("", { after })) keys.push(key);
  return keys;
}

/** A time after every earlier request and before every later one, for a server that records whole seconds. */
async function separatingTime(): Promise<number> {
  const timeMs = Date.now();
  await eventually("the next second begins", () => Math.floor(Date.now() / 1_000) > timeMs / 1_000);
  return timeMs;
}

test("after a member's credentials have overwritten and deleted every object, --s3-as-of restores every write", async () => {
  vi.stubEnv("AWS_ACCESS_KEY_ID", "member");
  const scenario = await Scenario.create(() => targetOf("cluster"));
  onTestFinished(() => scenario.close());
  await scenario.start();
  for (const key of ["a", "b"]) await scenario.write(key);
  await scenario.succeed("backup", "verify", scenario.target.url);
  await scenario.stop();
  const asOf = `--s3-as-of=${new Date(await separatingTime()).toISOString()}`;

  const keys = await keysOf(scenario.store);
  for (const key of keys) await scenario.replace(key, Buffer.from("ransom"));
  await scenario.store.removeAll(keys);
  expect(await keysOf(scenario.store)).toEqual([]);
  await scenario.replace("timelines/000009-00000000/timeline.json", Buffer.from("forged"));

  const member = sdkClient(server.endpoint, "member");
  onTestFinished(() => member.destroy());
  const { Versions = [] } = await admin.send(new ListObjectVersionsCommand({ Bucket, Prefix: "production/cluster/" }));
  expect(Versions.length).toBeGreaterThan(2 * keys.length);
  const denied = { $metadata: { httpStatusCode: 403 } };
  for (const { Key, VersionId } of Versions)
    for (const client of [member, admin])
      await expect(client.send(new DeleteObjectCommand({ Bucket, Key, VersionId })), Key).rejects.toMatchObject(denied);
  const suspend = new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: "Suspended" } });
  await expect(member.send(suspend)).rejects.toMatchObject(denied);
  await expect(member.send(new PutObjectCommand({ Bucket, Key: "other/a", Body: "a" }))).rejects.toMatchObject(denied);

  vi.stubEnv("AWS_ACCESS_KEY_ID", "restorer");
  await expect((await open("cluster")).put("a", bytesBody(Buffer.from("a")))).rejects.toThrow("HTTP 403");
  await expect((await open("cluster")).removeAll(["a", "b"])).rejects.toThrow("AccessDenied");
  await scenario.failToRestore();
  expect(await scenario.restoredKeys(asOf)).toEqual(["a", "b"]);
  expect(await scenario.succeed("backup", "verify", scenario.target.url, asOf)).toContain("HashKV equals");
});

test("an earlier state of the bucket is listed across pages", async () => {
  vi.stubEnv("AWS_ACCESS_KEY_ID", accessKeyId);
  const store = await open("pages");
  const keys = Array.from({ length: 90 }, (_, at) => `c/${at % 2}/${String(at).padStart(2, "0")}`).sort();
  const putAll = (text: string) => Promise.all(keys.map((key) => store.put(key, bytesBody(Buffer.from(text)))));
  await store.put("expired/a", bytesBody(Buffer.from("a")));
  await separatingTime();
  await store.remove("expired/a");
  await putAll("old");
  const earlier = await open("pages", { asOfMs: await separatingTime() });
  await putAll("newer");
  await store.removeAll(keys);
  await store.put("later/a", bytesBody(Buffer.from("a")));

  expect(String(await getBytes(earlier, keys[83], 10))).toBe("old");
  expect(await keysOf(earlier)).toEqual(keys);
  expect(await keysOf(earlier, keys[40])).toEqual(keys.slice(41));
  expect(await earlier.children("")).toEqual(["c/"]);
  for (const key of ["expired/a", "later/a"]) await expect(getBytes(earlier, key, 10)).rejects.toThrow("is missing");
  await expect(earlier.removeAll(keys)).rejects.toThrow("--s3-as-of only reads");
});

test("a member may upload in parts, with encryption and a storage class", async () => {
  vi.stubEnv("AWS_ACCESS_KEY_ID", "member");
  const store = await open("large", { sse: "AES256", storageClass: "STANDARD_IA" });
  for (const size of [1 << 20, 9 << 20]) {
    const bytes = randomBytes(size);
    await store.put(`${size}`, bytesBody(bytes));
    expect((await getBytes(store, `${size}`, size)).equals(bytes)).toBe(true);
    const head = await admin.send(new HeadObjectCommand({ Bucket, Key: `production/large/${size}` }));
    expect(head).toMatchObject({
      ServerSideEncryption: "AES256",
      StorageClass: "STANDARD_IA",
      ObjectLockMode: "COMPLIANCE",
    });
  }
});
