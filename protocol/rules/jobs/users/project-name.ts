// Defines when two names mean the same project: case does not matter, as for accounts in Slurm.
//
// Invariant: jobs and stored records keep the spelling that they were given. Every comparison and
// lookup goes through this file, so no spelling evades a membership check or a limit.

/** The form for comparisons. It is also the name of a project's allocations. */
export function projectKey(name: string): string {
  return name.toLowerCase()
}

export function isSameProject(one: string, other: string): boolean {
  return one.length === other.length && projectKey(one) === projectKey(other)
}

/**
 * [ALLOW-1] The project's name as the config spells it; undefined if the name is only a label. An
 * old config may have sections that differ only in case: then the exact spelling decides.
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
