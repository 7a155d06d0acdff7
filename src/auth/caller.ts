/**
 * The user who makes a request, and the auth revision at which the user was identified. Stored in the header of a log
 * entry.
 */
export interface Caller {
  readonly username: string;
  /** At least 1; 0 only in {@link anonymous}. */
  readonly revision: number;
}

/** The caller of a request without credentials. */
export const anonymous: Caller = { username: "", revision: 0 };

/** Also the identity with which the member revokes expired leases. */
export const rootUser = "root";
/** A user with this role has all permissions. */
export const rootRole = "root";
