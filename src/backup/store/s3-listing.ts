/** Lists the objects of a bucket: the current ones, or those that a versioned bucket held at an earlier time. */
import { ListObjectsV2Command, ListObjectVersionsCommand } from "@aws-sdk/client-s3";
import type { ObjectInfo } from "./object-store.ts";
import { abortOptions, type S3Connection } from "./s3-connection.ts";
import { ClassifiedError } from "./s3-errors.ts";

export interface ListRequest {
  /** Relative to the repository, like all keys here. */
  readonly prefix: string;
  readonly after?: string;
  /** Returns folders instead of the objects in them. */
  readonly isShallow?: boolean;
  readonly signal: AbortSignal | undefined;
}

export interface Page {
  /** Sorted by key. */
  readonly objects: readonly (ObjectInfo & { readonly versionId?: string | undefined })[];
  readonly folders: readonly string[];
}

interface Version extends ObjectInfo {
  readonly versionId: string | undefined;
  readonly timeMs: number;
  readonly isDeletion: boolean;
}

/** The keys in one listing or batched delete. Its XML is parsed in one event loop iteration. */
export function keysPerRequest({ options }: S3Connection): number {
  return options.isCommand ? 1_000 : 250;
}

export function compareKeys(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}

export async function* currentPages(connection: S3Connection, request: ListRequest): AsyncIterable<Page> {
  const root = connection.options.prefix;
  const StartAfter = request.after ? root + request.after : undefined;
  let ContinuationToken: string | undefined;
  do {
    const page = await connection.request("list", request.prefix, async (client) => {
      // Amazon S3 ignores `StartAfter` in a request with a token, and other servers reject it.
      const start = ContinuationToken === undefined ? { StartAfter } : { ContinuationToken };
      const command = new ListObjectsV2Command({ ...inputOf(connection, request), ...start });
      const output = await client.send(command, abortOptions(request.signal));
      checkPage(output, output.Contents, output.NextContinuationToken);
      return output;
    });
    const objects = (page.Contents ?? []).map(({ Key = "", Size = 0 }) => ({
      key: Key.slice(root.length),
      size: Size,
    }));
    yield { objects: objects.sort((a, b) => compareKeys(a.key, b.key)), folders: foldersOf(page, root) };
    ContinuationToken = page.IsTruncated === true ? page.NextContinuationToken : undefined;
  } while (ContinuationToken !== undefined);
}

/** The folders include those that held no object at `timeMs`. */
export async function* pagesAsOf(connection: S3Connection, request: ListRequest, timeMs: number): AsyncIterable<Page> {
  const root = connection.options.prefix;
  let KeyMarker = request.after ? root + request.after : undefined;
  let VersionIdMarker: string | undefined;
  /** The newest version of each key up to `timeMs`. The versions of a page's last key may continue on the next page. */
  const chosen = new Map<string, Version>();
  do {
    const page = await connection.request("list the versions in", request.prefix, async (client) => {
      const command = new ListObjectVersionsCommand({ ...inputOf(connection, request), KeyMarker, VersionIdMarker });
      const output = await client.send(command, abortOptions(request.signal));
      checkPage(output, output.Versions ?? output.DeleteMarkers, output.NextKeyMarker);
      return output;
    });
    const versions = [
      ...(page.Versions ?? []).map((each) => ({ ...each, isDeletion: false })),
      ...(page.DeleteMarkers ?? []).map((each) => ({ ...each, Size: 0, isDeletion: true })),
    ];
    for (const { Key = "", Size = 0, VersionId, LastModified, isDeletion } of versions) {
      const key = Key.slice(root.length);
      const version = { key, size: Size, versionId: VersionId, timeMs: Number(LastModified), isDeletion };
      if (version.timeMs <= timeMs && supersedes(version, chosen.get(key))) chosen.set(key, version);
    }
    KeyMarker = page.IsTruncated === true ? page.NextKeyMarker : undefined;
    VersionIdMarker = page.NextVersionIdMarker || undefined;
    const complete = [...chosen.values()].filter(({ key }) => root + key !== KeyMarker);
    for (const { key } of complete) chosen.delete(key);
    const objects = complete.filter(({ isDeletion }) => !isDeletion).sort((a, b) => compareKeys(a.key, b.key));
    yield { objects, folders: foldersOf(page, root) };
  } while (KeyMarker !== undefined);
}

/** Times may be whole seconds. Within one, the newest version is listed first, and an object is preferred to its deletion. */
function supersedes(version: Version, other: Version | undefined): boolean {
  if (other === undefined || version.timeMs > other.timeMs) return true;
  return version.timeMs === other.timeMs && other.isDeletion;
}

function inputOf(connection: S3Connection, { prefix, isShallow }: ListRequest) {
  const { bucket: Bucket, prefix: root } = connection.options;
  return { Bucket, Prefix: root + prefix, Delimiter: isShallow ? "/" : undefined, MaxKeys: keysPerRequest(connection) };
}

interface PageOutput {
  readonly Name?: string | undefined;
  readonly IsTruncated?: boolean | undefined;
  readonly CommonPrefixes?: readonly { readonly Prefix?: string | undefined }[] | undefined;
}

function foldersOf({ CommonPrefixes = [] }: PageOutput, root: string): string[] {
  return CommonPrefixes.map(({ Prefix = "" }) => Prefix.slice(root.length));
}

/** The SDK reads an empty body or a web page as a listing without objects. */
function checkPage(page: PageOutput, rows: unknown, next: string | undefined): void {
  if ((page.IsTruncated ?? page.Name ?? page.CommonPrefixes ?? rows) === undefined)
    throw new ClassifiedError("the response is not an S3 listing", { isTransient: true, hasResponse: false });
  if (page.IsTruncated === true && !next)
    throw new ClassifiedError("the listing is truncated and names no next page", {
      isTransient: true,
      hasResponse: true,
    });
}
