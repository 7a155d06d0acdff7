/** Limits of an HTTP/1.1 connection. "etcd:" gives the corresponding limit of upstream's peer transport. */

/** A connection without any traffic for this long is considered broken. etcd: `ConnReadTimeout`, `ConnWriteTimeout`. */
export const connectionTimeoutMs = 5000;
/**
 * Response timeout on a reused connection, whose remote end may have vanished silently. Leaders respond in
 * milliseconds.
 */
export const reusedResponseTimeoutMs = 1000;
/** Maximum size of a message's start line and header fields. Go allows 1 MiB; peers send less than 1 KiB. */
export const headBytesMax = 64 << 10;
/** Time from the first byte of a request to the end of its headers. etcd: five minutes for the whole request. */
export const headTimeoutMs = 20_000;
/** An incomplete body or stream message must advance by this many bytes in this time. etcd has no minimum rate. */
export const dripBytesMin = 4096;
export const dripTimeoutMs = 20_000;
/** A half-closed connection that the remote end keeps open is destroyed after this long. */
export const lingerMs = 1000;
/** Bytes that are read and discarded while lingering. Then reading stops, and TCP flow control blocks the sender. */
export const lingerBytesMax = 1 << 20;
