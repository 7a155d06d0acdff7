/** `etcd_network_*`: peer connections and traffic, and failures of client streams. */
import type { Histogram } from "../../base/histogram.ts";
import { formatId } from "../../membership/member.ts";
import type { Member } from "../../server/contract/member.ts";
import type { SecondClusterPeer } from "../../server/contract/second-cluster.ts";
import type { Services } from "../../server/services/register.ts";
import type { Distribution, MetricsRegistry, Sample } from "./registry.ts";

type PeerCounters = ReturnType<Member["peerMetrics"]["of"]>;

export interface NetworkMetricsSources {
  readonly member: Member;
  readonly services: Services;
  /** Undefined on a member without auto-join. */
  readonly autoJoin?: { secondClusterPeers(): readonly SecondClusterPeer[] } | undefined;
}

export function registerNetworkMetrics(
  registry: MetricsRegistry,
  { member, services, autoJoin }: NetworkMetricsSources,
): void {
  const local = formatId(member.memberId);
  const link = (remote: bigint): Record<string, string> => ({ Local: local, Remote: formatId(remote) });
  const peers = (): [bigint, PeerCounters][] => [...member.peerMetrics.peers];
  registry.gauge("etcd_network_known_peers", "The current number of known peers.", () =>
    member.membership.members().map(({ id }) => ({ labels: link(id), value: 1 })),
  );
  registry.gauge("etcd_network_active_peers", "The current number of active peer connections.", () =>
    peers()
      .filter(([, { active, disconnects }]) => active + disconnects > 0)
      .map(([id, { active }]) => ({ labels: link(id), value: active })),
  );
  registry.gauge(
    "quorate_network_isolated_peers",
    "1 for each running peer that is isolated because its history differs, whether or not it is a member.",
    () => member.integrity.isolatedMemberIds.map((id) => ({ labels: link(id), value: 1 })),
  );
  registry.gauge(
    "quorate_network_duplicate_peers",
    "1 for each peer whose ID a second process uses, with the peer URLs that this process advertises.",
    () =>
      peers()
        .filter(([, { duplicate }]) => duplicate !== undefined && duplicate.untilMs > member.platform.clock.monotonic())
        .map(([id, { duplicate }]) => ({
          labels: { ...link(id), urls: duplicate?.peerUrls.join(",") ?? "" },
          value: 1,
        })),
  );
  registry.counter("etcd_network_disconnected_peers_total", "The total number of disconnected peers.", () =>
    peers()
      .filter(([, { disconnects }]) => disconnects > 0)
      .map(([id, { disconnects }]) => ({ labels: link(id), value: disconnects })),
  );
  registry.gauge(
    "quorate_network_second_cluster_peers",
    "With auto-join, 1 for each running member of another cluster of this deployment. Its state is serving, waiting or no-quorum.",
    () =>
      (autoJoin?.secondClusterPeers() ?? []).map((peer) => ({
        labels: {
          local_cluster_id: formatId(member.clusterId),
          remote_cluster_id: formatId(peer.clusterId),
          remote_member: peer.member,
          remote_state: peer.state,
        },
        value: 1,
      })),
  );
  registry.counter(
    "etcd_network_server_stream_failures_total",
    "The total number of stream failures from the local server.",
    () => [...services.metrics.streamFailures].map(([API, value]) => ({ labels: { API, Type: "receive" }, value })),
  );
  /** One sample per peer for which `isUsed` is positive. Gauges that can return to zero pass their own `isUsed`. */
  const samplesPerPeer =
    (label: "To" | "From", read: (counters: PeerCounters) => number, isUsed = read) =>
    (): Sample[] =>
      peers()
        .filter(([, counters]) => isUsed(counters) > 0)
        .map(([id, counters]) => ({ labels: { [label]: formatId(id) }, value: read(counters) }));
  const histogramsPerPeer = (label: "To" | "From", read: (counters: PeerCounters) => Histogram) => (): Distribution[] =>
    peers()
      .map(([id, counters]) => ({ labels: { [label]: formatId(id) }, histogram: read(counters) }))
      .filter(({ histogram }) => histogram.count > 0);
  const counter = (name: string, help: string, label: "To" | "From", read: (counters: PeerCounters) => number): void =>
    registry.counter(`etcd_network_${name}`, help, samplesPerPeer(label, read));
  const histogram = (
    name: string,
    help: string,
    label: "To" | "From",
    read: (counters: PeerCounters) => Histogram,
  ): void => registry.histogram(`etcd_network_${name}`, help, histogramsPerPeer(label, read));
  counter("peer_sent_bytes_total", "The total number of bytes sent to peers.", "To", (peer) => peer.sentBytes);
  counter(
    "peer_received_bytes_total",
    "The total number of bytes received from peers.",
    "From",
    (peer) => peer.receivedBytes,
  );
  counter(
    "peer_sent_failures_total",
    "The total number of send failures from peers.",
    "To",
    (peer) => peer.sendFailures,
  );
  counter(
    "peer_received_failures_total",
    "The total number of receive failures from peers.",
    "From",
    (peer) => peer.receiveFailures,
  );
  counter("snapshot_send_success", "Total number of successful snapshot sends", "To", (peer) => peer.snapshotsSent);
  counter(
    "snapshot_send_failures",
    "Total number of snapshot send failures",
    "To",
    (peer) => peer.snapshotSendFailures,
  );
  counter(
    "snapshot_receive_success",
    "Total number of successful snapshot receives",
    "From",
    (peer) => peer.snapshotsReceived,
  );
  counter(
    "snapshot_receive_failures",
    "Total number of snapshot receive failures",
    "From",
    (peer) => peer.snapshotReceiveFailures,
  );
  registry.gauge(
    "etcd_network_snapshot_send_inflights_total",
    "Total number of inflight snapshot sends",
    samplesPerPeer(
      "To",
      (peer) => peer.snapshotsSending,
      (peer) => peer.snapshotsSending + peer.snapshotsSent + peer.snapshotSendFailures,
    ),
  );
  registry.gauge(
    "etcd_network_snapshot_receive_inflights_total",
    "Total number of inflight snapshot receives",
    samplesPerPeer(
      "From",
      (peer) => peer.snapshotsReceiving,
      (peer) => peer.snapshotsReceiving + peer.snapshotsReceived + peer.snapshotReceiveFailures,
    ),
  );
  registry.gauge(
    "quorate_network_snapshot_backoff_seconds",
    "The delay after the last rejected snapshot, until the member makes progress. It doubles with each rejection.",
    samplesPerPeer("From", (peer) => peer.snapshotBackoffSeconds),
  );
  histogram(
    "peer_round_trip_time_seconds",
    "Round-Trip-Time histogram between peers",
    "To",
    (peer) => peer.roundTripSeconds,
  );
  histogram(
    "snapshot_send_total_duration_seconds",
    "Total latency distributions of v3 snapshot sends",
    "To",
    (peer) => peer.snapshotSendSeconds,
  );
  histogram(
    "snapshot_receive_total_duration_seconds",
    "Total latency distributions of v3 snapshot receives",
    "From",
    (peer) => peer.snapshotReceiveSeconds,
  );
}
