// The variables of LSF's profile, by which its commands find their configuration and `eauth`.

export const profileVariable = /^(LSF_(ENV|SERVER|BIN|LIB)DIR|EGO_(TOP|[A-Z_]+DIR))$/

/** Returns those that the daemon has and the config omits, unless they belong to another cluster. */
export function inheritedProfile(
  configured: Readonly<Record<string, string>> = {},
  own = process.env,
): Record<string, string> {
  const directories = [configured['LSF_ENVDIR'], own['LSF_ENVDIR']].filter(Boolean)
  if (new Set(directories).size > 1) return {}
  return Object.fromEntries(
    Object.entries(own).flatMap(([name, value]) =>
      value && profileVariable.test(name) && !(name in configured) ? [[name, value]] : [],
    ),
  )
}
