/** For experimental features of Node.js, whose ExperimentalWarning would appear in the JSON log and in a tool's output. */
export function withoutWarnings<Result>(action: () => Result): Result {
  const emitWarning = process.emitWarning.bind(process);
  process.emitWarning = () => undefined;
  try {
    return action();
  } finally {
    process.emitWarning = emitWarning;
  }
}
