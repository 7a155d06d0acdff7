/** Findings on members in virtual time: endpoints of several clusters, and remedies that depend on the circumstances. */
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { ClientError } from "../../src/client/client-error.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { explainShortage, type ShortageFacts } from "../../src/server/space/shortage.ts";
import { checkLatency, checkReadTraffic } from "../../src/tools/diagnosis/checks/symptoms.ts";
import type { ClusterAccess } from "../../src/tools/diagnosis/connections.ts";
import { diagnose } from "../../src/tools/diagnosis/diagnose.ts";
import { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import { Metrics } from "../../src/base/metrics-reader.ts";
import { isLeader, type Observation, type ObservedMember } from "../../src/tools/diagnosis/observation.ts";
import type { Diagnosis, Finding, HistoryPoint } from "../../src/tools/diagnosis/types.ts";
import { NetworkError } from "../../src/platform/network.ts";
import { Code, reasons } from "../../src/wire/errors.ts";
import { AlarmRequest, CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { DescribeResponse } from "../../src/wire/gen/quoratepb/host.ts";
import { snapshotCauses } from "../../src/wire/snapshot-causes.ts";
import { everyNth } from "../support/counts.ts";
import { flipBit } from "../support/flip-bit.ts";
import { memberOf, withoutCpuStarvation, write } from "../support/lost-volumes.ts";
import { propose, put } from "../support/member.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";
import { PasteShell } from "./paste.ts";
import { expectUsableSteps } from "./support.ts";

let fleet: VirtualFleet;

/** @param slow - the member that responds last. */
function inspectorOf(names: readonly string[], slow?: string, overrides: Partial<ClusterAccess> = {}): Inspector {
  const access = fleet.access(...names);
  return new Inspector({
    ...access,
    async connect(endpoint) {
      const delayMs = slow !== undefined && endpoint === fleet.machine(slow).clientUrl ? 200 : 0;
      await new Promise<void>((resolve) => void access.clock.setTimer(resolve, delayMs));
      return access.connect([endpoint]);
    },
    logIn: () => Promise.resolve(undefined),
    httpGet: () => Promise.reject(new NetworkError("ETIMEDOUT", "timeout")),
    serverCertificate: () => Promise.resolve(undefined),
    ...overrides,
  });
}

async function observe(inspector: Inspector): Promise<Observation> {
  return fleet.run(inspector.observe()).finally(() => inspector.close());
}

async function examine(inspector: Inspector): Promise<Diagnosis> {
  await fleet.run(inspector.observe());
  await fleet.advance(1_100);
  const observation = await fleet.run(inspector.observe());
  const consistency = await fleet.run(inspector.compare(observation));
  inspector.close();
  return diagnose(observation, { consistency });
}

function problemsOf({ findings }: Diagnosis): Finding[] {
  const problems = withoutCpuStarvation(findings).filter(({ severity }) => severity !== "info");
  problems.forEach(expectUsableSteps);
  return problems;
}

/** The member keeps its ID, because that depends only on its peer URL and the token. */
async function bootstrapAlone(name: string): Promise<void> {
  fleet.wipe(name);
  await fleet.run(fleet.restart(name, [`--initial-cluster=${name}=${fleet.machine(name).peerUrl}`]));
  await write(fleet, name, "other", 30);
}

describe("a member that has bootstrapped its own cluster", () => {
  const orders = ["m1", "m1 m3", "m3 m1", "m1 m2 m3", "m3 m2 m1"].map((names) => names.split(" "));
  let clusterId: string | undefined;
  let polling: Inspector;

  beforeAll(async () => {
    fleet = await VirtualFleet.bootstrap(3);
    polling = inspectorOf(["m3"]);
    ({ clusterId } = await fleet.run(polling.diagnose()));
    await bootstrapAlone("m3");
  });

  afterAll(() => fleet.close());

  test("is reported to a caller that has been polling only this member", async () => {
    expect(problemsOf(await examine(polling))[0]).toMatchObject({ check: "different-history", members: ["m3"] });
  });

  test.each([true, false])("is critical whichever endpoint responds first (quorum: %s)", async (hasQuorum) => {
    if (!hasQuorum) fleet.kill("m2");
    await fleet.advance(5_000);
    for (const names of everyNth(4, orders)) {
      for (const slow of ["m1", "m3"]) {
        const diagnosis = await examine(inspectorOf(names, slow));
        const context = `endpoints ${names.join()}, ${slow} is slow`;
        expect(diagnosis, context).toMatchObject({ clusterId, hasQuorum });
        const problems = problemsOf(diagnosis);
        expect(problems, context).toMatchObject([
          { check: "different-history", severity: "critical", members: ["m3"] },
          { check: "quorum", severity: hasQuorum ? "warning" : "critical" },
          ...(hasQuorum ? [] : [{ check: "unreachable-member", members: ["m2"] }]),
        ]);
        expect(problems.flatMap(({ steps }) => steps.map(({ risk }) => risk))).not.toContain("destructive");
      }
    }
  });
});

describe("a cluster of three", () => {
  beforeAll(async () => {
    fleet = await VirtualFleet.bootstrap(3);
    await fleet.advance(6_000);
  });

  afterAll(() => fleet.close());

  test.each([true, false])("explains a member that receives snapshots (learner: %s)", async (isLearner) => {
    const observation = await observe(inspectorOf(["m1"]));
    const leader = observation.members.find(isLeader)!;
    const [follower, other] = observation.members.filter((member) => member !== leader);
    const unstarted = { endpoint: undefined, status: undefined, metrics: undefined, error: "it has never started" };
    const findingsWith = (name: string, labels: string, value: number): Finding[] => {
      const metrics = new Metrics(`${leader.metrics?.text}\n${name}{To="${follower.id}"${labels}} ${value}\n`);
      const members = [{ ...leader, metrics }, { ...follower, ...unstarted, isLearner, hasQuorum: false }, other];
      const { findings, limitations } = diagnose({ ...observation, members });
      if (labels === "") expect(limitations.join()).not.toContain("never s");
      return findings.filter(({ members: names }) => names[0] === follower.name);
    };
    for (const name of ["etcd_network_snapshot_send_inflights_total", "quorate_server_follower_lag_bytes"]) {
      const text = JSON.stringify(findingsWith(name, "", 1));
      expect(text).toContain(`${follower.name} is catching up`);
      expect(text).not.toContain("never s");
    }
    const repeatsWith = (cause: string, count: number): Finding[] =>
      findingsWith("quorate_server_follower_snapshots", `,cause="${cause}"`, count).filter(
        ({ check }) => check === "lagging-member",
      );
    expect(repeatsWith("none", 1)).toEqual([]);
    for (const [cause, { reason, advice }] of Object.entries(snapshotCauses)) {
      const summary = `${follower.name} has not caught up after 3 snapshots`;
      expect(repeatsWith(cause, 3)).toMatchObject([{ summary, advice, evidence: [expect.stringContaining(reason)] }]);
    }
  });

  test("a trial learner and the upstream voters never get each other's remedies", async () => {
    const observation = await observe(inspectorOf(["m1"]));
    const [first, second, third] = observation.members;
    const upstream = (member: ObservedMember): ObservedMember => ({
      ...member,
      access: "unsupported",
      health: undefined,
      host: undefined,
    });
    const down = (member: ObservedMember): ObservedMember => ({
      ...upstream(member),
      status: undefined,
      metrics: undefined,
      hasQuorum: false,
      error: new NetworkError("ECONNREFUSED", "refused"),
    });
    const host = DescribeResponse.create({ supervisor: "systemd", unit: "trial.service" });
    const learner = { ...third, id: "4", name: "m4", isLearner: true, host };
    const shell = { ...observation.shell, supervisor: { kind: "kubeadm" } } as const;
    const adviceFor = (name: string, members: ObservedMember[]): string =>
      JSON.stringify(diagnose({ ...observation, members, shell }).findings.filter((one) => one.members.includes(name)));
    const voters = [first, second].map(upstream);
    const forVoter = adviceFor(third.name, [...voters, down(third), learner]);
    expect(forVoter).toContain("systemctl start kubelet");
    expect(forVoter).not.toContain("trial.service");
    const forLearner = adviceFor("m4", [...voters, upstream(third), down(learner)]);
    expect(forLearner).toMatch(/member add m4 \S+ --learner/);
    expect(forLearner).not.toMatch(/member replace|kubelet|crictl/);
    expect(adviceFor("m4", [learner])).not.toContain("member promote");
  });

  test("reports memory waiters and recent evictions, as a warning only together with a symptom", async () => {
    const observation = await observe(inspectorOf(["m1"]));
    const [first, ...others] = observation.members;
    expect(first.points.at(-1)).toMatchObject({ memoryWaiters: 0, evictions: 0 });
    expect(first.metrics?.value("quorate_client_memory_waiters")).toBe(0);
    const findingsWith = (waiting: number, history: Partial<HistoryPoint>[], figures = {}): Finding[] => {
      const metrics = new Metrics(
        `quorate_client_memory_waiters ${waiting}\nquorate_client_evictions_total{reason="memory"} 9\n`,
      );
      const points = history.map((point) => ({ ...first.points[0], seconds: 30, ...point }));
      const range = { method: "Range", requests: 20, errors: 0, receivedBytes: 0, sentBytes: 0, timeMs: 0, maxMs: 0 };
      const load = { ...observation.load, seconds: 60, methods: [{ ...range, ...figures }] };
      const members = [{ ...first, metrics, points }, ...others];
      return withoutCpuStarvation(diagnose({ ...observation, load, members }).findings).filter(
        ({ check }) => check !== "stale-backup",
      );
    };
    expect(findingsWith(0, [{ memoryWaiters: 5, evictions: 9 }, {}, {}])).toEqual([]);
    expect(findingsWith(136, [{}])).toMatchObject([
      { check: "client-budget", severity: "info", members: [first.name] },
    ]);
    const slow = findingsWith(0, [{ memoryWaiters: 5 }, {}], { timeMs: 60_000 });
    expect(slow).toMatchObject([
      { severity: "warning", summary: `Calls waited for memory on ${first.name}` },
      { check: "high-latency" },
    ]);
    expectUsableSteps(slow[0]);
    const [cause, symptom] = findingsWith(0, [{ evictions: 12 }, { evictions: 18 }], { errors: 30 });
    expect(cause).toMatchObject({
      severity: "warning",
      evidence: [expect.stringContaining("30 evictions in the last")],
    });
    expect(symptom.summary).toMatch(/^100\s% of the Range requests failed/);
    const ofEarlierRelease = [{ memoryWaiters: undefined, evictions: undefined }];
    expect(findingsWith(0, ofEarlierRelease)).toEqual([]);
    expect(findingsWith(3, ofEarlierRelease)[0].evidence[0]).toMatch(/3 waiting calls .* 9 evictions since its start/);
  });

  test("accounts for every given endpoint", async () => {
    const endpoints = ["10.0.0.1:2379", "http://10.0.0.1:2379", "10.0.0.2:2379"];
    expect(problemsOf(await examine(inspectorOf([], undefined, { endpoints })))).toEqual([]);
    expect(problemsOf(await examine(inspectorOf(["m8", "m1"])))).toMatchObject([{ check: "unknown-endpoint" }]);
    await bootstrapAlone("m9");
    const unrelated = [{ check: "different-history", severity: "critical", members: [] }];
    expect(problemsOf(await examine(inspectorOf(["m9", "m1"], "m1")))).toMatchObject(unrelated);
  });

  test("gets no command that removes a learner, which may be promoted before it is pasted", async () => {
    const { changes } = memberOf(fleet, "m1");
    await fleet.run(changes.add([fleet.machine("m4").peerUrl], true));
    const [learner] = problemsOf(await examine(inspectorOf(["m1"])));
    expect(learner).toMatchObject({ check: "learner", commands: ["ETCDCTL_WRITE_OUT=table etcdctl member list"] });
    expect(learner.steps.at(-1)?.action).toContain(`etcdctl member remove ${learner.members[0]}`);
  });

  describe("with a member whose client URL times out", () => {
    const expired = { subject: "CN=peer", notAfter: 0 };
    const expectRenewal = (observation: Observation): void => {
      const problems = problemsOf(diagnose(observation)).filter(({ members }) => members.includes("m3"));
      expect(problems.map(({ check }) => check)).toEqual(["expiring-certificate", "quorum", "unreachable-member"]);
      expect(problems[0].steps).toMatchObject([{ host: "m3 (10.0.0.3)", risk: "low" }]);
      expect(problems.slice(1).flatMap(({ steps }) => steps.filter(({ risk }) => risk !== "none"))).toEqual([]);
    };
    const silenced = (overrides: Partial<ClusterAccess> = {}): Inspector => {
      const access = fleet.access();
      const connect = (endpoint: string) => access.connect([endpoint.replace("10.0.0.3", "10.0.0.7")]);
      return inspectorOf(["m1"], undefined, { connect, ...overrides });
    };

    beforeAll(async () => {
      const { members } = await observe(inspectorOf(["m1"]));
      const id = BigInt(`0x${members.find(({ name }) => name === "m3")?.id}`);
      fleet.kill("m3");
      await fleet.advance(6_000);
      await fleet.run(memberOf(fleet, "m1").changes.update(id, ["https://10.0.0.3:2380"]));
      fleet.internet.cut("10.0.1.1", "10.0.0.7");
    });

    test("names the certificate on its peer URL", async () => {
      const serverCertificate = async (url: string) => (url === "https://10.0.0.3:2380" ? expired : undefined);
      const observation = await observe(silenced({ serverCertificate }));
      expect(observation.members.find(({ name }) => name === "m3")?.error).toMatchObject({ code: "ETIMEDOUT" });
      expectRenewal(observation);
    });

    test("attributes the certificate that its peers reject", async () => {
      const observation = await observe(silenced());
      const presented = [{ listener: "peer", address: "10.0.0.3", validity: expired, isRejected: true }];
      const host = DescribeResponse.fromPartial({ presented });
      expectRenewal({ ...observation, members: observation.members.map((one) => (one.host ? { ...one, host } : one)) });
    });
  });
});

describe("three voters and a learner", () => {
  const balancer = "http://10.0.0.100:2379";
  const findingOf = (diagnosis: Diagnosis, name: string): Finding =>
    problemsOf(diagnosis).find(({ check }) => check === name)!;

  /** Every call through the result is passed to `intercept` first. `balancer` leads to m1. */
  function intercepted(endpoints: string[], intercept: (endpoint: string, method: string) => unknown): Inspector {
    const access = fleet.access();
    const connect = async (endpoint: string): Promise<Client> => {
      const client = await access.connect([endpoint === balancer ? fleet.machine("m1").clientUrl : endpoint]);
      const call = client.call.bind(client);
      client.call = async (method, ...rest) =>
        (intercept(endpoint, method.path.split("/")[2]) as never) ?? call(method, ...rest);
      return client;
    };
    return inspectorOf([], undefined, { endpoints, connect });
  }

  function rejecting(host: string, method: string, code: Code, message: string): Inspector {
    return intercepted([fleet.machine("m1").clientUrl], (endpoint, called) => {
      if (endpoint.includes(host) && called === method) throw new ClientError(code, message, message);
    });
  }

  async function setAlarm(action: 1 | 2): Promise<void> {
    const member = memberOf(fleet, "m1");
    const request = AlarmRequest.encode({ action, alarm: 2, memberID: member.memberId }).finish();
    await fleet.run(propose(member, "alarm", request));
  }

  beforeAll(async () => {
    fleet = await VirtualFleet.bootstrap(3);
    await fleet.advance(6_000);
    await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine("m4").peerUrl], true));
    await fleet.run(fleet.start("m4", ["--join=http://10.0.0.1:2380"]));
    await write(fleet, "m1", "AMOUNT-1000");
    await write(fleet, "m1", "x".repeat(1_000), 12);
  });

  afterAll(() => fleet.close());

  test("are addressed by their own URLs behind a load balancer", async () => {
    const { members } = await examine(intercepted([balancer], () => undefined));
    expect(members.map(({ endpoint }) => endpoint)).toEqual(members.map(({ name }) => fleet.machine(name).clientUrl));
  });

  test("are healthy behind a gRPC proxy, which is named", async () => {
    const list = { members: [{ ID: 0n, name: "proxy", peerURLs: [], clientURLs: [balancer], isLearner: false }] };
    const proxy = (endpoint: string, method: string) =>
      endpoint === balancer && method === "MemberList" ? list : undefined;
    const alone = await examine(intercepted([balancer], proxy));
    expect(problemsOf(alone)).toEqual([]);
    expect(alone.limitations.join()).toContain("is a gRPC proxy");
    const both = await examine(intercepted([balancer, fleet.machine("m2").clientUrl], proxy));
    expect(problemsOf(both)).toMatchObject([{ check: "learner" }]);
  });

  test("get a command that disarms CORRUPT only if every voter was hashed", async () => {
    await setAlarm(1);
    const permitted = await examine(inspectorOf(["m1"]));
    expect(findingOf(permitted, "alarm").commands.at(-1)).toMatch(/^quorate disarm CORRUPT --member=[\da-f]+$/);
    for (const [host, method] of [
      ["10.0.0.2", "Status"],
      ["10.0.0.2", "HashKV"],
      ["10.0.0.", "HashKV"],
    ]) {
      const denied = await examine(rejecting(host, method, Code.PermissionDenied, "denied"));
      expect(findingOf(denied, "alarm").commands.join(), method).not.toContain("disarm");
      expect(denied.limitations.join()).toContain("were not compared");
    }
    // Without credentials, only /metrics responds.
    const inspector = rejecting("10.0.0.", "Status", Code.PermissionDenied, "denied");
    const observation = await fleet.run(inspector.observe());
    const consistency = await fleet.run(inspector.compare(observation)).finally(() => inspector.close());
    const metrics = new Metrics('etcd_debugging_server_alarms{alarm_type="CORRUPT",server_id="1"} 1\n');
    const members = observation.members.map((member) => ({ ...member, metrics, hasQuorum: true }));
    const anonymous = diagnose({ ...observation, members }, { consistency });
    expect(findingOf(anonymous, "alarm").commands.join()).not.toContain("disarm");
    expect(anonymous.limitations.join()).toContain("this needs root");
    await setAlarm(2);
  });

  test("report slow requests beyond the list of recent ones, and no snapshot as heavy load", async () => {
    const observation = await observe(inspectorOf(["m1"]));
    const figures = { errors: 0, receivedBytes: 0, sentBytes: 0, timeMs: 0, maxMs: 0 };
    const methods = [{ method: "Range", requests: 50_000, ...figures }];
    const checksWith = (overdueRequests: number, snapshotBytes: number): string[] => {
      const points = [{ seconds: 1, reads: 1, sentBytes: 30e6, snapshotBytes, fsyncs: 0 } as HistoryPoint];
      const members = observation.members.map((member) => ({ ...member, health: undefined, points }));
      const changed = { ...observation, members, load: { ...observation.load, methods, overdueRequests } };
      return [...checkLatency(changed), ...checkReadTraffic(changed)].map(({ check }) => check);
    };
    expect(checksWith(499, 30e6)).toEqual([]);
    expect(checksWith(500, 0)).toEqual(["high-latency", "heavy-load"]);
  });

  test("differ from no learner that lags, and get the reason if it lags behind a compaction", async () => {
    const voters = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
    const compare = async (): Promise<string> => {
      const { findings, limitations } = await examine(inspectorOf(["m1"]));
      expect(findings.map(({ check }) => check)).not.toContain("inconsistent-data");
      return [...findings.flatMap(({ evidence }) => evidence), ...limitations].join("\n");
    };
    const compact = async (revision: number): Promise<void> => {
      const request = CompactionRequest.encode({ revision: BigInt(revision), physical: false }).finish();
      await fleet.run(propose(memberOf(fleet, "m1"), "compaction", request));
    };
    const common = memberOf(fleet, "m4").store.currentRevision;
    for (const host of voters) fleet.internet.cut(host, "10.0.0.4");
    await write(fleet, "m1", "x".repeat(1_000), 2);
    expect(await compare()).toContain(`its hash equals a voter's at revision ${common}`);
    // Before, at and after the learner's revision.
    for (const revision of [common - 1, common, common + 2]) {
      await compact(revision);
      expect(await compare()).toMatch(/learner m4 was not compared: .* lags behind/);
    }
    fleet.internet.healAll();
    await fleet.advance(10_000);
    expect(await compare()).toContain(`its hash equals a voter's at revision ${common + 2}`);
    await write(fleet, "m1", "AMOUNT-1000");
    await write(fleet, "m1", "x".repeat(1_000), 12);
  });

  test("get an unconditional promotion only if the learner's hash is equal", async () => {
    const actionOf = async (inspector: Inspector) => findingOf(await examine(inspector), "learner").steps[0].action;
    expect(await actionOf(inspectorOf(["m1"]))).toBe("Promote it.");
    const upstream = rejecting("10.0.0.4", "HashKV", Code.FailedPrecondition, reasons.notSupportedForLearner.message);
    expect(await actionOf(upstream)).toContain("was not compared");
    flipBit(fleet.diskOf("m4"), "/etcd/member/snap/db", "AMOUNT-1000");
    const diverged = await examine(inspectorOf(["m1"]));
    expect(findingOf(diverged, "inconsistent-data").members).toEqual(["m4"]);
    expect(findingOf(diverged, "learner").commands.join()).not.toContain("promote");
  });
});

describe("a member with much history", () => {
  afterEach(() => fleet.close());

  async function withHistory(key: string, value: string): Promise<Observation> {
    fleet = await VirtualFleet.bootstrap(1, ["--quota-backend-bytes=2000000"]);
    await fleet.run(put(memberOf(fleet, "m1"), key, value));
    for (let count = 0; count < 10; count++) await fleet.run(put(memberOf(fleet, "m1"), "z", "v".repeat(50_000)));
    await fleet.advance(11_000);
    return observe(inspectorOf(["m1"]));
  }

  test.each([
    ["compact_rev_key", "0", false],
    ["/registry/namespaces/default", "k8s\0", false],
    ["/kubernetes.io/apiregistration.k8s.io/apiservices/v1.", '{"kind":"APIService"}', false],
    ["/custom/secrets/default/one", "k8s:enc:aescbc:v1:", false],
    ["/app/config", '{"port":80}', true],
  ])("and the key %s is told to compact only outside Kubernetes", async (key, value, compacts) => {
    const [{ check, commands }] = problemsOf(diagnose(await withHistory(key, value)));
    expect([check, commands.join().includes("etcdctl compaction")]).toEqual(["missing-compaction", compacts]);
  });

  test("is told to compact only if the defragmentation can follow, and CORRUPT is listed first", async () => {
    const observation = await withHistory("key", "value");
    const [member] = observation.members;
    const raising = (...types: string[]): ObservedMember => ({
      ...member,
      status: { ...member.status!, errors: types.map((type) => `memberID:1 alarm:${type}`) },
    });
    const down = { ...member, id: "2", name: "m2", status: undefined, metrics: undefined, hasQuorum: false };
    const cases: [ObservedMember[], string][] = [
      [[raising("NOSPACE", "CORRUPT")], "First resolve the CORRUPT alarm"],
      [[raising("NOSPACE"), down], "First bring m2 back"],
      [[raising("NOSPACE"), { ...down, isLearner: true }], "First bring m2 back"],
    ];
    for (const [members, precondition] of cases) {
      const problems = problemsOf(diagnose({ ...observation, members }));
      expect(problems.flatMap(({ commands }) => commands).join()).not.toMatch(/compaction|defrag/);
      expect(problems.findLast(({ check }) => check === "alarm")?.steps[1].action).toContain(precondition);
    }

    const folder = temporaryFolder();
    onTestFinished(() => removeFolder(folder));
    const shell = new PasteShell(folder);
    shell.standIn("quorate", "");
    shell.standIn("etcdctl", 'echo "$ETCDCTL_COMMAND_TIMEOUT"; exit 1');
    const command = diagnose({ ...observation, members: [raising("NOSPACE")] }).findings[0].commands.slice(-1);
    const { output, calls } = await shell.run(command);
    expect([output, calls.at(-1)]).toEqual(["1h\n", "quorate defrag --cluster --auto-disalarm"]);
    expect((await shell.run(command, { ETCDCTL_COMMAND_TIMEOUT: "2h" })).output).toBe("2h\n");
  });

  test("and little disk space gets no command that fills the volume", async () => {
    const observation = await withHistory("key", "value");
    const [member] = observation.members;
    const health = member.health!;
    const metrics = new Metrics(
      `${health.metrics.replace(/^quorate_space_volume_free_bytes.*$/m, "")}\nquorate_space_volume_free_bytes 12000000\n`,
    );
    const shortage = (cause: string) => ({ ...health, shortage: { cause, reason: "", until: "", command: "" } });
    const variants: Partial<ObservedMember>[] = [
      { health: shortage("volume") },
      { health: shortage("history") },
      { status: { ...member.status!, errors: ["memberID:1 alarm:NOSPACE"] } },
    ];
    const diagnoses = variants.map((one) => diagnose({ ...observation, members: [{ ...member, metrics, ...one }] }));
    for (const diagnosis of diagnoses) {
      const commands = problemsOf(diagnosis).flatMap((finding) => finding.commands);
      expect(commands.join("\n")).not.toMatch(/defrag|^quorate backup/m);
    }
    expect(diagnoses[0].findings.filter(({ check }) => check === "space")).toMatchObject([
      { severity: "critical", steps: [{ risk: "none" }, { action: expect.stringMatching(/^Enlarge the volume/) }] },
    ]);

    const folder = temporaryFolder();
    onTestFinished(() => removeFolder(folder));
    const shell = new PasteShell(folder);
    for (const name of ["quorate", "etcdctl"]) shell.standIn(name, "");
    const compaction = diagnoses[0].findings.find(({ check }) => check === "missing-compaction")!.commands.at(-1);
    const callsWith = async (kilobytes: number): Promise<string[]> => {
      shell.standIn("df", `printf 'header\\nvolume 0 0 ${kilobytes}\\n'`);
      return (await shell.run([`${compaction}; true`])).calls.map((call) => call.split(" ")[0]);
    };
    expect(await callsWith(12_000)).toEqual(["df"]);
    expect(await callsWith(1_000_000)).toEqual(["df", "quorate", "etcdctl"]);
  });
});

test.each(["volume", "file", "data", undefined] as const)(
  "a member suggests no defragmentation that its volume cannot hold (obstacle: %s)",
  (obstacle) => {
    const flags = { isAlarmRaised: true, isFileAtQuota: true, reclaims: true, disarms: true };
    const sizes = { excessBytes: 1, historyBytes: 9, liveBytes: 1, usedBytes: 10, limitBytes: 9 };
    const facts: Omit<ShortageFacts, "hasSpaceForCopy"> = {
      obstacle,
      ...flags,
      ...sizes,
      revision: 5,
      nowMs: 0,
      compactionInMs: undefined,
    };
    expect(explainShortage({ ...facts, hasSpaceForCopy: true }).command).not.toContain("alarm disarm");
    expect(explainShortage({ ...facts, hasSpaceForCopy: false }).command).toBe("");
    expect(explainShortage({ ...facts, hasSpaceForCopy: true }).command.includes("defrag")).toBe(obstacle !== "volume");
  },
);
