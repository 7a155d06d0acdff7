/** The operator's permission to block large upstream members for a comparison. */
export const scanUpstreamFlag = {
  name: "scan-upstream",
  type: "bool",
  initial: false,
  usage: "hash the current data of upstream etcd members above 32 MiB too; each blocks its writes meanwhile",
} as const;
