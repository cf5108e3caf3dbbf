// The released names of config sections, keys and values that have since been renamed. A config may
// use either name. The response to a reload keeps the released names.

/**
 * Each row has the standard path of a table, in which `NAME` matches any name, and the released and
 * standard names of an entry in it.
 */
export const keyAliases: readonly (readonly [table: string, released: string, standard: string])[] =
  [
    ['', 'people', 'users'],
    ['', 'person', 'user'],
    ['attributes', 'memory_kept_by', 'memory_enforcement'],
    ['console', 'frames', 'frame_ancestors'],
    ['console', 'others', 'job_visibility'],
    ['console', 'stay', 'session_lifetime'],
    ['data', 'from', 'allow'],
    ['data', 'never', 'deny'],
    ['failover', 'after', 'timeout'],
    ['market', 'bidder_fails', 'bidder_fallback'],
    ['notify', 'run', 'program'],
    ['notify', 'site', 'admin_addresses'],
    ['price.NAME', 'for', 'job_type'],
    ['project.NAME', 'beyond', 'on_exhaustion'],
    ['project.NAME', 'each', 'per_user_limit'],
    ['project.NAME', 'gets', 'allocation'],
    ['project.NAME', 'of', 'authority'],
    ['project.NAME', 'over', 'overdraft'],
    ['project.NAME', 'people', 'members'],
    ['queues', 'age_points', 'age_weight'],
    ['queues', 'fair_half_life', 'fair_share_half_life'],
    ['queues', 'fair_points', 'fair_share_weight'],
    ['queues', 'owners', 'user_priority'],
    ['queues', 'urgent', 'urgent_threshold'],
    ['queues', 'urgent_for', 'urgent_timeout'],
    ['rentals', 'ahead', 'lead_time_max'],
    ['rentals', 'soonest', 'lead_time_min'],
    ['scheduler', 'licence_complexes', 'license_complexes'],
    ['scheduler', 'licences', 'licenses'],
    ['scheduler', 'sandbox_show', 'sandbox_paths'],
    ['user.NAME', 'beyond', 'on_exhaustion'],
    ['user.NAME', 'gets', 'allocation'],
    ['user.NAME', 'over', 'overdraft'],
    ['users', 'beyond', 'on_exhaustion'],
    ['users', 'gets', 'allocation'],
    ['users', 'over', 'overdraft'],
    ['users', 'own_work', 'local_price_factor'],
  ]

/** Each row has the standard path of a key, and the released and standard names of a value. */
export const valueAliases: typeof keyAliases = [
  ['project.NAME.on_exhaustion', 'slow', 'deprioritize'],
  ['user.NAME.on_exhaustion', 'slow', 'deprioritize'],
  ['users.on_exhaustion', 'slow', 'deprioritize'],
]

export function standardPath(path: readonly string[]): string[] {
  const standard: string[] = []
  for (const name of path) {
    const alias = keyAliases.find(([table, old]) => old === name && matches(table, standard))
    standard.push(alias?.[2] ?? name)
  }
  return standard
}

/** @param path a standard path */
export function releasedPath(path: readonly string[]): string[] {
  return path.map((name, depth) => {
    const parent = path.slice(0, depth)
    return keyAliases.find(([table, , now]) => now === name && matches(table, parent))?.[1] ?? name
  })
}

/** @param path a standard path */
export function standardValue(path: readonly string[], value: unknown): unknown {
  return valueAliases.find(([key, old]) => old === value && matches(key, path))?.[2] ?? value
}

/** Translates a `section.key` from the response to a reload. */
export function standardKey(key: string): string {
  return standardPath(sectionAndKey(key)).join('.')
}

/** Translates a `section.key` for the response to a reload. */
export function releasedKey(key: string): string {
  return releasedPath(sectionAndKey(key)).join('.')
}

/** The second part may be the name of a user or project, which can contain dots. */
function sectionAndKey(key: string): string[] {
  return key.split(/\.(.*)/s, 2)
}

function matches(pattern: string, path: readonly string[]): boolean {
  const parts = pattern === '' ? [] : pattern.split('.')
  return (
    parts.length === path.length && parts.every((part, at) => part === 'NAME' || part === path[at])
  )
}
