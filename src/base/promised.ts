/**
 * Wraps a callback-style call in a promise, for code outside the hot path.
 *
 * @param call - starts the operation and calls `done` once, with an error or the result.
 */
export function promised<Result = void>(
  call: (done: (error: Error | undefined, result?: Result) => void) => void,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    call((error, result) => (error === undefined ? resolve(result as Result) : reject(error)));
  });
}
