// Runs an external program of the build.

import { spawnSync } from 'node:child_process'

/** Returns its standard output, and throws unless it succeeds. */
export function runTool(program: string, args: readonly string[], cwd?: string): string {
  const { status, stdout, stderr, error } = spawnSync(program, args, {
    cwd,
    encoding: 'utf8',
    timeout: 30 * 60_000,
  })
  if (status !== 0) throw new Error(`${program} failed: ${error?.message ?? stderr}`)
  return stdout
}

export function hasTool(program: string): boolean {
  return spawnSync(program, ['--version']).error === undefined
}
