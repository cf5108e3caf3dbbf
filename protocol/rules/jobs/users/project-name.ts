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
  let names = namesByKey.get(rules.projects)
  if (!names) {
    names = new Map([...rules.projects.keys()].reverse().map((one) => [projectKey(one), one]))
    namesByKey.set(rules.projects, names)
  }
  return names.get(projectKey(name))
}

/** A configuration never changes, so its index is built once. */
const namesByKey = new WeakMap<object, ReadonlyMap<string, string>>()
