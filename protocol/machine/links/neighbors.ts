// Chooses the neighbours of a site: the members that it stays linked to, where there are too many
// for links to all. Both ends compute the choice from the sorted names of all members [LINK-1].
//
// The nearest ones connect all sites in a circle, and the far ones make every way short. A site's
// neighbours are neighbours of one another, so they find out a log that shows them different
// entries.

/** `one` and `other` are the indexes of two different members among the sorted names. */
export function areNeighbors(one: number, other: number, members: number): boolean {
  const between = Math.abs(one - other)
  const apart = Math.min(between, members - between)
  const isPowerOfTwo = apart > 0 && (apart & (apart - 1)) === 0
  return isPowerOfTwo && (apart === 1 || 4 * apart <= members)
}

/** The neighbours of the member at the index `own`. */
export function neighborsOf<Name>(names: readonly Name[], own: number): Name[] {
  return names.filter((_, at) => areNeighbors(own, at, names.length))
}
