/** Forty minutes in a cluster of three, and every alert that fires at any time during them. */
import { perMinute, type Series, steady } from "./alert-cases.ts";

export interface Scenario {
  readonly name: string;
  readonly series: Series;
  /** Without the prefix `Quorate`. */
  readonly alerts: readonly string[];
}

const minutes = 41;
const metrics = (id: string): Record<string, (minute: number) => number> => ({
  [`etcd_server_id{instance="${id}", server_id="${id}"}`]: () => 1,
  [`etcd_server_proposals_applied_total{instance="${id}"}`]: (minute) => 100 * minute,
  [`etcd_server_proposals_committed_total{instance="${id}"}`]: (minute) => 100 * minute,
  [`etcd_server_proposals_pending{instance="${id}"}`]: () => 1,
});

const link = (from: string, to: string): string =>
  `etcd_network_active_peers{instance="${from}", Local="${from}", Remote="${to}"}`;

/** Repeats the last character up to the end. */
function lasting(pattern: string): string {
  return pattern.padEnd(minutes, pattern.at(-1));
}

/**
 * @param members - by ID, one character a minute: `+` healthy, `s` starting, `-` down, `?` not in service discovery, and a
 *   space for not in the membership either.
 */
function cluster(members: Readonly<Record<string, string>>): Series {
  const series: Record<string, string> = {};
  for (const [id, pattern] of Object.entries(members)) {
    const states = lasting(pattern);
    const add = (selector: string, present: string, value: (minute: number) => number | undefined): void => {
      const values = states.split("").map((state, minute) => (present.includes(state) ? value(minute) : undefined));
      series[selector] = values.map((one) => one ?? "stale").join(" ");
    };
    add(`up{instance="${id}"}`, "+s-", (minute) => Number(states[minute] !== "-"));
    add(`etcd_server_has_leader{instance="${id}"}`, "+s", (minute) => Number(states[minute] === "+"));
    add(`process_start_time_seconds{instance="${id}"}`, "+s", (minute) => 60 * states.lastIndexOf("-", minute));
    for (const [selector, value] of Object.entries(metrics(id))) add(selector, "+", value);
    for (const [peer, other] of Object.entries(members)) {
      const selector = `etcd_network_known_peers{instance="${id}", Local="${id}", Remote="${peer}"}`;
      add(selector, "+", (minute) => (lasting(other)[minute] === " " ? undefined : 1));
      if (peer === id) continue;
      const isActive = (minute: number): number | undefined =>
        lasting(other)
          .slice(0, minute + 1)
          .includes("+")
          ? Number(lasting(other)[minute] === "+")
          : undefined;
      add(link(id, peer), "+", isActive);
    }
  }
  return series;
}

function scenario(name: string, members: Record<string, string>, alerts: string[] = [], more: Series = {}): Scenario {
  return { name, series: { ...cluster({ a: "+", b: "+", c: "+", ...members }), ...more }, alerts };
}

/** A job of backup followers, with the lag of each. */
function followers(name: string, alerts: string[], ...lags: string[]): Scenario {
  const series = Object.fromEntries(lags.map((lag, at) => [`quorate_backup_lag_seconds{instance="f${at}"}`, lag]));
  return { name, series, alerts };
}

/** The indexes of these members stop after ten minutes. */
function stalled(...ids: string[]): Series {
  return Object.fromEntries(
    ids.flatMap((id) =>
      ["applied", "committed"].map((index) => [
        `etcd_server_proposals_${index}_total{instance="${id}"}`,
        "0+100x10 1000+0x29",
      ]),
    ),
  );
}

const failures = 'etcd_server_proposals_failed_total{instance="a"}';
const hungDisk = (id: string): Series => ({
  [`quorate_server_disk_wait_seconds{instance="${id}"}`]: "0+0x10 60+60x29",
});

const followerLink = (values: string): Series => ({ [link("b", "c")]: values, [link("c", "b")]: values });

/** Member `a` leads at the end. Each of `ids` counts six leader changes. */
function leaderChanges(...ids: string[]): Series {
  return Object.fromEntries(
    ["a", "b", "c"].flatMap((id) => [
      [`etcd_server_leader_changes_seen_total{instance="${id}"}`, ids.includes(id) ? "1+0x19 2+1x5 7+0x14" : steady(1)],
      [`etcd_server_is_leader{instance="${id}"}`, steady(Number(id === "a"))],
    ]),
  );
}

/** The bytes in use by member, of a quota of 1,000. */
function databases(sizes: Readonly<Record<string, string>>): Series {
  return Object.fromEntries(
    Object.entries(sizes).flatMap(([id, values]) => [
      [`etcd_mvcc_db_total_size_in_use_in_bytes{instance="${id}"}`, values],
      [`etcd_server_quota_backend_bytes{instance="${id}"}`, steady(1_000)],
    ]),
  );
}

export const scenarios: readonly Scenario[] = [
  scenario("healthy", {}, [], { [failures]: steady(0) }),
  scenario(
    "two rolling restarts",
    { a: "++-s+++++++++-s+", b: "+++++--s++++++++-+", c: "+++++++++-s++++++++--+" },
    [],
    {
      [failures]: "0+0x1 50+0x2 100+0x3 150+0x3 200+0x2 250+0x2 300+0x21",
    },
  ),
  scenario("a rolling restart of pods", { a: "++??s+", b: "++++++??s+", c: "++++++++++???+" }),
  scenario("a replacement that removes first", { c: "+++++ ", d: "       ?????ss+" }),
  scenario("a replacement that adds first", { c: "+++++++++++++++ ", d: "     ????s+" }),
  scenario("a few scrapes time out", {}, [], { 'up{instance="c"}': "1+0x6 0 ".repeat(5) + "1" }),
  scenario("a member is often unreachable", {}, ["MemberFlapping"], {
    'up{instance="c"}': "1 1 0 0 ".repeat(10) + "1",
  }),
  scenario("a member is down", { c: "+++-" }, ["MemberDown"]),
  scenario("a member never finishes starting", { c: "+++-s" }, ["MemberWithoutLeader"]),
  scenario("a member leaves discovery", { c: "+++?" }, ["MemberMissing"]),
  scenario("of five, one is down and one leaves discovery", { d: "+++-", e: "+++?" }, ["MemberDown", "MemberMissing"]),
  scenario("all members leave discovery", { a: "+++?", b: "+++?", c: "+++?" }, ["ClusterMissing"]),
  scenario("a crash loop", { c: "+++" + "s--".repeat(12) + "s-" }, ["MemberFlapping"]),
  scenario("a crash loop that leaves discovery", { c: "+++" + "s?-".repeat(12) + "s-" }, ["MemberFlapping"]),
  scenario("one follower's disk hangs", {}, ["DiskStalled", "MemberLagging"], { ...stalled("c"), ...hungDisk("c") }),
  scenario("both followers' disks hang", {}, ["DiskStalled", "ProposalsFailing", "WritesStalled"], {
    ...stalled("a", "b", "c"),
    ...hungDisk("b"),
    ...hungDisk("c"),
    [failures]: perMinute(1),
  }),
  scenario("a commit hangs while writes succeed", {}, ["DiskStalled"], {
    'quorate_server_commit_age_seconds{instance="c"}': "0+0x10 60+60x29",
  }),
  scenario("the link between the followers breaks", {}, ["PeerLinkDown"], followerLink("1+0x10 0+0x29")),
  scenario("the link between the followers has never worked", {}, ["PeerLinkDown"], followerLink("stale")),
  scenario("the link between the followers breaks briefly", {}, [], followerLink("1+0x10 0 0 1+0x27")),
  scenario("one follower reconnects often", {}, [], leaderChanges("c")),
  scenario("both followers reconnect often", {}, [], leaderChanges("b", "c")),
  scenario("the leader changes often", {}, ["FrequentElections"], leaderChanges("a", "b", "c")),
  scenario("the leader changes often without one member", {}, ["FrequentElections"], leaderChanges("a", "b")),
  scenario("a new member installs a snapshot", {}, [], databases({ c: "1 1 750+0x38" })),
  scenario("a new member replays the log", {}, [], databases({ a: steady(750), c: "0+150x5 750+0x34" })),
  scenario(
    "the database grows while a member joins",
    {},
    ["DatabaseFillingUp"],
    databases({ a: perMinute(3, 500), c: "_x30 1 596+3x9" }),
  ),
  followers("backup followers are healthy", [], steady(1), steady(0)),
  followers("one backup follower is cut off", [], perMinute(60), steady(0)),
  followers("one backup follower stops", [], "0 0 stale", steady(0)),
  followers("the backup followers restart", [], "0 0 stale _ 0+0x36", "0 0 stale _ 0+0x36"),
  followers("no backup follower can upload", ["BackupLagging"], perMinute(60), perMinute(60)),
  followers("all backup followers stop", ["BackupMissing"], "0 0 stale", "0 0 stale"),
  scenario("writes hang for another reason", {}, ["WritesStalled"], stalled("a", "b", "c")),
];
