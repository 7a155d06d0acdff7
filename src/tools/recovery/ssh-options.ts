/** How other machines are reached. */
export interface SshOptions {
  /** The ssh command and its arguments; no shell interprets them. */
  readonly ssh: readonly string[];
  /** Run the remote commands with sudo. */
  readonly isSudo: boolean;
}

export const defaultSshOptions: SshOptions = { ssh: ["ssh"], isSudo: false };
