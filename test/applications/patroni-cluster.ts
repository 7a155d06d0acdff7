/** A primary and a replica under Patroni, with a client that keeps trying to insert rows on both. */
import { setTimeout as pause } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { eventually } from "../support/eventually.ts";
import { type ApplicationCluster, applicationTimeoutMs } from "./application-cluster.ts";
import { PatroniNode, type PatroniOptions } from "./patroni-node.ts";

const polling = { pauseMs: 250, limitMs: applicationTimeoutMs };

interface Write {
  readonly id: number;
  readonly node: PatroniNode;
  /** A demotion restarts PostgreSQL, so it changes this time. */
  readonly serverStart: string;
}

export class PatroniCluster {
  readonly nodes: readonly PatroniNode[];
  /** The acknowledged writes. */
  readonly #writes: Write[] = [];
  readonly #writers: Promise<void>[];
  #lastId = 0;
  #isWriting = true;

  private constructor(nodes: readonly PatroniNode[]) {
    this.nodes = nodes;
    this.#writers = nodes.map((node) => this.#write(node));
  }

  /** The node `a` is the primary, and `b` its replica. */
  static async bootstrap(cluster: ApplicationCluster, options: PatroniOptions = {}): Promise<PatroniCluster> {
    const a = await PatroniNode.launch("a", cluster, options);
    await eventually("a is the primary", () => a.is("primary"), polling);
    await a.sql.query("CREATE TABLE writes (id integer PRIMARY KEY)");
    const b = await PatroniNode.launch("b", cluster, options);
    const patroni = new PatroniCluster([a, b]);
    onTestFinished(() => patroni.#stopWriting());
    await patroni.healthy(["a"]);
    return patroni;
  }

  /**
   * Waits until both nodes are steady, one accepts writes, and the other replicates them.
   *
   * @param primaries - the expected value of {@link primaries}.
   */
  async healthy(primaries: readonly unknown[]): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.steady()));
    const count = this.#writes.length;
    await eventually("a write is acknowledged", () => this.#writes.length > count, polling);
    expect(this.primaries, "the primaries so far").toEqual(primaries);
    const { id, node: primary } = this.#writes[count];
    const [replica] = this.nodes.filter((node) => node !== primary);
    const isReplicated = async (): Promise<boolean> =>
      (await replica.sql.query(`SELECT id FROM writes WHERE id = ${id}`)).length > 0;
    await eventually(`${replica.name} replicates`, isReplicated, polling);
  }

  /** Waits until both servers run read-only. */
  async readOnly(): Promise<void> {
    const areStandbys = async (): Promise<boolean> => {
      const rows = await Promise.all(this.nodes.map((node) => node.sql.query("SELECT pg_is_in_recovery()")));
      return rows.every(([isStandby]) => isStandby === "True");
    };
    await eventually("there is no primary", areStandbys, polling);
  }

  /**
   * The primaries so far, in order. A node appears again after a demotion, and two concurrent primaries alternate in the list.
   */
  get primaries(): string[] {
    const starts = this.#writes.filter((write, position) => {
      const previous = this.#writes[position - 1] as Write | undefined;
      return write.node !== previous?.node || write.serverStart !== previous.serverStart;
    });
    return starts.map(({ node }) => node.name);
  }

  /** Like {@link healthy}; then stops the client, and checks that both servers have every acknowledged write. */
  async finish(primaries: readonly unknown[]): Promise<void> {
    await this.healthy(primaries);
    await this.#stopWriting();
    for (const node of this.nodes) {
      await eventually(
        `${node.name} has every acknowledged write`,
        async () => {
          const present = new Set((await node.sql.query("SELECT id FROM writes")).map(Number));
          expect(this.#writes.map(({ id }) => id).filter((id) => !present.has(id))).toEqual([]);
        },
        polling,
      );
    }
  }

  async #write(node: PatroniNode): Promise<void> {
    while (this.#isWriting) {
      const id = ++this.#lastId;
      await node.sql.query(`INSERT INTO writes VALUES (${id}) RETURNING pg_postmaster_start_time()`).then(
        ([serverStart]) => this.#writes.push({ id, node, serverStart }),
        () => undefined, // The server is a standby, or is restarting.
      );
      await pause(polling.pauseMs);
    }
  }

  async #stopWriting(): Promise<void> {
    this.#isWriting = false;
    await Promise.all(this.#writers);
  }
}
