// Compares project names. They are case-insensitive, like account names in Slurm.
//
// Invariant: jobs and stored records keep their original spelling. Every comparison and lookup goes
// through this file, so no spelling evades a membership check or a limit.

/** Returns the normalized name, which is also the name of the project's allocations. */
export function projectKey(name: string): string {
  return name.toLowerCase()
}

export function isSameProject(one: string, other: string): boolean {
  return one.length === other.length && projectKey(one) === projectKey(other)
}

/**
 * [ALLOW-1] Returns the project's configured spelling, or undefined if the name is only a label. An
 * old configuration may have sections that differ only in case; an exact match then wins.
 */
export function configuredName(
  rules: { readonly projects: ReadonlyMap<string, unknown> } | undefined,
  name: string | undefined,
): string | undefined {
  if (!rules || name === undefined) return undefined
  if (rules.projects.has(name)) return name
  for (const one of rules.projects.keys()) if (isSameProject(one, name)) return one
  return undefined
}
