// Selects the daemon's environment variables that commands and tasks inherit. No others are passed
// on, which protects secrets.

const variables = ['PATH', 'HOME', 'USER', 'LOGNAME', 'SHELL', 'LANG', 'TZ'] as const

/** @param more additional variable names */
export function ownEnvironment(...more: readonly string[]): Record<string, string> {
  const environment: Record<string, string> = {}
  for (const name of [...variables, ...more]) {
    const value = process.env[name]
    if (value !== undefined) environment[name] = value
  }
  return environment
}
