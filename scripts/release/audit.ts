/** The audit of the bundled libraries. `npm audit` has the same exit code for an advisory and for an unreachable service. */
import { attempt, npm } from "./command.ts";

interface Report {
  readonly vulnerabilities?: object;
  /** The error of the request to the advisory service. */
  readonly message?: string;
}

/** @returns why no advisory service answered, or undefined if the audit passed. @throws {Error} on an advisory. */
export function audit(): string | undefined {
  const { succeeded, stdout, stderr } = attempt(
    npm("run", "--silent", "audit:bundled", "--", "--json", "--offline=false"),
  );
  if (!stdout.trimStart().startsWith("{")) throw new Error(`the audit did not run:\n${stdout}${stderr}`);
  const { vulnerabilities, message } = JSON.parse(stdout) as Report;
  if (vulnerabilities === undefined) {
    if (message === undefined) throw new Error(`the audit did not run:\n${stdout}${stderr}`);
    return `NOT AUDITED: no advisory service is reachable (${message})`;
  }
  const affected = Object.keys(vulnerabilities);
  if (affected.length > 0 || !succeeded)
    throw new Error(`there are advisories for ${affected.join(", ")}; \`npm run audit:bundled\` lists them`);
  return undefined;
}
