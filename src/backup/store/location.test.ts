import { expect, test } from "vitest";
import { formatLocation, parseLocation } from "./location.ts";

const options = { endpoint: "", region: "", addressing: "auto", caFile: "" };

test.each([
  ["s3://bucket", "s3://bucket"],
  ["S3://bucket//a b/c/", "s3://bucket/a b/c"],
  ["backups/a:b", "backups/a:b"],
  ["file:///var/my%20backups", "/var/my backups"],
])("%s is %s", (text, formatted) => {
  expect(formatLocation(parseLocation(text, options))).toBe(formatted);
});

test.each([
  ["gs://bucket", {}, "is not a repository"],
  ["s3:/bucket", {}, "two slashes"],
  ["s3:///prefix", {}, "no valid bucket name"],
  ["s3://bucket/a/../b", {}, "invalid prefix"],
  ["s3://key:hunter2@bucket/a", {}, "credentials in the environment"],
  ["s3://key:hunter2/x@bucket/a", {}, "credentials in the environment"],
  ["s3://bucket/a?secret=hunter2", {}, "credentials in the environment"],
  ["s3://bucket", { endpoint: "https://key:hunter2@store" }, "must not hold credentials"],
  ["s3://bucket", { endpoint: "store:9000" }, "is not an http:// or https:// URL"],
  ["s3://bucket", { addressing: "dns" }, "auto, path or virtual"],
  ["s3://bucket", { region: "eu west" }, "is not a name such as eu-west-2"],
  ["s3://bucket", { sse: "kms" }, "AES256, aws:kms or aws:kms:dsse"],
  ["s3://bucket", { sse: "aes256", sseKmsKeyId: "a" }, "needs the encryption aws:kms"],
  ["s3://bucket", { storageClass: "glacier" }, "cannot be read immediately"],
])("%s with %j is rejected without its secret", (text, changes, message) => {
  const parse = () => parseLocation(text, { ...options, ...changes });
  expect(parse).toThrow(message);
  expect(parse).not.toThrow("hunter2");
});
