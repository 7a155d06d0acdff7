/** Runs a profile's `credential_process` for the AWS SDK, in place of Node.js's `exec`. */
import { exec, type ExecOptions } from "node:child_process";

/** Long enough for a program that asks its user to log in. */
export const processTimeoutMs = 120_000;

/** The SDK would wait forever for a process that hangs. */
export function runCredentialProcess(
  command: string,
  options: ExecOptions,
  done: (error: unknown, output: { stdout: string }) => void,
): void {
  exec(command, { ...options, encoding: "utf8", timeout: processTimeoutMs, killSignal: "SIGKILL" }, (error, stdout) =>
    done(error, { stdout: withoutUnreadableExpiration(stdout) }),
  );
}

/** The SDK rejects a date that JavaScript cannot parse, even in ISO 8601. Without one, the keys are used until S3 rejects them. */
function withoutUnreadableExpiration(output: string): string {
  try {
    const { Expiration, ...rest } = JSON.parse(output.trim()) as { Expiration: string };
    return Number.isNaN(new Date(Expiration).getTime()) ? JSON.stringify(rest) : output;
  } catch {
    // The SDK reports invalid JSON.
    return output;
  }
}
