import { HeadObjectCommand } from "@aws-sdk/client-s3";
import { expect, test } from "vitest";
import { isolateAws, staticKeys } from "../../../test/support/mock-s3.ts";
import { parseLocation, type S3Location } from "./location.ts";
import { S3Connection } from "./s3-connection.ts";

/** A middleware takes the signed request and responds, so nothing is sent. */
async function destinationOf(region: string): Promise<string> {
  isolateAws(staticKeys);
  const location = parseLocation("s3://bucket", { endpoint: "", region, addressing: "auto", caFile: "" }) as S3Location;
  const connection = new S3Connection({
    ...location,
    url: "s3://bucket",
    isCommand: true,
    createAgents: async () => ({}) as never,
    missing: (key) => new Error(key),
    failure: (message) => new Error(message),
  });
  let destination = "";
  const command = new HeadObjectCommand({ Bucket: "bucket", Key: "key" });
  command.middlewareStack.add(
    () => async (args) => {
      const { hostname, headers } = args.request as { hostname: string; headers: Record<string, string> };
      destination = `${hostname}, signed for ${headers["authorization"].split("/")[2]}`;
      return { response: { statusCode: 200, headers: {} }, output: { $metadata: {} } };
    },
    { step: "deserialize", priority: "low" },
  );
  await connection.send((client) => client.send(command));
  return destination;
}

test.each([
  ["eu-west-1", "bucket.s3.eu-west-1.amazonaws.com, signed for eu-west-1"],
  ["cn-north-1", "bucket.s3.cn-north-1.amazonaws.com.cn, signed for cn-north-1"],
  ["aws-global", "bucket.s3.amazonaws.com, signed for us-east-1"],
  ["us-east-1-fips", "bucket.s3-fips.us-east-1.amazonaws.com, signed for us-east-1"],
  ["fips-us-gov-west-1", "bucket.s3-fips.us-gov-west-1.amazonaws.com, signed for us-gov-west-1"],
])("the region %s selects %s", async (region, destination) => {
  expect(await destinationOf(region)).toBe(destination);
});
