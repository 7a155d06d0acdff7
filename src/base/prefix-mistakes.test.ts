import { expect, test } from "vitest";
import { prefixMistake, quotaPrefixWarning } from "./prefix-mistakes.ts";

test.each([
  "/a/*",
  "/a/**",
  "/a/*/b/",
  "/a/.*",
  "^/a/",
  "/a/.+$",
  "/a/?",
  "/a/%",
  "/a/...",
  "/a/[0-9]",
  "/a/{b,c}/",
  " /a/ ",
  "'/a/'",
  "/a/,",
  "/a//",
])("%j probably means /a/", (text) => expect(prefixMistake(text)?.meant).toEqual(["/a/"]));

test.each(["/a/,/b/", "/a/, /b/", "/a/ /b/", "/a/;/b/", "/a/|/b/"])("%j is a list", (text) => {
  expect(prefixMistake(text)?.meant).toEqual(["/a/", "/b/"]);
});

test.each(["*", "/$TENANT/", "/{{ .name }}/", "/<tenant>/", "\\x00", "/caf\ufffd/"])(
  "%j has no known meaning",
  (text) => {
    expect(prefixMistake(text)?.meant).toEqual([]);
  },
);

test.each([
  "/",
  "a",
  "/tenant-",
  "/registry/cert-manager.io/",
  "/my app/",
  "a:b:",
  "/caf\u00e9/",
  "/a%20b/",
  "/x/http://h/",
])("%j is an ordinary prefix", (text) => expect(prefixMistake(text)).toBeUndefined());

test("each-child needs a prefix that ends before the child's name", () => {
  const warnings = ["/tenants", "/tenants/", "/tenant-"].map((text) => quotaPrefixWarning(Buffer.from(text), true));
  expect(warnings).toEqual([expect.stringContaining('write "/tenants/"'), undefined, undefined]);
});

test("characters that only look like typed ones are mistakes", () => {
  const meant = ["/cafe\u0301/", "/a\u2013b/", "/a\u00a0b/"].flatMap((text) => prefixMistake(text)?.meant);
  expect(meant).toEqual(["/caf\u00e9/", "/a-b/", "/a b/"]);
});
