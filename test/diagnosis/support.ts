/** Runs `quorate doctor` and `quorate top` inside the test process, and provides a gRPC client with any user agent. */
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { expect } from "vitest";
import { program } from "../../src/cli/quorate/program.ts";
import type { Program } from "../../src/cli/shared/command.ts";
import type { Method } from "../../src/client/methods.ts";
import type { CheckName, Diagnosis, Finding, LoadReport } from "../../src/tools/diagnosis/types.ts";
import { runInProcess } from "../support/command-line.ts";
import { eventually } from "../support/eventually.ts";

export function quorate(...args: string[]): ReturnType<typeof run> {
  return run(program, args);
}

async function run(which: Program, args: string[]): Promise<{ exit: number; stdout: string; stderr: string }> {
  const { exit, stdout, stderr } = await runInProcess(which, ["--dial-timeout=20s", ...args]);
  return { exit, stdout: stdout.toString(), stderr: stderr.toString() };
}

export function doctor(endpoint: string, ...flags: string[]): Promise<Diagnosis & { exit: number }> {
  return diagnosisOf(program, endpoint, flags);
}

async function diagnosisOf(which: Program, endpoint: string, flags: string[]): Promise<Diagnosis & { exit: number }> {
  const { exit, stdout, stderr } = await run(which, ["doctor", "-w=json", `--endpoints=${endpoint}`, ...flags]);
  expect(stderr).toBe("");
  return { ...(JSON.parse(stdout) as Diagnosis), exit };
}

export async function top(endpoint: string, ...flags: string[]): Promise<LoadReport> {
  const { stdout, stderr } = await quorate("top", "-w=json", `--endpoints=${endpoint}`, ...flags);
  expect(stderr).toBe("");
  return JSON.parse(stdout) as LoadReport;
}

/**
 * Waits until doctor's findings of one check are exactly `expected`. Other checks are ignored: on a busy machine they may
 * rightly report the disk or the CPU.
 */
export function expectFindings(
  check: CheckName,
  expected: ExpectedFindings,
  endpoint: string,
  ...flags: string[]
): Promise<Diagnosis & { exit: number }> {
  return expectFindingsOf(program, check, expected, endpoint, flags);
}

export type ExpectedFindings = readonly Partial<Record<keyof Finding, unknown>>[];

export function expectFindingsOf(
  which: Program,
  check: CheckName,
  expected: ExpectedFindings,
  endpoint: string,
  flags: string[],
): Promise<Diagnosis & { exit: number }> {
  const attempt = async (): Promise<Diagnosis & { exit: number }> => {
    const diagnosis = await diagnosisOf(which, endpoint, flags);
    const findings = diagnosis.findings.filter((finding) => finding.check === check);
    expect(findings, JSON.stringify(diagnosis.findings)).toMatchObject(expected);
    for (const finding of findings) {
      const { severity } = finding;
      expectUsableSteps(finding);
      expect(diagnosis.exit).toBeGreaterThanOrEqual({ info: 0, warning: 1, critical: 2 }[severity]);
    }
    return diagnosis;
  };
  return eventually(`doctor reports ${check} as expected`, attempt, { pauseMs: 300 });
}

export function expectUsableSteps({ steps, commands }: Finding): void {
  const risks = steps.map(({ risk }) => ["none", "low", "disruptive", "destructive"].indexOf(risk));
  expect(risks).not.toEqual([]);
  expect(risks).toEqual(risks.toSorted((one, other) => one - other));
  for (const { action, host, consequence } of steps) expect([action, host, consequence]).not.toContain("");
  const script = commands.join("\n");
  expect(script).not.toMatch(/\.\.\.|[ =][A-Z]+_(DIR|URL|ID|FILE|PORT|CERT|POINT)\b| (PID|REVISION)\b/);
  expect(script).not.toMatch(/member remove|member replace(?!.* --dry-run)/);
  expect(spawnSync("bash", ["-n", "-c", script]).status, script).toBe(0);
}

export function expectHealthy(endpoint: string, ...flags: string[]): Promise<Diagnosis> {
  return eventually("doctor finds no problem", async () => {
    const diagnosis = await doctor(endpoint, "--window=1s", ...flags);
    expect(diagnosis.findings.filter(({ severity }) => severity !== "info")).toEqual([]);
    expect(diagnosis).toMatchObject({ exit: 0, hasQuorum: true });
    return diagnosis;
  });
}

export class NamedClient {
  readonly #session: ClientHttp2Session;
  readonly #headers: Record<string, string>;

  /** @param userAgent - one character per byte. */
  constructor(endpoint: string, userAgent: string, token?: string) {
    this.#session = connect(endpoint).on("error", () => undefined);
    this.#headers = { "user-agent": userAgent, ...(token === undefined ? {} : { token }) };
  }

  /** Sends one message. The response is not read until the caller does. */
  open<Request, Response>(method: Method<Request, Response>, fields: object): ClientHttp2Stream {
    const grpc = { ":method": "POST", ":path": method.path, "content-type": "application/grpc", te: "trailers" };
    const stream = this.#session.request({ ...grpc, ...this.#headers }).on("error", () => undefined);
    const message = method.request.encode(method.request.fromPartial(fields as never)).finish();
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    stream.write(Buffer.concat([prefix, message]));
    return stream;
  }

  async call<Request, Response>(method: Method<Request, Response>, fields: object): Promise<void> {
    await once(this.open(method, fields).end().resume(), "close");
  }

  close(): void {
    this.#session.destroy();
  }
}
