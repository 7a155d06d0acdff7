/**
 * Upstream etcdctl and etcdutl replay the recorded scenes against quorate and against the upstream server of their
 * release. Every command must produce the same output and exit code.
 *
 * Environment: QUORATE_TEST_SCENES, a comma-separated list of scenes; default all.
 */
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { comparable, type Comparable } from "../etcdctl-transcripts/normalize.ts";
import { replay } from "../etcdctl-transcripts/replay.ts";
import { readTranscript, type Step } from "../etcdctl-transcripts/transcript.ts";
import { program, root } from "../support/process.ts";
import { upstreamEtcd, releasesOr, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const fixtures = join(root, "test/fixtures/transcripts/etcdctl");
const everyScene = ["kv", "txn", "watch", "lease", "lease-empty", "endpoint-maintenance", "member", "general"];
const scenes = process.env["QUORATE_TEST_SCENES"]?.split(",") ?? everyScene;

describe.each(releasesOr("3.6"))("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "etcdctl against quorate"), () => {
    test.each(scenes)("scene %s", async (name) => {
      const { etcd, etcdctl, etcdutl } = requireUpstreamEtcd(release);
      const transcript = readTranscript(join(fixtures, `${name}.jsonl.gz`));
      const [quorate, upstream] = await Promise.all(
        [{ etcd: program("etcd"), serverFlags: release === "3.7" ? ["--quorate-etcd-version=3.7"] : [] }, { etcd }].map(
          (server) => replay(transcript, { ...server, etcdctl, etcdutl }, shouldReplay),
        ),
      );
      const differing = quorate.flatMap(({ step, observed, variables }, index) => {
        const quorateOutput = normalize(comparable(step, observed, variables));
        const upstreamOutput = normalize(comparable(step, upstream[index].observed, upstream[index].variables));
        const label = `step ${step.n}: ${(step.argv ?? []).join(" ")}`;
        return isEqual(quorateOutput, upstreamOutput)
          ? []
          : [{ label, quorate: quorateOutput, upstream: upstreamOutput }];
      });
      expect(differing).toEqual([]);
    });
  });
});

/** Masks the server version, and the stack trace of a Go client panic, which contains addresses. */
function normalize({ exit, stdout, stderr }: Comparable): Comparable {
  return {
    exit,
    stdout: stdout.replace(/\b3\.[567]\.(\d+\b|<PATCH>)/g, "<VERSION>"),
    stderr: stderr.includes("\ngoroutine ") ? "panic" : stderr,
  };
}

/** Skips server starts and stops and membership changes, which need a cluster. Usage errors (128) never reach a server. */
function shouldReplay({ kind, argv = [], exit }: Step): boolean {
  if (kind === "server") return false;
  return argv[0] !== "member" || argv[1] === "list" || exit === 128;
}

function isEqual(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}
