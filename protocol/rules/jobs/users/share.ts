// [SHARE-1] Divides a limit of a site among its users, without knowing how many there are.

/** A user who is alone can take nine tenths, and the next user nine tenths of the rest. */
const timesFree = 9

/** Returns how much of `max` a user can have, given what the user and all users have now. */
export function shareOf({ own, all, max }: { own: number; all: number; max: number }): number {
  return Math.ceil((Math.max(0, max - (all - own)) * timesFree) / (timesFree + 1))
}
