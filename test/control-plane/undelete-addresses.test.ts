/** The API server does not allocate the addresses of an undeleted Service again. */
import { expect, onTestFinished, test } from "vitest";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { ControlPlane } from "./control-plane.ts";

const path = "/api/v1/namespaces/default/services";

function service(
  name: string,
  clusterIPs: string[] | undefined,
  nodePort?: number,
  healthCheckNodePort?: number,
): object {
  const spec = { type: "LoadBalancer", externalTrafficPolicy: "Local", ipFamilyPolicy: "RequireDualStack" };
  return {
    metadata: { name },
    spec: { ...spec, clusterIP: clusterIPs?.[0], clusterIPs, healthCheckNodePort, ports: [{ port: 80, nodePort }] },
  };
}

test.each([
  { allocator: "IPAddress objects", flags: [] },
  { allocator: "bitmaps", flags: ["--emulated-version=1.32"] },
])("node ports and dual-stack cluster IPs in $allocator", async ({ flags }) => {
  const apiServerFlags = ["--service-cluster-ip-range=10.96.0.0/16,fd00::/108", ...flags];
  const plane = await ControlPlane.start({ controllers: false, apiServerFlags });
  onTestFinished(() => plane.stop());
  const { api, members } = plane;
  await retryUntil("Services can be created", () =>
    api.do("POST", path, service("web", ["10.96.1.7", "fd00::107"], 30007, 30100)),
  );
  await api.do("DELETE", `${path}/web`);

  const output = await members.run("quorate", "undelete", "/registry/services/specs/default/", "--yes", "-w", "json");
  expect(JSON.parse(output)).toMatchObject({ restored: 1, warnings: [] });
  if (flags.length === 0) {
    for (const ip of ["10.96.1.7", "fd00::107"])
      await retryUntil("the address is recorded", () => api.do("GET", `/apis/networking.k8s.io/v1/ipaddresses/${ip}`));
  }
  for (const taker of [
    service("port", undefined, 30007, 30001),
    service("health", undefined, 30100, 30002),
    service("ipv4", ["10.96.1.7", "fd00::1"], 30003, 30004),
    service("ipv6", ["10.96.0.9", "fd00::107"], 30005, 30006),
  ]) {
    expect.soft((await api.call("POST", path, taker)).text).toContain("already allocated");
  }
  await api.do("POST", path, service("before", ["10.96.1.6", "fd00::106"], 30099, 30098));
  await api.do("POST", path, service("after", ["10.96.1.8", "fd00::108"], 30008, 30101));
  await api.do("DELETE", `${path}/web`);
  await api.do("POST", path, service("successor", ["10.96.1.7", "fd00::107"], 30007, 30100));
});
