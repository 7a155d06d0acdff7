/** Where a repository is: a directory, or a bucket and prefix with the options of the S3 client. */
import { redactUrls } from "../../base/redact.ts";

export type RepositoryLocation = { readonly kind: "directory"; readonly path: string } | S3Location;

export interface S3Location extends S3Options {
  readonly kind: "s3";
  readonly bucket: string;
  /** Empty, or ends in `/`. */
  readonly prefix: string;
}

/** Empty strings leave the choice to the AWS variables and profile, or to the bucket. */
export interface S3Options {
  readonly endpoint: string;
  readonly region: string;
  /** `auto`, `path` or `virtual`. */
  readonly addressing: string;
  readonly caFile: string;
  /** Server-side encryption of new objects: `AES256`, `aws:kms` or `aws:kms:dsse`. */
  readonly sse?: string;
  readonly sseKmsKeyId?: string;
  readonly storageClass?: string;
  /** Reads the versions that the bucket held at this time, and rejects writes. */
  readonly asOfMs?: number | undefined;
}

/** Whether `text` is a URL rather than a path. */
export function hasScheme(text: string): boolean {
  return /^[a-z][a-z0-9+.-]*:\/\//i.test(text);
}

/** @throws {Error} that never repeats credentials. */
export function parseLocation(text: string, s3: S3Options): RepositoryLocation {
  if (text === "") throw new Error("the repository is empty: give a directory or s3://bucket/prefix");
  if (/^s3:\/(?!\/)/i.test(text)) throw new Error("an S3 repository is written s3://bucket/prefix, with two slashes");
  if (!hasScheme(text)) return { kind: "directory", path: text };
  if (/^file:\/\/\//i.test(text)) return { kind: "directory", path: decodeURIComponent(text.slice("file://".length)) };
  const shown = JSON.stringify(redactUrls(text.replace(/\?.*/s, "?...")));
  const [, bucket, path = ""] = /^s3:\/\/([^/]*)(?:\/(.*))?$/is.exec(text) ?? [];
  if (bucket === undefined) throw new Error(`${shown} is not a repository: give a directory or s3://bucket/prefix`);
  if (/[:@]/.test(bucket) || text.includes("?")) {
    throw new Error(
      `${shown} must hold only a bucket and a prefix: set the endpoint with its own flag, and credentials in the environment`,
    );
  }
  if (!/^[a-z0-9][\w.-]*$/i.test(bucket)) throw new Error(`${shown} has no valid bucket name`);
  const folders = path.split("/").filter((name) => name !== "");
  if (folders.some((name) => /^\.\.?$|\p{Cc}/u.test(name))) throw new Error(`${shown} has an invalid prefix`);
  checkS3Options(s3);
  return { kind: "s3", bucket, prefix: folders.map((name) => `${name}/`).join(""), ...s3, ...uploadOptions(s3) };
}

export function formatLocation(location: RepositoryLocation): string {
  return location.kind === "directory" ? location.path : `s3://${location.bucket}/${location.prefix}`.slice(0, -1);
}

function checkS3Options({ endpoint, region, addressing }: S3Options): void {
  if (!["auto", "path", "virtual"].includes(addressing))
    throw new Error(`S3 addressing is auto, path or virtual, not ${JSON.stringify(addressing)}`);
  checkEndpoint(endpoint);
  checkRegion(region);
}

/** Accepts the empty string. */
export function checkEndpoint(endpoint: string): void {
  if (endpoint.includes("@")) throw new Error("the S3 endpoint must not hold credentials: set them in the environment");
  if (endpoint !== "" && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint)))
    throw new Error(`the S3 endpoint ${JSON.stringify(endpoint)} is not an http:// or https:// URL`);
}

/** Accepts the empty string. A region becomes part of a host name. */
export function checkRegion(region: string): void {
  if (!/^(?!-)[a-z0-9-]{0,63}(?<!-)$/i.test(region))
    throw new Error(
      `the S3 region ${JSON.stringify(region)} is not a name such as eu-west-2, without quotes or spaces`,
    );
}

/** Other servers have storage classes of their own, so an unknown name is left to the server. */
function uploadOptions({ sse: given = "", sseKmsKeyId = "", storageClass: name = "" }: S3Options): Partial<S3Options> {
  const wanted = given === "" && sseKmsKeyId !== "" ? "aws:kms" : given.toLowerCase();
  const sse = ["", "AES256", "aws:kms", "aws:kms:dsse"].find((each) => each.toLowerCase() === wanted);
  if (sse === undefined)
    throw new Error(`S3 server-side encryption is AES256, aws:kms or aws:kms:dsse, not ${JSON.stringify(given)}`);
  if (sse === "AES256" && sseKmsKeyId !== "") throw new Error("a KMS key needs the encryption aws:kms, not AES256");
  if (/[^!-~]|["']/.test(sseKmsKeyId))
    throw new Error(`${JSON.stringify(sseKmsKeyId)} is not the ID, alias or ARN of a KMS key`);
  const storageClass = name.toUpperCase();
  if (!/^\w*$/.test(storageClass))
    throw new Error(`${JSON.stringify(name)} is not a storage class such as STANDARD_IA`);
  if (storageClass === "GLACIER" || storageClass === "DEEP_ARCHIVE")
    throw new Error(
      `objects in the storage class ${storageClass} cannot be read immediately: use GLACIER_IR or STANDARD_IA`,
    );
  return { sse, storageClass };
}
