// Installs the latest release from the Git history, for tests that upgrade from it.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Context } from '../harness.ts'

export const release = { version: '0.7.0', commit: '4199441ade0b5423d70e97588726f1f0e31fb970' }

const checkout = join(import.meta.dirname, '..', '..')

/** Returns the release's `cli/gridnode`. All tests share one installation, and must not modify it. */
export function releaseProgram(ctx: Context): string {
  if (!isInHistory()) {
    // With CI=true, the runner counts this as a failure.
    ctx.skip(`commit ${release.commit} is not in this checkout; run 'git fetch --unshallow'`)
  }
  return install()
}

/** The release downloads its own packages, which a test process cannot do: it has no network. */
export function installReleaseFor(paths: readonly string[]): void {
  const usesRelease = (path: string): boolean =>
    /upgrade[^/]*$/.test(path) || readFileSync(path, 'utf8').includes('/release.ts')
  if (paths.some(usesRelease) && isInHistory()) install()
}

function isInHistory(): boolean {
  return spawnSync('git', ['-C', checkout, 'cat-file', '-e', release.commit]).status === 0
}

function install(): string {
  const root = join(checkout, '.cache', 'released', release.commit)
  mkdirSync(dirname(root), { recursive: true })
  const command = [process.execPath, join(import.meta.dirname, 'install.ts'), release.commit, root]
  execFileSync('flock', ['--timeout', '1200', `${root}.lock`, ...command])
  return join(root, 'cli', 'gridnode')
}
