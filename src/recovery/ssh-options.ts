/** How other machines are reached. */
export interface SshOptions {
  /** The ssh command in words; no shell looks at it. */
  readonly ssh: readonly string[];
  /** Who logs in may become root there. */
  readonly isSudo: boolean;
}

export const defaultSshOptions: SshOptions = { ssh: ["ssh"], isSudo: false };
