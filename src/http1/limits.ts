/** Limits of an HTTP/1.1 connection, with their reasons. Those marked "etcd" are etcd's own between members. */

/** A connection on which nothing moves for this long is broken. etcd: `ConnReadTimeout`, `ConnWriteTimeout`. */
export const connectionTimeoutMs = 5000;
/**
 * Response timeout on a reused connection, whose remote end may have vanished silently. Leaders respond in
 * milliseconds.
 */
export const reusedAnswerMs = 1000;
/** Largest head (request or status line and fields) of a message. Go allows a megabyte; peers send under a kilobyte. */
export const headBytesMax = 64 << 10;
/** From the first byte of a request to the end of its head, which a member sends at once. etcd: five minutes for all of it. */
export const headTimeoutMs = 20_000;
/** An incomplete body or stream message must advance by this many bytes in this time. etcd has no minimum rate. */
export const dripBytesMin = 4096;
export const dripTimeoutMs = 20_000;
/** A connection that we ended and the other side keeps open is destroyed after this long. */
export const lingerMs = 1000;
/** So much of what it sends meanwhile is read and dropped; the rest waits in the system, and holds it back. */
export const lingerBytesMax = 1 << 20;
