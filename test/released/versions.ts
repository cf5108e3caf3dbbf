// The released versions of the program, oldest first, and each of them ready to run beside today's.
// A row is added with each release of a new stored format (test/README.md).

import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Context } from '../harness.ts'

export interface Released {
  /** As its folder beside the checkout is called. */
  readonly name: string
  readonly commit: string
}

export const allReleased: readonly Released[] = [
  { name: '1', commit: '7157bef451623133532340d8b6e84931361c9d0e' },
  { name: '2', commit: '0dbea28e27af301df03fe08c80c7dd22505acfc6' },
]

export const checkout = join(import.meta.dirname, '..', '..')
/** Skipped tests are failures in CI, whose clone may end before the oldest release. */
const inCi = /^(1|true)$/i.test(process.env['CI'] ?? '')
export const released = inCi
  ? allReleased.filter(({ commit }) => missing(commit) === undefined)
  : allReleased

/** Why a commit is not in the history of this checkout; undefined when it is. */
function missing(commit: string): string | undefined {
  const known = spawnSync('git', ['-C', checkout, 'cat-file', '-e', `${commit}^{commit}`])
  return known.status === 0 ? undefined : (known.error?.message ?? String(known.stderr).trim())
}

/** Returns the version's `cli/gridnode`. All tests share one installation, and must not modify it. */
export function programOf(ctx: Context, { name, commit }: Released): string {
  const why = missing(commit)
  if (why !== undefined) {
    ctx.skip(
      `version ${name}, commit ${commit}, is not in the history of this checkout; a clone ` +
        `without all of it gets it by 'git fetch --unshallow' (${why})`,
    )
  }
  const root = join(checkout, '.cache', 'released', commit)
  mkdirSync(dirname(root), { recursive: true })
  const install = [process.execPath, join(import.meta.dirname, 'install.ts'), commit, root]
  demand('flock', ['--timeout', '1200', `${root}.lock`, ...install])
  return join(root, 'cli', 'gridnode')
}

function demand(command: string, words: readonly string[]): void {
  const ran = spawnSync(command, words, { encoding: 'utf8' })
  if (ran.status === 0) return
  throw new Error(`${command} ${words.join(' ')}: ${ran.error?.message ?? ran.stderr}`)
}
