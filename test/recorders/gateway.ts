/** Records an HTTP transcript again. */
import { basename, dirname } from "node:path";
import { methods } from "../../src/client/methods.ts";
import { replay } from "../gateway-transcripts/replay.ts";
import { readScene } from "../gateway-transcripts/transcript.ts";
import { withClient } from "../support/client.ts";
import { defaultTimeoutMs, freePorts } from "../support/process.ts";
import { withNewMember } from "./new-member.ts";
import { packLines, readLines, without, type Recorder } from "./recorder.ts";

/** Notes on the old response that no test reads. The replay replaces all other response fields. */
const staleFields = ["upstream_form", "chunks", "fields"];

export const recordGateway: Recorder = async (path, upstream) => {
  const scene = readScene(basename(path, ".jsonl.gz"), dirname(path));
  const { name, client, peer, token, flags } = scene.server;
  const metrics = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  const args = [
    `--name=${name}`,
    `--advertise-client-urls=${client}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=${name}=${peer}`,
    `--initial-cluster-token=${token}`,
    ...flags.map((flag, at) => (flags[at - 1] === "--listen-metrics-urls" ? metrics : flag)),
  ];
  const { differences, observed } = await withNewMember(upstream, args, async ({ endpoint, peerUrl }) => {
    // The recordings list etcd_server_client_requests_total, which appears with the first gRPC call.
    await withClient(endpoint, (grpc) => grpc.call(methods.status, {}, { timeoutMs: defaultTimeoutMs }));
    return replay(scene, { client: endpoint, peer: peerUrl, metrics });
  });
  const steps = scene.steps.map((step) => ({ ...without(step, staleFields), ...observed.get(step.n) }));
  return {
    contents: packLines(readLines(path).header, upstream, steps),
    differences: differences.map(({ step, ...rest }) => ({ step: step.n, ...rest })),
  };
};
