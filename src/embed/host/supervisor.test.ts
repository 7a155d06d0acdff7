import { expect, test } from "vitest";
import { supervisorOf } from "./supervisor.ts";

const service = { cgroups: "0::/system.slice/etcd.service\n", environment: { SYSTEMD_EXEC_PID: "7" } };
const pod = { hosts: "# Kubernetes-managed hosts file (host network).\n" };

test.each([
  ["a service", service, "systemd", "etcd.service"],
  [
    "cgroup v1",
    { ...service, cgroups: "3:cpu:/\n1:name=systemd:/system.slice/a@b.service\n" },
    "systemd",
    "a@b.service",
  ],
  [
    "a user's service",
    { ...service, cgroups: "0::/user.slice/user@1.service/e.service\n" },
    "systemd-user",
    "e.service",
  ],
  ["an old systemd", { ...service, environment: { INVOCATION_ID: "x" }, parentPid: 1 }, "systemd", "etcd.service"],
  ["a child of another service", { ...service, pid: 8 }, "other", ""],
  ["a child of an old systemd's service", { ...service, environment: { INVOCATION_ID: "x" } }, "other", ""],
  ["kubeadm's pod", { ...pod, peerCertFile: "/etc/kubernetes/pki/etcd/peer.crt" }, "kubeadm", ""],
  ["another pod", pod, "other", ""],
  ["a shell", {}, "other", ""],
])("detects %s", (_, facts, supervisor, unit) => {
  const plain = { environment: {}, pid: 7, parentPid: 5, cgroups: "", hosts: "", peerCertFile: "" };
  expect(supervisorOf({ ...plain, ...facts })).toEqual({ supervisor, unit });
});
