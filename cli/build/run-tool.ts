// Runs a build script, and the external programs that it needs.

import { spawnSync } from 'node:child_process'
import { CommandFailure } from '../base/failure.ts'

/** Prints an expected failure without a stack trace. */
export async function runBuild(main: (words: readonly string[]) => Promise<void>): Promise<void> {
  try {
    await main(process.argv.slice(2))
  } catch (error) {
    if (!(error instanceof CommandFailure)) throw error
    process.stderr.write(`${error.message}\n`)
    process.exitCode = 1
  }
}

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
