/** Where a repository is: a directory, or a bucket and prefix with the options of the S3 client. */
import { redactUrls } from "../../base/redact.ts";

export type RepositoryLocation = { readonly kind: "directory"; readonly path: string } | S3Location;

export interface S3Location extends S3Options {
  readonly kind: "s3";
  readonly bucket: string;
  /** Empty, or ends in `/`. */
  readonly prefix: string;
}

/** Empty strings leave the choice to the AWS SDK's variables and profiles. */
export interface S3Options {
  readonly endpoint: string;
  readonly region: string;
  /** `auto`, `path` or `virtual`. */
  readonly addressing: string;
  readonly caFile: string;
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
  return { kind: "s3", bucket, prefix: folders.map((name) => `${name}/`).join(""), ...s3 };
}

export function formatLocation(location: RepositoryLocation): string {
  return location.kind === "directory" ? location.path : `s3://${location.bucket}/${location.prefix}`.slice(0, -1);
}

function checkS3Options({ endpoint, addressing }: S3Options): void {
  if (!["auto", "path", "virtual"].includes(addressing))
    throw new Error(`S3 addressing is auto, path or virtual, not ${JSON.stringify(addressing)}`);
  if (endpoint.includes("@")) throw new Error("the S3 endpoint must not hold credentials: set them in the environment");
  if (endpoint !== "" && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint)))
    throw new Error(`the S3 endpoint ${JSON.stringify(endpoint)} is not an http:// or https:// URL`);
}
