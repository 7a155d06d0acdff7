/** The flags with which `undelete`, `changes` and `revert` select keys; see `read-scope.ts`. */
import type { FlagSpec } from "../../shared/flags.ts";

const etcdPrefixFlag: FlagSpec = {
  name: "etcd-prefix",
  type: "string",
  initial: "",
  usage: "the API server's --etcd-prefix (default: detected)",
};

/** For a command that takes one key, or a name such as `deployment/web`; see `read-names.ts`. */
export const nameFlags: readonly FlagSpec[] = [
  { name: "namespace", shorthand: "n", type: "string", initial: "", usage: "namespace of a Kubernetes name" },
  etcdPrefixFlag,
];

export const scopeFlags: readonly FlagSpec[] = [
  {
    name: "key",
    type: "string",
    initial: "",
    isRepeatable: true,
    usage:
      "select exactly this key or Kubernetes name; may be repeated. With --cert, one --key is the TLS key file, as in etcdctl",
  },
  {
    name: "namespace",
    shorthand: "n",
    type: "string",
    initial: "",
    usage: "select a Kubernetes namespace, or give that of a name",
  },
  {
    name: "kind",
    type: "list",
    initial: [],
    usage: "select a Kubernetes resource type, such as deployments or cm; may be repeated",
  },
  etcdPrefixFlag,
];
