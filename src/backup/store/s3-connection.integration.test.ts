import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { CertificateAuthority } from "../../../test/support/certificates.ts";
import { put as putKey, withClient } from "../../../test/support/client.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { ForwardProxy, proxiedHost } from "../../../test/support/forward-proxy.ts";
import {
  emptyListing,
  isolateAws,
  openBucket,
  type Respond,
  s3Error,
  startMockS3,
  staticKeys,
} from "../../../test/support/mock-s3.ts";
import { program, runAsync, ServerProcess } from "../../../test/support/process.ts";
import { bytesBody } from "./transfer.ts";

const Expiration = "2100-01-01T00:00:00Z";
const keysJson = (key: string): string =>
  JSON.stringify({ Version: 1, AccessKeyId: key, SecretAccessKey: "hunter2", Token: "token", Expiration });
/** Exchanges a web identity token for an access key of the same name. */
const sts: Respond = (response, { body }) => {
  const key = new URLSearchParams(String(body)).get("WebIdentityToken");
  const fields = `<AccessKeyId>${key}</AccessKeyId><SecretAccessKey>hunter2</SecretAccessKey><Expiration>${Expiration}</Expiration>`;
  const result = `<AssumeRoleWithWebIdentityResult><Credentials>${fields}</Credentials></AssumeRoleWithWebIdentityResult>`;
  response.end(`<AssumeRoleWithWebIdentityResponse>${result}</AssumeRoleWithWebIdentityResponse>`);
};

function useWebIdentity(path: string, endpoint: string): void {
  vi.stubEnv("AWS_WEB_IDENTITY_TOKEN_FILE", path);
  vi.stubEnv("AWS_ROLE_ARN", "arn:aws:iam::1:role/backup");
  vi.stubEnv("AWS_ENDPOINT_URL_STS", endpoint);
}

/** @returns a function that advances the monotonic clock. */
function controlClock(): (ms: number) => void {
  const now = performance.now.bind(performance);
  let offsetMs = 0;
  const spy = vi.spyOn(performance, "now").mockImplementation(() => now() + offsetMs);
  onTestFinished(() => spy.mockRestore());
  return (ms) => void (offsetMs += ms);
}

/** Each prepares a source of credentials, and returns the function that rotates its key. */
const sources: Record<string, (home: string) => Promise<(key: string) => void>> = {
  "a credentials file": async (home) => (key) =>
    writeFileSync(join(home, "credentials"), `[default]\naws_access_key_id=${key}\naws_secret_access_key=hunter2`),
  async "a credential process"(home) {
    writeFileSync(join(home, "config"), `[default]\ncredential_process = cat "${home}/keys"`);
    return (key) => writeFileSync(join(home, "keys"), keysJson(key));
  },
  async "a web identity token"(home) {
    useWebIdentity(join(home, "token"), (await startMockS3(sts)).endpoint);
    return (key) => writeFileSync(join(home, "token"), key);
  },
  async "a container token"(home) {
    const agent = await startMockS3((response, { headers }) => response.end(keysJson(headers.authorization!)));
    vi.stubEnv("AWS_CONTAINER_CREDENTIALS_FULL_URI", agent.endpoint);
    vi.stubEnv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", join(home, "token"));
    return (key) => writeFileSync(join(home, "token"), key);
  },
};

const rejections = { InvalidAccessKeyId: 403, ExpiredToken: 400 };

test.each(Object.keys(sources).flatMap((name) => Object.entries(rejections).map((each) => [name, ...each] as const)))(
  "%s is read again when its key is rejected with %s",
  async (name, code, status) => {
    const rotate = await sources[name](isolateAws({}));
    const advance = controlClock();
    let valid = "";
    const mock = await startMockS3((response, request) =>
      (request.signer.startsWith(valid) ? emptyListing : s3Error(status, code))(response, request),
    );
    const store = await openBucket(mock.endpoint);
    for (valid of ["FIRST", "SECOND"]) {
      rotate(valid);
      advance(1_000);
      expect(await store.children("")).toEqual([]);
    }
    valid = "THIRD";
    advance(1_000);
    await expect(store.children("")).rejects.toMatchObject({ isTransient: false });
  },
);

test("a rewritten file takes effect while the old key is valid, and a half-written one does not", async () => {
  const home = isolateAws({});
  const rotate = await sources["a credentials file"](home);
  const advance = controlClock();
  const mock = await startMockS3();
  const store = await openBucket(mock.endpoint);
  await expect(store.children("")).rejects.toThrow("no AWS credentials");
  for (const change of [
    () => rotate("FIRST"),
    () => writeFileSync(join(home, "credentials"), ""),
    () => rotate("SECOND"),
  ]) {
    change();
    advance(5_000);
    await store.children("");
  }
  expect(mock.requests.map(({ signer }) => signer.split(" ")[0])).toEqual(["FIRST", "FIRST", "SECOND"]);
});

const expirations = ["00Z", "00.5+01:00", "00+00", "00+0000", "00UTC"]
  .flatMap((end) => [`2100-01-01T00:00:${end}`, `21000101T0000${end}`])
  .concat("4102444800", "never", "");

test.each(expirations)("a credential process may give the expiration %j", async (expiration) => {
  const home = isolateAws({});
  await sources["a credential process"](home);
  writeFileSync(join(home, "keys"), keysJson("KEY").replace(Expiration, expiration));
  expect(await (await openBucket((await startMockS3()).endpoint)).children("")).toEqual([]);
});

test.each(expirations)("the variables from which a role is assumed may have the expiration %j", async (expiration) => {
  const credentials = `<AccessKeyId>ROLE</AccessKeyId><SecretAccessKey>hunter2</SecretAccessKey><Expiration>${Expiration}</Expiration>`;
  const result = `<AssumeRoleResult><Credentials>${credentials}</Credentials></AssumeRoleResult>`;
  const roles = await startMockS3((response) => response.end(`<AssumeRoleResponse>${result}</AssumeRoleResponse>`));
  const variables = {
    AWS_PROFILE: "role",
    AWS_CREDENTIAL_EXPIRATION: expiration,
    AWS_ENDPOINT_URL_STS: roles.endpoint,
  };
  const profile = "[profile role]\nrole_arn = arn:aws:iam::1:role/backup\ncredential_source = Environment";
  writeFileSync(join(isolateAws({ ...staticKeys, ...variables }), "config"), profile);
  const mock = await startMockS3();
  await (await openBucket(mock.endpoint)).children("");
  expect(mock.requests.map(({ signer }) => signer.split(" ")[0])).toEqual(["ROLE"]);
});

test("a credential process's expired keys are not used", async () => {
  const home = isolateAws({});
  await sources["a credential process"](home);
  writeFileSync(join(home, "keys"), keysJson("KEY").replace("2100", "2000"));
  await expect((await openBucket((await startMockS3()).endpoint)).children("")).rejects.toThrow("credential_process");
});

test("a failing credential process is transient, and its output stays secret", async () => {
  writeFileSync(join(isolateAws({}), "config"), "[default]\ncredential_process = echo hunter2 >&2 && false");
  const error = await (
    await openBucket((await startMockS3()).endpoint)
  )
    .children("")
    .catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ message: expect.stringContaining("credential_process"), isTransient: true });
  expect(String(error)).not.toContain("hunter2");
});

test.each([
  ["at the start", undefined],
  ["after InvalidAccessKeyId", s3Error(403, "InvalidAccessKeyId")],
  ["after ExpiredToken", s3Error(400, "ExpiredToken")],
])("a response of the container endpoint that stalls %s fails one request, not the later ones", async (_, reject) => {
  isolateAws({});
  const advance = controlClock();
  const agent = await startMockS3((response) => response.end(keysJson("OLD")));
  vi.stubEnv("AWS_CONTAINER_CREDENTIALS_FULL_URI", agent.endpoint);
  const bucket = await startMockS3();
  // Only a member lets the SDK repeat a request.
  const store = await openBucket(bucket.endpoint, {}, false);
  if (reject !== undefined) {
    await store.children("");
    advance(1_000);
    bucket.respond = (response, request) =>
      (request.signer.startsWith("OLD") ? reject : emptyListing)(response, request);
  }
  agent.respond = (response) => response.writeHead(200, { "content-length": 100 }).write("{");
  const timers = vi.spyOn(globalThis, "setTimeout");
  onTestFinished(() => timers.mockRestore());
  const calls = agent.requests.length;
  const listing = store.children("");
  await eventually("the endpoint is called", () => agent.requests.length > calls);
  const [expire] = timers.mock.calls.findLast(([, delayMs]) => delayMs === 15_000)!;
  expire();
  await expect(listing).rejects.toMatchObject({ message: expect.stringContaining("within 15 s"), isTransient: true });
  agent.respond = (response) => response.end(keysJson("KEY"));
  expect(await store.children("")).toEqual([]);
});

async function proxied(variables: Record<string, string>) {
  const home = isolateAws(variables);
  const authority = new CertificateAuthority(home);
  const pair = authority.sign("s3", { usage: ["serverAuth"], names: ["DNS:localhost", "IP:127.0.0.1"] });
  const proxy = new ForwardProxy();
  onTestFinished(() => proxy.close());
  return { home, pair, proxy, caFile: authority.cert };
}

test.each([
  ["https", "http", "CONNECT "],
  ["https", "https", "CONNECT "],
  ["https", "socks5", "SOCKS "],
  ["http", "http", "PUT http://"],
  ["http", "socks5", "SOCKS "],
])("an %s endpoint is reached through an %s proxy", async (scheme, kind, start) => {
  const { pair, proxy, caFile } = await proxied(staticKeys);
  const mock = await startMockS3((response) => response.end(), scheme === "https" ? pair : undefined);
  proxy.routes.set(mock.port, mock.port);
  const address = await (kind === "socks5"
    ? proxy.listenSocks()
    : proxy.listenHttp(kind === "https" ? pair : undefined));
  vi.stubEnv(`${scheme}_proxy`, `${kind}://user:password@${address}`);
  const put = async (): Promise<void> =>
    (await openBucket(`${scheme}://${proxiedHost}:${mock.port}`, { caFile })).put("a", bytesBody(Buffer.from("a")));
  await put();
  expect(proxy.requests).toEqual([expect.stringContaining(`${start}${proxiedHost}:${mock.port}`)]);
  expect([...proxy.credentials]).toEqual(["user:password"]);
  vi.stubEnv("NO_PROXY", proxiedHost);
  await put().catch(() => undefined);
  expect(proxy.requests).toHaveLength(1);
});

test("STS uses the proxy, and a tunnel does not weaken the verification of the server", async () => {
  const { home, pair, proxy, caFile } = await proxied({});
  const [bucket, tokens] = [await startMockS3(emptyListing, pair), await startMockS3(sts, pair)];
  for (const { port } of [bucket, tokens]) proxy.routes.set(port, port);
  vi.stubEnv("HTTPS_PROXY", await proxy.listenHttp());
  writeFileSync(join(home, "token"), "ROLE");
  useWebIdentity(join(home, "token"), `https://${proxiedHost}:${tokens.port}`);
  const endpoint = `https://${proxiedHost}:${bucket.port}`;
  await (await openBucket(endpoint, { caFile })).children("");
  expect(proxy.requests).toEqual([tokens, bucket].map(({ port }) => `CONNECT ${proxiedHost}:${port}`));
  await expect((await openBucket(endpoint)).children("")).rejects.toMatchObject({
    message: expect.stringContaining("certificate"),
    isTransient: false,
  });
});

test.each(["SSL_CERT_FILE", "SSL_CERT_DIR", "NODE_EXTRA_CA_CERTS"])(
  "%s is trusted, unless a CA file is given",
  async (variable) => {
    const { pair, caFile } = await proxied(staticKeys);
    const { endpoint } = await startMockS3(emptyListing, pair);
    await expect((await openBucket(endpoint)).children("")).rejects.toThrow("certificate");
    vi.stubEnv(variable, variable === "SSL_CERT_DIR" ? dirname(caFile) : caFile);
    expect(await (await openBucket(endpoint)).children("")).toEqual([]);
    const other = new CertificateAuthority(isolateAws(staticKeys)).cert;
    await expect((await openBucket(endpoint, { caFile: other })).children("")).rejects.toThrow("certificate");
  },
);

test("a command prints one line for several retries", async () => {
  const home = isolateAws({});
  const mock = await startMockS3((response, request) =>
    (mock.requests.length < 3 ? s3Error(503, "SlowDown") : emptyListing)(response, request),
  );
  const args = ["backup", "list", "--dir=s3://bucket/p", `--s3-endpoint=${mock.endpoint}`];
  const result = await runAsync(program("quorate"), args, {
    ...staticKeys,
    HOME: home,
    AWS_EC2_METADATA_DISABLED: "true",
  });
  expect(result).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^Retrying for up to 300 s: .*SlowDown.*\n$/),
  });
});

test("a member and its verifier use the proxy and the encryption", { timeout: 300_000 }, async () => {
  const { home, proxy } = await proxied({});
  const objects = new Map<string, Buffer>();
  const mock = await startMockS3((response, request) => {
    const { pathname, searchParams } = new URL(request.url, "http://s3");
    const key = decodeURIComponent(pathname).slice("/bucket/".length);
    if (request.method === "PUT") return objects.set(key, request.body) && response.end();
    if (key !== "")
      return objects.has(key) ? response.end(objects.get(key)) : s3Error(404, "NoSuchKey")(response, request);
    const [prefix, after] = [searchParams.get("prefix") ?? "", searchParams.get("start-after") ?? ""];
    const rows = [...objects]
      .filter(([name]) => name.startsWith(prefix) && name > after)
      .map(([name, { length }]) => {
        const end = searchParams.has("delimiter") ? name.indexOf("/", prefix.length) : -1;
        if (end >= 0) return `<CommonPrefixes><Prefix>${name.slice(0, end + 1)}</Prefix></CommonPrefixes>`;
        return `<Contents><Key>${name}</Key><Size>${length}</Size></Contents>`;
      });
    return response.end(`<ListBucketResult><Name>bucket</Name>${rows.join("")}</ListBucketResult>`);
  });
  proxy.routes.set(mock.port, mock.port);
  const flags = [
    "url=s3://bucket/p",
    "interval=50ms",
    "base-interval=1s",
    `s3-endpoint=http://${proxiedHost}:${mock.port}`,
    "s3-sse-kms-key-id=alias/etcd",
    "s3-storage-class=INTELLIGENT_TIERING",
  ];
  const member = await ServerProcess.start({
    dataDir: join(home, "data"),
    args: flags.map((flag) => `--quorate-backup-${flag}`),
    env: { ...staticKeys, HOME: home, AWS_EC2_METADATA_DISABLED: "true", HTTP_PROXY: await proxy.listenHttp() },
  });
  onTestFinished(() => member.kill());
  const isVerified = async (): Promise<boolean> => {
    await withClient(member.endpoint, (client) => putKey(client, "a", ""));
    return [...objects.keys()].some((key) => key.endsWith("/verification.json"));
  };
  // Each verification is a child process with a low priority, which a busy machine delays.
  await eventually("the second base is verified", isVerified, { pauseMs: 200, limitMs: 240_000 });
  expect(mock.requests.length).toBeLessThanOrEqual(proxy.requests.length);
  for (const { headers } of mock.requests.filter(({ method }) => method === "PUT"))
    expect(headers).toMatchObject({
      "x-amz-server-side-encryption-aws-kms-key-id": "alias/etcd",
      "x-amz-storage-class": "INTELLIGENT_TIERING",
    });
});
