import { encode } from "cborg";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { fullOr } from "../../../test/support/counts.ts";
import { compressed, frame, message, protobufObject } from "../../../test/support/kubernetes-values.ts";
import { terminalText } from "../../base/terminal-text.ts";
import { diffText, diffValues, formatDiff } from "./diff.ts";
import { jsonText } from "./json.ts";
import { type StoredValue, viewValue } from "./view.ts";

function stored(value: Uint8Array | string, key = "/registry/things/a/b"): StoredValue {
  return { key: Buffer.from(key), value: Buffer.from(value), modRevision: 42n };
}

const metadata = message([1, "web"], [2, ""], [3, "shop"], [7, 0], [8, message([1, 1_700_000_000], [2, 0])]);
const configMap = protobufObject("v1", "ConfigMap", [1, metadata], [2, message([1, "mode"], [2, "on"])]);

describe("formats", () => {
  test("protobuf is shown as YAML with its resource version and without omitted zero values", () => {
    expect(viewValue(stored(configMap)).text).toBe(`apiVersion: v1
data:
  mode: "on"
kind: ConfigMap
metadata:
  creationTimestamp: "2023-11-14T22:13:20Z"
  name: web
  namespace: shop
  resourceVersion: "42"
`);
  });

  test("a pointer to zero stays, and inline structs are merged", () => {
    const volume = message([1, "v"], [2, message([19, message([1, message([1, "settings"])])])]);
    const pod = protobufObject("v1", "Pod", [2, message([1, volume], [14, message([2, 0])])]);
    expect(viewValue(stored(pod)).object).toMatchObject({
      spec: { volumes: [{ name: "v", configMap: { name: "settings" } }], securityContext: { runAsUser: 0 } },
    });
  });

  test("unknown kinds, unknown fields and fields of another wire type are shown by number", () => {
    const future = protobufObject("future.k8s.io/v9", "Thing", [1, metadata], [2, message([1, "x"], [5, 7], [5, 8])]);
    expect(viewValue(stored(future), { revealSecrets: true }).object).toMatchObject({
      metadata: { name: "web" },
      "#2": { "#1": "x", "#5": [7, 8] },
    });
    const extended = protobufObject("v1", "ConfigMap", [4, "yes"], [99, "new"]);
    expect(viewValue(stored(extended)).object).toEqual({
      apiVersion: "v1",
      kind: "ConfigMap",
      "#4": "yes",
      "#99": "new",
    });
  });

  test("JSON and CBOR keep 64-bit integers", () => {
    const json = '{"apiVersion":"a/v1","kind":"W","n":9007199254740993,"s":"9007199254740993"}';
    const fields = {
      apiVersion: Buffer.from("a/v1"),
      kind: Buffer.from("W"),
      n: 9007199254740993n,
      s: "9007199254740993",
    };
    const map = new Map(Object.entries(fields).map(([name, value]) => [Buffer.from(name), value]));
    for (const value of [json, Buffer.concat([Buffer.from("d9d9f7", "hex"), encode(map)])]) {
      const view = viewValue(stored(value));
      expect(view.text).toContain(": 9007199254740993\n");
      expect(JSON.parse(jsonText(view.object))).toEqual(JSON.parse(json));
      expect(jsonText(view.object)).toContain('"n":9007199254740993');
    }
  });

  test("compressed values are expanded, up to the declared length and the limit", () => {
    const plain = viewValue(stored(configMap)).text;
    expect(viewValue(stored(compressed(configMap)))).toMatchObject({ isCompressed: true, text: plain });
    expect(viewValue(stored(frame(0, configMap))).text).toBe(plain);
    // The checksum of this frame was computed by Kubernetes.
    expect(viewValue(stored(Buffer.from("006b38730051be280e68656c6c6f", "hex"))).text).toBe("hello");
    const large = Buffer.alloc(20_000_000);
    expect(viewValue(stored(compressed(large))).problem).toMatch(/limit is 1507328/);
    expect(viewValue(stored(compressed(large, 100))).problem).toMatch(/larger than 100 bytes/);
    expect(viewValue(stored(compressed(configMap).fill(0, 20, 24))).problem).toMatch(/checksum/);
    expect(viewValue(stored(frame(7, configMap))).problem).toMatch(/algorithm 7/);
  });

  test("encrypted values are labelled", () => {
    expect(viewValue(stored("k8s:enc:aescbc:v1:key1:\x01\x02")).label).toBe(
      "encrypted at rest (aescbc, key key1), 25 B",
    );
    expect(viewValue(stored("k8s:enc:kms:v2:vault:\x01")).label).toContain("(kms v2, key vault)");
  });

  test("other values are text or a hex dump", () => {
    expect(viewValue(stored('{ "a": 1 }'))).toMatchObject({ format: "json", text: '{ "a": 1 }' });
    expect(viewValue(stored("{not json"))).toMatchObject({ format: "text", text: "{not json" });
    expect(viewValue(stored(Uint8Array.of(0x41, 0xff))).text).toMatch(/^00000000 {2}41 ff +A\.\n$/);
  });

  test("corrupt and deeply nested values never throw", async () => {
    const deep = `{"apiVersion":"v1","kind":"X","a":${"[".repeat(100_000)}${"]".repeat(100_000)}}`;
    expect(viewValue(stored(deep)).format).toBe("text");
    expect(viewValue(stored(Buffer.from(`d9d9f7${"81".repeat(100_000)}00`, "hex"))).problem).toBeDefined();
    await fc.assert(
      fc.property(fc.nat(configMap.length - 1), fc.nat(255), fc.nat(configMap.length), (at, byte, length) => {
        const value = Buffer.from(configMap).fill(byte, at, at + 1);
        expect(viewValue(stored(value.subarray(0, length))).size).toBe(length);
      }),
      { numRuns: fullOr(500, 100) },
    );
  });

  test("YAML is safe for a terminal and parses to the stored strings", () => {
    const data = {
      "\x1b[2J": "a\x1b]0;title\x07\nb",
      csi: "\x9b31m",
      bidi: "a\u202eb\nc",
      cr: "a\rb",
      ["__proto__"]: "x",
    };
    const { text } = viewValue(stored(JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", data })));
    expect(text).toMatch(/^[ -~\n]+$/);
    expect(new Map(Object.entries((parse(text) as { data: object }).data))).toEqual(new Map(Object.entries(data)));
    expect(terminalText("é\t😀\n\r\x7f")).toBe("é\t😀\n\\u000d\\u007f");
  });
});

describe("Secrets", () => {
  const secret = (password: string): Buffer => {
    const applied = message([1, "kubectl.kubernetes.io/last-applied-configuration"], [2, `{"password":"${password}"}`]);
    const data = [message([1, "password"], [2, password]), message([1, "user"], [2, "hunter-name"])];
    return protobufObject(
      "v1",
      "Secret",
      [1, message([1, "db"], [12, applied])],
      [2, data[0]],
      [2, data[1]],
      [77, password],
    );
  };
  const leak = /hunter|aHVudGVy|68 75 6e/;

  const json = (apiVersion: string, kind: string, fields: object): string =>
    JSON.stringify({ apiVersion, kind, ...fields });
  const applied = { metadata: { annotations: { "kubectl.kubernetes.io/last-applied-configuration": "hunter2" } } };
  const route = (key: string, metadata = {}): string =>
    json("route.openshift.io/v1", "Route", {
      metadata,
      spec: { host: "shop.test", tls: { certificate: "CERT", key } },
    });
  const oauth = (kind: string, fields: object): string => json("oauth.openshift.io/v1", kind, fields);
  const pem = "-----BEGIN EC PRIVATE KEY-----\nhunter2\n";
  const template = { ...applied, objects: [{ apiVersion: "v1", kind: "Secret", stringData: { a: "hunter2" } }] };
  const hook = { spec: { triggers: [{ type: "GitHub", github: { secret: "hunter2" } }] } };
  const tls = message([6, message([3, "hunter2"])]);

  test.each([
    ["a Route's key", route("hunter2"), undefined],
    ["a Route's key in protobuf", protobufObject("route.openshift.io/v1", "Route", [1, metadata], [2, tls]), undefined],
    ["a Route's former key", json("route.openshift.io/v1", "Route", applied), undefined],
    ["a Route's next key", route("", { annotations: { "cert-manager.io/next-private-key": pem } }), undefined],
    ["a Route that is not an object", "tls:\n  key: hunter2\n", "/openshift.io/routes/shop/web"],
    [
      "an OAuthClient",
      oauth("OAuthClient", { ...applied, secret: "hunter2", additionalSecrets: ["hunter3"] }),
      undefined,
    ],
    ["an OAuthClient without a group", json("v1", "OAuthClient", { secret: "hunter2" }), undefined],
    ["an access token", oauth("OAuthAccessToken", { authorizeToken: "hunter2", refreshToken: "hunter3" }), undefined],
    ["an authorization code", oauth("OAuthAuthorizeToken", { codeChallenge: "hunter2" }), undefined],
    ["a webhook's secret", json("build.openshift.io/v1", "BuildConfig", hook), undefined],
    ["a Secret in a Template", json("template.openshift.io/v1", "Template", template), undefined],
    ["a private key in a ConfigMap", json("v1", "ConfigMap", { ...applied, data: { "tls.key": pem } }), undefined],
    ["a kind without a schema", protobufObject("future.k8s.io/v9", "Thing", [1, metadata], [7, "hunter2"]), undefined],
    ["protobuf", secret("hunter2"), undefined],
    ["compressed", compressed(secret("hunter2")), undefined],
    ["truncated", secret("hunter2").subarray(0, -3), undefined],
    ["JSON", '{"apiVersion":"v1","kind":"Secret","stringData":{"a":"hunter2"}}', undefined],
    ["YAML", "kind: Secret\ndata:\n  a: aHVudGVy\n", "/registry/secrets/shop/db"],
  ])("%s is masked until revealed", (_, value, key) => {
    const view = viewValue(stored(value, key));
    expect(view).toMatchObject({ isMasked: true, raw: undefined });
    expect(jsonText(view)).not.toMatch(leak);
    expect(formatDiff(diffValues(undefined, stored(value, key)))).not.toMatch(leak);
    const revealed = viewValue(stored(value, key), { revealSecrets: true });
    expect(revealed.text).toMatch(leak);
    expect(revealed.raw).toEqual(Buffer.from(value));
  });

  test("the other fields, references and other programs' keys stay visible", () => {
    expect(formatDiff(diffValues(stored(route("hunter2")), stored(route("hunter3"))))).toContain(
      '   host: shop.test\n   tls:\n     certificate: CERT\n-    key: "*** (before)"\n+    key: "*** (after)"\n',
    );
    const event = json("v1", "Event", { ...applied, involvedObject: { apiVersion: "v1", kind: "Secret", name: "db" } });
    const plainRoute = json("route.openshift.io/v1", "Route", { spec: { host: "shop.test" } });
    for (const value of [stored(event), stored(plainRoute), stored("upstream", "/gateway/routes/shop/web")])
      expect(viewValue(value)).toEqual(viewValue(value, { revealSecrets: true }));
  });

  test("a diff shows which entries changed, but not their values", () => {
    const diff = formatDiff(diffValues(stored(secret("hunter2")), stored(secret("hunter3"))));
    expect(diff).toContain('-  password: "*** (before)"\n+  password: "*** (after)"\n   user: "***"\n');
    expect(diff).not.toMatch(leak);
  });
});

describe("diffs", () => {
  test("have context and line numbers", () => {
    expect(formatDiff(diffText("a\nb\nc", "a\nx\nc"))).toBe("@@ -1,3 +1,3 @@\n a\n-b\n+x\n c\n");
    expect(formatDiff(diffText("", "a"))).toBe("@@ -0,0 +1,1 @@\n+a\n");
  });

  test("show a final line feed that only one side has, and a change after the end of a hex dump", () => {
    expect(formatDiff(diffText("hello\n", "hello"))).toBe(
      "@@ -1,1 +1,1 @@\n-hello\n+hello\n\\ No newline at end of value\n",
    );
    const long = (last: number): StoredValue => stored(Buffer.alloc(70_000, 0xff).fill(last, 69_999));
    expect(formatDiff(diffValues(long(1), long(2)))).toMatch(/^\+SHA-256 of the whole value/m);
  });

  test("are empty only for equal texts", async () => {
    const text = fc.string({ unit: fc.constantFrom("a", "\\", " ", "\n", "\r"), maxLength: 4 });
    await fc.assert(fc.property(text, text, (one, other) => (diffText(one, other).length === 0) === (one === other)));
  });

  test("show very different texts as replaced", () => {
    const lines = (prefix: string): string => Array.from({ length: 20_000 }, (_, index) => prefix + index).join("\n");
    expect(diffText(lines("a"), lines("b")).map((hunk) => hunk.lines.length)).toEqual([40_000]);
  });
});
