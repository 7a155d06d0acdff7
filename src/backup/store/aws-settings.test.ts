import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { isolateAws, openBucket, startMockS3, staticKeys } from "../../../test/support/mock-s3.ts";
import { loadAwsSettings } from "./aws-settings.ts";

interface Setup {
  readonly credentials?: string | Buffer;
  readonly config?: string | Buffer;
  readonly variables?: Record<string, string>;
}

const keys = "aws_access_key_id = KEY\naws_secret_access_key = hunter2\n";
const region = "region = eu-west-2\n";
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le");

function arrange({
  credentials = `[default]\n${keys}`,
  config = `[default]\n${region}`,
  variables = {},
}: Setup): string {
  const home = isolateAws(variables);
  writeFileSync(join(home, "credentials"), credentials);
  writeFileSync(join(home, "config"), config);
  return home;
}

test.each<[string, Setup]>([
  ["capitals", { credentials: `[default]\n${keys.toUpperCase()}`, config: "[default]\nRegion=eu-west-2" }],
  [
    "quotes",
    { credentials: `[default]\n${keys.replace("KEY", "'KEY'")}`, config: '[default]\nregion = "eu-west-2" # a' },
  ],
  ["colons and comments", { config: "; a\n[default] # b\nregion: eu-west-2 ; c\n" }],
  ["UTF-16", { credentials: utf16(`[default]\n${keys}`), config: utf16(`[default]\n${region}`) }],
  ["a BOM", { credentials: `\ufeff[default]\r${keys}` }],
  ["a Latin-1 comment", { config: Buffer.from(`# Zürich\n[default]\n${region}`, "latin1") }],
  ["an empty value", { config: `[default]\noutput =\n${region}s3 =\n  region = other\n` }],
  ["a DEFAULT section", { config: `[DEFAULT]\n${region}[default]\noutput = json` }],
  ["a mistake in another profile", { config: `[profile b]\nnonsense\n[profile default]\n${region}` }],
  [
    "a name with a space",
    { credentials: `[a b]\n${keys}`, config: `[profile "a b"]\n${region}`, variables: { AWS_PROFILE: "a b" } },
  ],
  [
    "swapped headers",
    { credentials: `[profile a]\n${keys}`, config: `[a]\n${region}`, variables: { AWS_DEFAULT_PROFILE: "a" } },
  ],
  ["both headers", { config: `[profile a]\n${region}${keys}[a]\nregion = other`, variables: { AWS_PROFILE: "a" } }],
  ["a region beside the keys", { credentials: `[default]\n${keys}${region}`, config: "[default]\nregion = other" }],
  ["AWS_DEFAULT_REGION", { config: "[default]\nregion = other", variables: { AWS_DEFAULT_REGION: "eu-west-2" } }],
  [
    "padded variables",
    {
      credentials: "",
      config: "",
      variables: { ...staticKeys, AWS_ACCESS_KEY_ID: " KEY\r", AWS_REGION: '"eu-west-2"' },
    },
  ],
  [
    "variables and a profile",
    { config: `[profile a]\n${region}${keys.replace("KEY", "B")}`, variables: { ...staticKeys, AWS_PROFILE: "a" } },
  ],
  [
    "one file for both",
    { credentials: `[default]\n${keys}${region}`, variables: { AWS_CONFIG_FILE: "~/credentials" } },
  ],
  ["a secret variable without a key ID", { variables: { AWS_SECRET_ACCESS_KEY: "other" } }],
  ["keys in the credentials file before a process", { config: `[default]\n${region}credential_process = false` }],
  [
    "paths with ~ and $",
    { variables: { AWS_CONFIG_FILE: "~/config", AWS_SHARED_CREDENTIALS_FILE: '"$HOME/credentials"' } },
  ],
])("signs with the right key and region: %s", async (_name, setup) => {
  arrange(setup);
  const mock = await startMockS3();
  await (await openBucket(mock.endpoint)).children("");
  expect(mock.requests.map(({ signer }) => signer)).toEqual(["KEY eu-west-2"]);
});

test.each<[Setup, RegExp]>([
  [{ config: "[default]\nregion = EU (London)" }, /config and .*: the S3 region "EU \(London\)" is not a name/],
  [{ config: '[default]\nregion = "eu-west-2' }, /without quotes/],
  [{ variables: { AWS_REGION: "eu_west_2" } }, /AWS_REGION: the S3 region/],
  [{ config: region }, /config: line 1 is not below a section header/],
  [{ credentials: "[default]\naws_secret_access_key hunter2" }, /credentials: line 2 is not `key = value`/],
  [{ credentials: "[default]\naws_access_key_id = KEY" }, /credentials has aws_access_key_id but no aws_secret/],
  [{ credentials: `[default]\n${keys.replace("KEY", "KE\u200bY")}` }, /aws_access_key_id holds a quote/],
  [{ credentials: `[a]\n${keys}` }, /no AWS credentials could be loaded: .*config or .*credentials/],
  [{ variables: { AWS_ACCESS_KEY_ID: "OTHER" } }, /AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not/],
  [{ variables: { AWS_PROFILE: "a" } }, /profile "a" is not in .*config or .*credentials/],
  [{ config: "#".repeat(2 << 20) }, /config.* (large|exceeds)/],
])("names the cause and sends nothing (%#)", async (setup, message) => {
  arrange(setup);
  const mock = await startMockS3();
  const error = await (await openBucket(mock.endpoint)).children("").catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ message: expect.stringMatching(message), isTransient: false });
  expect(String(error)).not.toContain("hunter2");
  expect(mock.requests).toEqual([]);
});

test.each<Setup>([
  { credentials: "[default]\ncredential_process = p", config: `[default]\n${keys}` },
  { credentials: "", config: `[default]\n${keys}credential_process = p` },
])("a credential process precedes the keys of the config file (%#)", async (setup) => {
  arrange(setup);
  const { credentials, sdkFiles } = await loadAwsSettings({ endpoint: "", region: "", addressing: "auto", caFile: "" });
  expect(credentials.kind).toBe("process");
  expect(sdkFiles.join()).not.toContain("hunter2");
});

test.each([
  ["endpoint_url = http://a", { endpoint: "http://a", isPathStyle: true }],
  ["endpoint_url = http://a\ns3 =\n  addressing_style = virtual", { endpoint: "http://a", isPathStyle: false }],
  ["endpoint_url = http://a\nservices = s\n[services s]\ns3 =\n  endpoint_url = http://b", { endpoint: "http://b" }],
  ["endpoint_url = http://a\nignore_configured_endpoint_urls = true", { endpoint: "", isPathStyle: false }],
  ["ca_bundle = /ca.pem", { caFile: "/ca.pem", region: "us-east-1" }],
])("the profile %j", async (lines, target) => {
  arrange({ config: `[default]\n${lines}` });
  expect(await loadAwsSettings({ endpoint: "", region: "", addressing: "auto", caFile: "" })).toMatchObject({ target });
});
