import { createHash, randomBytes } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { endings, FaultRelay } from "../../../test/support/fault-relay.ts";
import {
  emptyListing,
  isolateAws,
  type MockRequest,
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
      : response
          .setHeader("etag", "e")
          .end(request.method === "POST" ? "<Result><UploadId>u</UploadId><Key>p/a</Key></Result>" : ""),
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

test("after a redirect, all requests go to the bucket's region, also concurrent ones", async () => {
  const mock = await startMockS3((response, request) =>
    request.signer === "KEY eu-west-1"
      ? emptyListing(response, request)
      : s3Error(301, "PermanentRedirect")(response.setHeader("x-amz-bucket-region", "eu-west-1"), request),
  );
  const store = await openBucket(mock.endpoint);
  await Promise.all(["a/", "b/", "c/"].map((folder) => store.children(folder)));
  mock.requests.length = 0;
  await Promise.all(["a", "b"].map((key) => store.put(key, bytesBody(Buffer.from(key)))));
  expect(mock.requests.map(({ signer }) => signer)).toEqual(["KEY eu-west-1", "KEY eu-west-1"]);
});

test.each(["eu-west-1", "other.example/"])("an endless redirect to %s is an error", async (region) => {
  const mock = await startMockS3((response, request) =>
    s3Error(301, "PermanentRedirect")(response.setHeader("x-amz-bucket-region", region), request),
  );
  await expect((await openBucket(mock.endpoint)).children("")).rejects.toThrow("PermanentRedirect (HTTP 301)");
  expect(mock.requests).toHaveLength(region === "eu-west-1" ? 2 : 1);
});

const large = Buffer.alloc((8 << 20) + 1, "quorate");
const ok =
  (body: string): Respond =>
  (response) =>
    response.end(body);
const result = (fields: string): string => `<CompleteMultipartUploadResult>${fields}</CompleteMultipartUploadResult>`;
const declaration = '<?xml version="1.0" encoding="UTF-8"?>';
const completed = ok(result("<Key>p/a</Key><ETag>e</ETag>"));
const stored: Respond = (response) => response.end(large);
const denied = s3Error(403, "AccessDenied");
const noSuchUpload = s3Error(404, "NoSuchUpload");
const lostResponse: Respond = (response) => response.destroy();

/** Uploads {@link large}. @returns the methods of the requests, where C is a completion. */
async function uploadInParts(completions: Respond[], read: Respond = s3Error(404, "NoSuchKey")): Promise<string> {
  const isCompletion = ({ method, url }: MockRequest): boolean => method === "POST" && url.includes("uploadId");
  const mock = await startMockS3((response, request) => {
    if (isCompletion(request)) return completions.shift()!(response, request);
    if (request.method === "GET") return read(response, request);
    return response.setHeader("etag", "e").end(request.method === "POST" ? "<R><UploadId>u</UploadId></R>" : "");
  });
  await retrying(await openBucket(mock.endpoint)).put("a", bytesBody(large));
  return mock.requests.map((request) => (isCompletion(request) ? "C" : request.method)).join(" ");
}

test.each([
  result("<Key>p/a</Key><ETag></ETag>"),
  result("<Key>p/a</Key>"),
  `${declaration}\n  ${result("<Key>p&#47;a</Key><ETag/>")}\n`,
  `  \n${declaration}${result("<Key>p/a</Key><ETag>e</ETag>")}`,
])("the completion %j names the key, and needs no read", async (body) => {
  expect(await uploadInParts([ok(body)])).toBe("POST PUT PUT C");
});

const failed = "<Error><Code>InternalError</Code><Key>p/a</Key><ETag>e</ETag></Error>";

describe.each<[string, Respond, "has an ETag"?]>([
  ["an empty body", ok("")],
  ["whitespace", ok(" \n ")],
  ["only the XML declaration", ok(`${declaration}\n  `)],
  ["an empty result", ok(result(""))],
  ["a truncated result", ok("<CompleteMultipartUploadResult><Key>p/a</Key><ETag>")],
  ["a proxy's web page", ok("<!DOCTYPE html><html><body><hr>Log in</body></html>")],
  ["plain text", ok("OK")],
  ["an error with status 200", ok(`${declaration}\n ${failed}`)],
  ["an error with status 200 and a final newline", ok(`${failed}\r\n`)],
  ["an error with status 200 and a final comment", ok(`${failed}\n<!-- gateway -->`)],
  ["an error with status 200 that lacks its end", ok(failed.replace("</Error>", ""))],
  ["a gateway's timeout", (response) => response.writeHead(504).end()],
  ["a body that is cut short", cutShort],
  ["no response", lostResponse],
  ["another key", ok(result("<Key>p/b</Key><ETag/>"))],
  ["no key", ok(result("<ETag>e</ETag>")), "has an ETag"],
  ["a percent-encoded key", ok(result("<Key>p%2Fa</Key><ETag>e</ETag>")), "has an ETag"],
])("a completion with %s", (_name, respond, etag) => {
  test("succeeds if the object is stored", async () => {
    expect(await uploadInParts([respond], stored)).toBe("POST PUT PUT C GET");
  });

  test("is repeated if the object is missing", async () => {
    expect(await uploadInParts([respond, completed])).toBe("POST PUT PUT C GET C");
  });

  test(`${etag ? "succeeds" : "is repeated"} if the credentials cannot read`, async () => {
    expect(await uploadInParts([respond, completed], denied)).toBe(`POST PUT PUT C GET${etag ? "" : " C"}`);
  });
});

test.each([noSuchUpload, s3Error(400, "InvalidPart"), ok("<Error><Code>NoSuchUpload</Code></Error>\n")])(
  "a repeated completion may be rejected if the first one has stored the object meanwhile (%#)",
  async (rejection) => {
    const reads = [s3Error(404, "NoSuchKey"), stored];
    const read: Respond = (response, request) => reads.shift()!(response, request);
    expect(await uploadInParts([lostResponse, rejection], read)).toBe("POST PUT PUT C GET C GET");
  },
);

test("a read that fails temporarily is repeated without another upload", async () => {
  const reads = [s3Error(503, "SlowDown"), stored];
  const read: Respond = (response, request) => reads.shift()!(response, request);
  expect(await uploadInParts([ok(result("")), noSuchUpload], read)).toBe("POST PUT PUT C GET C GET");
});

test("a read that is cut short continues at its position", async () => {
  const read: Respond = (response, { headers }) => {
    const start = Number(/\d+/.exec(headers.range ?? "0")![0]);
    const rest = large.subarray(start);
    response.writeHead(206, { "content-length": rest.length, "content-range": `bytes ${start}-` });
    if (start > 0) response.end(rest);
    else response.write(rest.subarray(0, large.length / 2), () => response.destroy());
  };
  expect(await uploadInParts([ok(result(""))], read)).toBe("POST PUT PUT C GET GET");
});

test("a denied completion is reported as such", async () => {
  await expect(uploadInParts([denied], denied)).rejects.toThrow("cannot write s3://bucket/p/a: AccessDenied");
});

test.each<[string, Respond]>([
  ["missing", s3Error(404, "NoSuchKey")],
  ["shorter", (response) => response.end(large.subarray(0, -1))],
  ["longer", (response) => response.end(Buffer.concat([large, Buffer.of(0)]))],
  ["different", (response) => response.end(Buffer.from(large).fill(0, large.length - 1))],
])("NoSuchUpload is an error if the stored object is %s", async (_name, read) => {
  await expect(uploadInParts([lostResponse, noSuchUpload], read)).rejects.toThrow("NoSuchUpload (HTTP 404)");
});

test("after NoSuchUpload, credentials that cannot read upload the object again", async () => {
  expect(await uploadInParts([lostResponse, noSuchUpload, completed], denied)).toBe(
    "POST PUT PUT C GET C GET DELETE POST PUT PUT C",
  );
});

// An error event without a listener would fail the run.
test.each(endings)("an error before the server has read the upload, followed by a %s, is transient", async (ending) => {
  const relay = await FaultRelay.open((await startMockS3()).port);
  onTestFinished(() => relay.close());
  const store = await openBucket(relay.url);
  const error = { status: 503, announcesClose: false };
  relay.inject({ phase: "request-body", fraction: 0, error, ending, delayMs: 50, scope: "upload" });
  await expect(store.put("a", bytesBody(large.subarray(1)))).rejects.toMatchObject({ isTransient: true });
  // The write fails only when the connection ends.
  await setTimeout(100);
  relay.heal();
  await store.put("a", bytesBody(large.subarray(1)));
});
