/** An audit sink in memory that can fail or hang, and the parsing of records. */
import type { AuditSink } from "../../src/audit/queue.ts";

export type AuditRecord = Record<string, unknown>;

export function parseRecords(text: string): AuditRecord[] {
  // The last line is empty, or is still being written.
  return text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line) as AuditRecord);
}

export class MemorySink implements AuditSink {
  text = "";
  writes = 0;
  syncs = 0;
  state: "working" | "failing" | "hung" = "working";

  get records(): AuditRecord[] {
    return parseRecords(this.text);
  }

  async write(lines: Uint8Array): Promise<number> {
    if (this.state === "hung") await new Promise(() => undefined);
    if (this.state === "failing") throw new Error("ENOSPC");
    this.writes++;
    this.text += Buffer.from(lines).toString("latin1");
    return lines.length;
  }

  async sync(): Promise<void> {
    this.syncs++;
  }

  async close(): Promise<void> {}
}
