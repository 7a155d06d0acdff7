import { expect, test } from "vitest";
import { redactArguments, redactUrls, redactVariable } from "./redact.ts";

test("a password flag is redacted in both of its forms", () => {
  expect(redactArguments(["etcd", "--discovery-password=a=b", "--name=x"])).toEqual([
    "etcd",
    "--discovery-password=xxxxx",
    "--name=x",
  ]);
  expect(redactArguments(["-discovery-password", "s3cret", "--name", "y"])).toEqual([
    "-discovery-password",
    "xxxxx",
    "--name",
    "y",
  ]);
});

test("passwords in URLs and environment variables are redacted", () => {
  expect(redactArguments(["--initial-cluster=a=http://u:p@h:1,b=http://u2:p2@i:2"])).toEqual([
    "--initial-cluster=a=http://xxxxx@h:1,b=http://xxxxx@i:2",
  ]);
  expect(redactVariable("ETCD_DISCOVERY_PASSWORD", "s3cret")).toBe("xxxxx");
  expect(redactVariable("ETCD_ROOT_PASSWORD", "s3cret")).toBe("xxxxx");
  expect(redactVariable("ETCD_LISTEN_CLIENT_URLS", "http://h:1")).toBe("http://h:1");
});

test("URLs in a log line are redacted, and the rest of the line is unchanged", () => {
  const line = '{"msg":"dial","urls":["http://u:p@ss,w@h:1","https://h:2"],"error":"mail a@b"}';
  expect(redactUrls(line)).toBe('{"msg":"dial","urls":["http://xxxxx@h:1","https://h:2"],"error":"mail a@b"}');
  expect(redactUrls("http://u:a/b#c?d@h:1,http://h:2 http://h:3/x")).toBe("http://xxxxx@h:1,http://h:2 http://h:3/x");
});
