import { createHash, randomBytes } from "node:crypto";
import { beforeEach, expect, test } from "vitest";
import {
  emptyListing,
  isolateAws,
  openBucket,
  type Respond,
  s3Error,
  startMockS3,
  staticKeys,
} from "../../../test/support/mock-s3.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import { SeededRandom } from "../../platform/virtual/index.ts";
import type { ObjectStore } from "./object-store.ts";
import { retryingStore } from "./retrying-store.ts";
import { bytesBody, getBytes } from "./transfer.ts";

beforeEach(() => void isolateAws(staticKeys));

const cutShort: Respond = (response) =>
  response.writeHead(200, { "content-length": 1_000 }).write("<ListBucketResult>", () => response.destroy());
const retrying = (store: ObjectStore): ObjectStore =>
  retryingStore(store, { clock: new NodeClock(), random: new SeededRandom(1) });

test.each<[string, boolean, Respond]>([
  ["SlowDown", true, s3Error(503, "SlowDown")],
  ["429", true, s3Error(429, "TooManyRequests")],
  ["InternalError", true, s3Error(500, "InternalError")],
  ["RequestTimeout", true, s3Error(400, "RequestTimeout")],
  ["a gateway's web page", true, (response) => response.writeHead(502).end("<html><hr>Bad Gateway</html>")],
  ["a reset", true, (response) => response.destroy()],
  ["a body that is cut short", true, cutShort],
  ["AccessDenied", false, s3Error(403, "AccessDenied")],
  ["InvalidObjectState", false, s3Error(403, "InvalidObjectState")],
  ["NoSuchBucket", false, s3Error(404, "NoSuchBucket")],
  ["a 404 of another server", false, (response) => response.writeHead(404).end("not found")],
])("%s is a StoreError; transient: %s", async (_name, isTransient, respond) => {
  const store = await openBucket((await startMockS3(respond)).endpoint);
  const requests = [
    () => getBytes(store, "a", 1_000),
    () => store.children(""),
    () => store.put("a", bytesBody(Buffer.from("a"))),
    () => store.removeAll(["a", "b"]),
  ];
  for (const request of requests) await expect(request()).rejects.toMatchObject({ name: "StoreError", isTransient });
});

test.each(["", "<html>Log in</html>", "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"])(
  "the response %j is not an empty repository",
  async (text) => {
    const store = await openBucket((await startMockS3((response) => response.end(text))).endpoint);
    await expect(store.children("")).rejects.toMatchObject({ name: "StoreError" });
  },
);

test("only the first page of a listing is requested with start-after", async () => {
  const mock = await startMockS3((response, request) => {
    const query = new URL(request.url, "http://s3").searchParams;
    const isFirst = !query.has("continuation-token");
    if (query.has("start-after") !== isFirst) return s3Error(400, "InvalidArgument")(response, request);
    const next = isFirst ? "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>" : "";
    return response.end(
      `<ListBucketResult>${next}<Contents><Key>p/${isFirst ? "b" : "c"}</Key></Contents></ListBucketResult>`,
    );
  });
  const keys: string[] = [];
  for await (const { key } of (await openBucket(mock.endpoint)).list("", { after: "a" })) keys.push(key);
  expect(keys).toEqual(["b", "c"]);
});

test.each([true, false])("a download that is cut short resumes; the server supports ranges: %s", async (hasRanges) => {
  const bytes = randomBytes(400_000);
  const mock = await startMockS3((response, { headers: { range } }) => {
    if (mock.requests.length === 1)
      return response
        .writeHead(200, { "content-length": bytes.length })
        .write(bytes.subarray(0, 300_000), () => response.socket?.end());
    if (!hasRanges || range === undefined) return response.end(bytes);
    const start = Number(/\d+/.exec(range));
    return response.writeHead(206, { "content-range": `bytes ${start}-399999/400000` }).end(bytes.subarray(start));
  });
  expect((await getBytes(retrying(await openBucket(mock.endpoint)), "a", Infinity)).equals(bytes)).toBe(true);
  expect(mock.requests[1].headers.range).toMatch(/^bytes=[1-9]/);
});

test("uploads carry the encryption and storage class, and only a throttled part is repeated", async () => {
  const mock = await startMockS3((response, request) =>
    mock.requests.length === 5
      ? s3Error(503, "SlowDown")(response, request)
      : response.setHeader("etag", "e").end(request.method === "POST" ? "<Result><UploadId>u</UploadId></Result>" : ""),
  );
  const store = retrying(await openBucket(mock.endpoint, { sseKmsKeyId: "alias/etcd", storageClass: "standard_ia" }));
  for (const size of [1_000, 128 << 10, 9 << 20]) await store.put("a", bytesBody(Buffer.alloc(size)));
  const names = ["server-side-encryption", "server-side-encryption-aws-kms-key-id", "storage-class"];
  const seen = mock.requests.map(({ method, url, headers }) =>
    [method, /partNumber=(\d)/.exec(url)?.[1], ...names.map((name) => headers[`x-amz-${name}`])]
      .filter(Boolean)
      .join(" "),
  );
  const all = "aws:kms alias/etcd STANDARD_IA";
  expect(seen).toEqual(["PUT aws:kms alias/etcd", `PUT ${all}`, `POST ${all}`, "PUT 1", "PUT 2", "PUT 2", "POST"]);
});

test("removeAll sends 1,000 keys per request with Content-MD5, and reports the error of one key", async () => {
  let errors = "";
  const mock = await startMockS3((response, { body }) => {
    const deleted = String(body)
      .match(/<Key>.*?<\/Key>/g)!
      .map((key) => `<Deleted>${key}</Deleted>`);
    response.end(`<DeleteResult>${errors || deleted.join("")}</DeleteResult>`);
  });
  const store = await openBucket(mock.endpoint);
  await store.removeAll(Array.from({ length: 1_002 }, (_, at) => `a&b/${at}`));
  expect(mock.requests.map(({ body }) => String(body).split("<Key>").length - 1)).toEqual([1_000, 2]);
  const { headers, body } = mock.requests[0];
  expect(headers["content-md5"]).toBe(createHash("md5").update(body).digest("base64"));
  expect(Object.keys(headers).filter((name) => name.includes("checksum"))).toEqual([]);
  for (const code of ["AccessDenied", "InternalError"]) {
    errors = `<Error><Key>p/b</Key><Code>${code}</Code><Message>text</Message></Error>`;
    await expect(store.removeAll(["a", "b"])).rejects.toMatchObject({
      message: `cannot delete s3://bucket/p/b: ${code}: text`,
      isTransient: code === "InternalError",
    });
  }
});

test.each([s3Error(501, "NotImplemented"), s3Error(400, "InvalidRequest"), emptyListing])(
  "removeAll deletes single objects on a server without DeleteObjects (%#)",
  async (respond) => {
    const mock = await startMockS3((response, request) =>
      request.method === "POST" ? respond(response, request) : response.writeHead(204).end(),
    );
    const store = await openBucket(mock.endpoint);
    for (let round = 0; round < 2; round++) await store.removeAll(["a", "b"]);
    expect(mock.requests.map(({ method }) => method).join(" ")).toBe("POST DELETE DELETE DELETE DELETE");
  },
);
