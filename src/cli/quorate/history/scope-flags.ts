/** The flags with which `undelete`, `changes` and `revert` select keys; see `read-scope.ts`. */
import type { FlagSpec } from "../../shared/flags.ts";

export const scopeFlags: readonly FlagSpec[] = [
  {
    name: "key",
    type: "string",
    initial: "",
    isRepeatable: true,
    usage: "select exactly this key; may be repeated. With --cert, one --key is the TLS key file, as in etcdctl",
  },
  { name: "namespace", shorthand: "n", type: "string", initial: "", usage: "select a Kubernetes namespace" },
  { name: "etcd-prefix", type: "string", initial: "", usage: "the API server's --etcd-prefix (default: detected)" },
];
