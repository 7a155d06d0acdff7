/**
 * A file contains bytes that neither quorate nor etcd wrote. The caller must not serve data from it or repair it
 * silently.
 */
export class CorruptionError extends Error {
  override readonly name = "CorruptionError";
  readonly path: string;
  /** The byte offset of the corruption; undefined if it has no single location. */
  readonly offset: number | undefined;

  /**
   * @param problem - what was found and what was expected.
   * @param advice - what the operator can do next.
   */
  constructor(location: { path: string; offset?: number }, problem: string, advice?: string, options?: ErrorOptions) {
    const where = location.offset === undefined ? location.path : `${location.path}, offset ${location.offset}`;
    super(`${where}: ${problem}${advice === undefined ? "" : `; ${advice}`}`, options);
    this.path = location.path;
    this.offset = location.offset;
  }
}

/** @returns undefined if `read` finds corrupt data or malformed JSON. */
export function unlessCorrupt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof CorruptionError || error instanceof SyntaxError) return undefined;
    throw error;
  }
}
