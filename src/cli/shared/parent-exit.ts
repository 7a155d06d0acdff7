/** Ends a child process with its parent, even after `kill -9`, which closes the parent's end of the child's standard input. */
export function exitWithParent(): void {
  process.stdin.once("close", () => process.kill(process.pid, "SIGTERM"));
  process.stdin.resume().unref();
}
