/** A release of the chart on a control plane with the stand-in for the kubelet. */
import { expect } from "vitest";
import type { ControlPlane } from "../control-plane/control-plane.ts";
import { eventually } from "../support/eventually.ts";
import { chart, helm, setFlags } from "./helm.ts";
import type { Kubelet } from "./kubelet/kubelet.ts";
import type { Pod } from "./kubelet/pod-spec.ts";

export const namespace = "storage";
export const image = "image=registry.example.com/quorate:test";

/** `scale-in` waits for the command timeout when it first polls a missing member. */
const busyMachine = ["ETCDCTL_DIAL_TIMEOUT=4s", "ETCDCTL_COMMAND_TIMEOUT=8s"];

interface MemberList {
  readonly members: readonly { readonly ID: string; readonly name: string; readonly isLearner?: boolean }[];
}

export class Release {
  readonly name: string;
  readonly #plane: ControlPlane;
  readonly #kubelet: Kubelet;

  constructor(name: string, plane: ControlPlane, kubelet: Kubelet) {
    this.name = name;
    this.#plane = plane;
    this.#kubelet = kubelet;
  }

  /** Installs the release, or upgrades it and keeps its other values. */
  apply(...values: string[]): Promise<string> {
    return this.helm("upgrade", this.name, chart, "--install", "--reuse-values", ...setFlags(values));
  }

  helm(...args: string[]): Promise<string> {
    return helm(this.#plane.folder, [...args, `--namespace=${namespace}`]);
  }

  kubectl(...args: string[]): Promise<string> {
    return this.#plane.kubectl([`--namespace=${namespace}`, ...args]);
  }

  /** The equivalent of `kubectl exec`. @returns the standard output. @throws if the command fails. */
  async exec(command: string, ordinal = 0): Promise<string> {
    const container = this.#kubelet.container(`${this.name}-${ordinal}`);
    const { code, stdout, stderr } = await container.exec(["env", ...busyMachine, ...command.split(" ")]);
    if (code !== 0) throw new Error(`${command} ended with ${code ?? "a signal"}: ${stdout}${stderr}`);
    return stdout;
  }

  async pods(): Promise<Pod[]> {
    const path = `/api/v1/namespaces/${namespace}/pods?labelSelector=app.kubernetes.io/instance=${this.name}`;
    return (await this.#plane.api.do<{ items: Pod[] }>("GET", path)).items;
  }

  async secret(role: string): Promise<Record<string, string>> {
    const { data = {} } = await this.#plane.api.do(
      "GET",
      `/api/v1/namespaces/${namespace}/secrets/${this.name}-${role}`,
    );
    return Object.fromEntries(Object.entries(data).map(([key, text]) => [key, Buffer.from(text, "base64").toString()]));
  }

  /** Waits until the pods, by ordinal, have this readiness. @param replaced - pods that must be gone. */
  async waitForPods(readiness: readonly boolean[], replaced: readonly Pod[] = []): Promise<void> {
    const check = async (): Promise<void> => {
      const pods = await this.pods();
      expect(pods.map(isReady)).toEqual(readiness);
      expect(uidsOf(pods).filter((uid) => uidsOf(replaced).includes(uid))).toEqual([]);
    };
    await eventually(`the pods of ${this.name} settle`, check, { pauseMs: 200, limitMs: 240_000 });
  }

  /** Waits until `count` pods are ready, and checks that they are the voters. @returns the member IDs by ordinal. */
  async waitForMembers(count: number, replaced: readonly Pod[] = []): Promise<string[]> {
    const names = Array.from({ length: count }, (_, ordinal) => `${this.name}-${ordinal}`);
    await this.waitForPods(
      names.map(() => true),
      replaced,
    );
    const list = await this.exec("etcdctl member list --hex --write-out=json");
    const members = (JSON.parse(list) as MemberList).members.toSorted((a, b) => a.name.localeCompare(b.name));
    expect(members.map(({ name, isLearner }) => (isLearner === true ? "a learner" : name))).toEqual(names);
    return members.map(({ ID }) => ID);
  }
}

export function uidsOf(pods: readonly Pod[]): string[] {
  return pods.map(({ metadata }) => metadata.uid);
}

function isReady({ status }: Pod): boolean {
  return status.conditions?.some((condition) => condition.type === "Ready" && condition.status === "True") === true;
}
