/** The Raft core's logger. The messages match etcd-io/raft's, so that operators and trace tests can search for them. */
export interface RaftLogger {
  debug(message: string): void;
  info(message: string): void;
  warn(message: string): void;
  error(message: string): void;
}
