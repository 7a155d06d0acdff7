/** The transitions. Each brings the probed member into a state, has the calls made, and keeps the state for a while. */
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../support/eventually.ts";
import type { Cluster, Member } from "./cluster.ts";
import { pipelinePuts } from "./pipelined-puts.ts";
import type { Trial } from "./trial.ts";

export interface State {
  /** The role of the probed member before the transition. */
  readonly role: "leader" | "follower" | "learner";
  /** The probed member's election timeout is long, so that all calls arrive before it notices the fault. */
  readonly isUnaware?: boolean;
  /** The other members need no election. */
  readonly keepsLeader?: boolean;
  readonly flags?: readonly string[];
  /** Matches `CALL/TRANSPORT` of the calls that are not made. */
  readonly without?: RegExp;
  /** The cluster is healed afterwards. */
  readonly play: (trial: Trial, cluster: Cluster) => Promise<void>;
}

const until = (what: string, condition: () => boolean | Promise<boolean>): Promise<true> =>
  eventually(what, condition, { limitMs: 20_000, pauseMs: 50 });

const losesLeader = (cluster: Cluster): Promise<true> =>
  until("the member has no leader", async () => (await cluster.leaderAt(cluster.probed)) === undefined);

const othersElect = (cluster: Cluster, former: Member): Promise<true> =>
  until("another member leads", async () => ![undefined, former].includes(await cluster.leaderAt(cluster.third)));

/** The calls wait beyond the request timeout, or the fault ends after the short deadline and before that timeout. */
type Duration = "lasts" | "heals";

const hold = (trial: Trial, duration: Duration): Promise<void> =>
  duration === "lasts" ? trial.outlastRequests() : trial.outlastDeadlines();

/** Whether a stream outlives a few seconds without a leader depends on the phase of a timer. */
const racesWithHealing = /^standing-.*require-leader/;

const partitioned = (role: "leader" | "follower", duration: Duration): State => ({
  role,
  keepsLeader: role === "follower",
  ...(duration === "heals" ? { without: racesWithHealing } : {}),
  async play(trial, cluster) {
    await cluster.network.run("partition");
    await Promise.all([losesLeader(cluster), othersElect(cluster, cluster.probed)]);
    await trial.advance();
    await trial.probe();
    await hold(trial, duration);
  },
});

const unaware = (role: "leader" | "follower", duration: Duration): State => ({
  role,
  keepsLeader: role === "follower",
  isUnaware: true,
  without: racesWithHealing,
  async play(trial, cluster) {
    await cluster.network.run("partition");
    // Until its leader lease ends, a leader may act as if it had a quorum.
    await sleep(1000);
    await trial.probe("follows");
    await othersElect(cluster, cluster.probed);
    await trial.advance();
    await hold(trial, duration);
  },
});

async function loseQuorum(cluster: Cluster): Promise<void> {
  await Promise.all([cluster.stop(cluster.second, "SIGKILL"), cluster.stop(cluster.third, "SIGKILL")]);
  await losesLeader(cluster);
}

/** The member knows the leader of a later term, but has not received that term's entries. */
async function probeLagging(trial: Trial, cluster: Cluster, duration: Duration): Promise<void> {
  await until("the member follows the new leader", async () => {
    return (
      (await cluster.network.run("backlog")) > 50_000 && (await cluster.leaderAt(cluster.probed)) === cluster.third
    );
  });
  await trial.probe("follows");
  await hold(trial, duration);
}

/** Takes a minute on a throttled connection. A leader sends it again after each heartbeat. */
const largePut = { key: "large", value: { $length: 80_000 } };

const catchingUp = (duration: Duration): State => ({
  role: "follower",
  async play(trial, cluster) {
    await cluster.network.run("throttle", /\/raft\/stream\/msgapp/);
    await cluster.second.client.call("KV/Put", largePut);
    await cluster.lead(cluster.third);
    await trial.advance();
    await probeLagging(trial, cluster, duration);
  },
});

const stopping = (role: "leader" | "follower", without: RegExp): State => ({
  role,
  keepsLeader: role === "follower",
  without,
  async play(trial, cluster) {
    await trial.advance();
    await cluster.probed.client.call("KV/Range", { key: "any" });
    const exit = cluster.stop(cluster.probed, "SIGTERM");
    await sleep(1000);
    await trial.probe("absent");
    await Promise.all([exit, trial.outlastDeadlines()]);
  },
});

export const states: Readonly<Record<string, State>> = {
  starting: {
    role: "follower",
    without: /^standing/,
    async play(trial, cluster) {
      await cluster.stop(cluster.probed, "SIGKILL");
      await cluster.lead(cluster.third);
      await trial.advance();
      await cluster.network.run("partition");
      await cluster.launch(cluster.probed);
      await cluster.probed.process?.waitForLine("serving peer traffic");
      await trial.probe("absent");
      await trial.outlastDeadlines();
    },
  },
  "catching-up-log": catchingUp("lasts"),
  "catching-up-log-heals": catchingUp("heals"),
  "catching-up-snapshot": {
    role: "follower",
    isUnaware: true,
    flags: ["--snapshot-count=100", "--snapshot-catchup-entries=50"],
    without: racesWithHealing,
    async play(trial, cluster) {
      await cluster.network.run("partition");
      await cluster.second.client.call("KV/Put", largePut);
      for (let round = 0; round < 10; round++) {
        await Promise.all(Array.from({ length: 30 }, () => cluster.second.client.call("KV/Put", { key: "filler" })));
      }
      await cluster.lead(cluster.third);
      await trial.advance();
      await cluster.network.run("throttle", /\/raft\/snapshot/);
      await cluster.network.run("reconnect");
      await probeLagging(trial, cluster, "lasts");
    },
  },
  "partitioned-leader": partitioned("leader", "lasts"),
  "partitioned-leader-heals": partitioned("leader", "heals"),
  "partitioned-follower": partitioned("follower", "lasts"),
  "partitioned-follower-heals": partitioned("follower", "heals"),
  "unaware-leader": unaware("leader", "lasts"),
  "unaware-leader-heals": unaware("leader", "heals"),
  "unaware-follower": unaware("follower", "lasts"),
  "no-quorum": {
    role: "follower",
    async play(trial, cluster) {
      await loseQuorum(cluster);
      await trial.probe();
      await trial.outlastRequests();
    },
  },
  learner: {
    role: "learner",
    keepsLeader: true,
    async play(trial) {
      await trial.probe();
      await trial.outlastDeadlines();
    },
  },
  // Without TLS, upstream starts to drain gRPC only when its JSON calls have ended, so new calls are made separately.
  "stopping-leader": stopping("leader", /^(?!standing)/),
  "stopping-follower": stopping("follower", /^(?!standing)/),
  "stopping-new-calls": stopping("follower", /^standing.*json/),
  "stopping-no-quorum": {
    role: "follower",
    without: racesWithHealing,
    async play(trial, cluster) {
      await loseQuorum(cluster);
      await trial.probe();
      await trial.outlastDeadlines();
      await cluster.stop(cluster.probed, "SIGTERM");
    },
  },
  "killed-leader": {
    role: "follower",
    isUnaware: true,
    without: racesWithHealing,
    async play(trial, cluster) {
      cluster.second.process?.signal("SIGSTOP");
      await trial.probe("follows");
      await trial.outlastDeadlines();
      await cluster.stop(cluster.second, "SIGKILL");
      await othersElect(cluster, cluster.second);
    },
  },
  "pipelined-puts": { role: "follower", without: /./, play: pipelinePuts },
};
