/** The message of `Unavailable` from a member with `--quorate-audit-strict` that cannot record a request. */
export const auditRefusalMessage = "etcdserver: the audit log cannot be written";
