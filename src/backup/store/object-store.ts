/** The storage under a backup repository: immutable objects with `/`-separated keys. No operation is conditional. */

export interface ObjectStore {
  /** For messages: a path or an `s3://` URL, without a trailing slash. */
  readonly url: string;
  /**
   * Durable when the promise resolves. An interrupted write leaves no object.
   *
   * @param retry - repeats a single request of an upload that takes several.
   */
  put(key: string, body: ObjectBody, signal?: AbortSignal, retry?: Retry): Promise<void>;
  /** Rejects if the store would deny a {@link put}, and creates no object. Absent if the caller can find that out itself. */
  checkPut?(key: string): Promise<void>;
  /** @throws {MissingObjectError} from the iteration. */
  get(key: string, signal?: AbortSignal): AsyncIterable<Uint8Array>;
  /** As {@link get}, without the first `position` bytes. Absent if the store gains nothing by skipping them. */
  getFrom?(key: string, position: number, signal?: AbortSignal): AsyncIterable<Uint8Array>;
  /** The objects below `folder` in key order, with bounded memory. `folder` is empty or ends in `/`. */
  list(folder: string, options?: ListOptions): AsyncIterable<ObjectInfo>;
  /** The sorted names directly below `folder`. Folder names end in `/`. */
  children(folder: string, signal?: AbortSignal): Promise<string[]>;
  /** Succeeds if the object does not exist. */
  remove(key: string, signal?: AbortSignal): Promise<void>;
  /** Deletes the objects in any order, in as few requests as possible. After a failure, some may remain. */
  removeAll(keys: readonly string[], signal?: AbortSignal): Promise<void>;
  close(): void;
}

export type Retry = <Result>(request: () => Promise<Result>) => Promise<Result>;

export interface ListOptions {
  /** Only keys that sort after this one. */
  readonly after?: string | undefined;
  /** Only objects directly in the folder whose names start with this text. No subfolder is read. */
  readonly namePrefix?: string | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ObjectInfo {
  readonly key: string;
  readonly size: number;
}

export interface ObjectBody {
  readonly size: number;
  /** Returns exactly `length` bytes, which the caller may keep. */
  read(position: number, length: number): Promise<Uint8Array>;
}

export class MissingObjectError extends Error {
  override readonly name = "MissingObjectError";

  constructor(url: string, key: string) {
    super(`${url}/${key} is missing`);
  }
}

/** A request failed. Unlike {@link MissingObjectError}, this says nothing about the object. */
export class StoreError extends Error {
  override readonly name = "StoreError";
  /** Whether the same request may succeed later: throttling, a server error, a timeout or a lost connection. */
  readonly isTransient: boolean;
  /** False if the store may not have been reached, as with a mistyped endpoint. */
  readonly hasResponse: boolean;

  constructor(message: string, isTransient: boolean, hasResponse = true) {
    super(message);
    this.hasResponse = hasResponse;
    this.isTransient = isTransient;
  }
}

/** Whether the store rejected the request for a reason that a retry does not change, such as a permission or a disabled key. */
export function isPermanent(error: unknown): error is StoreError {
  return error instanceof StoreError && !error.isTransient;
}

/** For `catch`, where a rejected read has a substitute. */
export function unlessPermanent(error: unknown): undefined {
  if (!isPermanent(error)) throw error;
  return undefined;
}
