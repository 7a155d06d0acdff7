/** `quorate/client`: the public client for etcd 3.5 to 3.7. See docs/reference/client.md. */
export { connect } from "./connect.ts";
export { CompactedError, type ErrorCode, EtcdError, LeaseLostError, UnknownOutcomeError } from "./errors.ts";
export type {
  CallOptions,
  Client,
  Comparison,
  ConnectOptions,
  Data,
  Entry,
  GetOptions,
  KeyValueStore,
  Keys,
  Leadership,
  Lease,
  List,
  ListOptions,
  Lock,
  LockOptions,
  Operation,
  PutOptions,
  TlsOptions,
  Transaction,
  TransactionResult,
  Watch,
  WatchEvent,
  WatchOptions,
} from "./types.ts";
