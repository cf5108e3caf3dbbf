// Selects a site's neighbors: the members that it stays linked to when there are too many for a
// full mesh. Both ends compute the selection from the sorted names of all members [LINK-1].
//
// Adjacent neighbors connect all sites in a ring, and distant ones keep every path short. A site's
// neighbors are also linked to one another, so they detect a log that shows them different entries.

/** `one` and `other` are the indexes of two different members in the sorted list of names. */
export function areNeighbors(one: number, other: number, members: number): boolean {
  const between = Math.abs(one - other)
  const apart = Math.min(between, members - between)
  const isPowerOfTwo = apart > 0 && (apart & (apart - 1)) === 0
  return isPowerOfTwo && (apart === 1 || 4 * apart <= members)
}

/** Returns the neighbors of the member at index `own`. */
export function neighborsOf<Name>(names: readonly Name[], own: number): Name[] {
  return names.filter((_, at) => areNeighbors(own, at, names.length))
}
