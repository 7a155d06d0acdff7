/** Runs `quorate backup follow` beside each member of a control plane. */
import { join } from "node:path";
import { expect } from "vitest";
import { Metrics } from "../../src/base/metrics-reader.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, ServerProcess } from "../support/process.ts";
import { clientFlags } from "../support/tls-member.ts";
import type { ControlPlane } from "./control-plane.ts";

const patience = { limitMs: 120_000, pauseMs: 250 };

/** The caller kills the followers. */
export async function startFollowers(plane: ControlPlane) {
  const { members } = plane;
  const repository = join(plane.folder, "repository");
  const followers = (await freePorts(members.endpoints.length)).map((port, index) => {
    const flags = [
      "backup",
      "follow",
      `--data-dir=${members.dataDirOf(index)}`,
      `--endpoints=${members.endpoints[index]}`,
      ...clientFlags(members.authority, members.client),
      "--dial-timeout=30s",
      "--command-timeout=30s",
      `--dir=${repository}`,
      `--work-dir=${join(plane.folder, `follower-${index}`)}`,
      `--listen=127.0.0.1:${port}`,
    ];
    return ServerProcess.spawn({ command: program("quorate"), flags, env: {}, port, peerUrl: "" });
  });

  /** Writes a key, and waits until it is restorable. @returns its revision. */
  async function backedUp(): Promise<string> {
    const { revision } = (await members.call(0, "kv/put", { key: btoa("marker") })).header;
    const hasIt = async ({ endpoint }: ServerProcess): Promise<void> => {
      const metrics = new Metrics(await (await fetch(`${endpoint}/metrics`)).text());
      expect(metrics.value("quorate_backup_window_end_revision")).toBeGreaterThanOrEqual(Number(revision));
    };
    await eventually(
      `revision ${revision} is restorable`,
      () => Promise.any(followers.map(hasIt)).then(() => true),
      patience,
    ).catch((cause: unknown) =>
      Promise.reject(new Error(followers.flatMap(({ lines }) => lines).join("\n"), { cause })),
    );
    return revision;
  }

  return { repository, followers, backedUp };
}
