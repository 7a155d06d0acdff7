/** Reads a server's `/metrics`. */

/** The sample lines of one metric. */
export async function metricLines(endpoint: string, name: string): Promise<string[]> {
  const text = await (await fetch(`${endpoint}/metrics`)).text();
  return text.split("\n").filter((line) => line.startsWith(`${name}{`) || line.startsWith(`${name} `));
}

/** `etcd_cluster_version` by version: 1 for the current cluster version, 0 for earlier versions. */
export async function clusterVersions(endpoint: string): Promise<Record<string, number>> {
  const lines = await metricLines(endpoint, "etcd_cluster_version");
  return Object.fromEntries(
    lines.map((line) => {
      const [, version, value] = /\{cluster_version="(.*)"\} (.*)/.exec(line)!;
      return [version, Number(value)];
    }),
  );
}
