/** Randomness. The simulator supplies a seeded generator, so a run replays from its seed. */
export interface Random {
  /** Uniform in [0, 2^32). */
  uint32(): number;
  /** Uniform in [0, 1). */
  float(): number;
  /** A new array of random bytes, cryptographically strong in production. */
  bytes(length: number): Uint8Array;
}
