// The released versions of the program, oldest first, and each of them ready to run beside today's.
// A row is added with each release of a new stored format (test/README.md).

import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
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

/** Its sources in a folder of the test's own, set up; gives what starts it, like `cli/gridnode`. */
export function programOf(ctx: Context, { name, commit }: Released): string {
  const why = missing(commit)
  if (why !== undefined) {
    ctx.skip(
      `version ${name}, commit ${commit}, is not in the history of this checkout; a clone ` +
        `without all of it gets it by 'git fetch --unshallow' (${why})`,
    )
  }
  const root = join(ctx.tmp(), 'checkout')
  const archive = `${root}.tar`
  mkdirSync(root)
  demand('git', ['-C', checkout, 'archive', '--output', archive, commit])
  demand('tar', ['-xf', archive, '-C', root])
  const installed = packagesIn(checkout)
  const needed = [...packagesIn(root)].filter(([path, { dev }]) => path !== '' && dev !== true)
  // Here some of them may be for development only.
  if (needed.every(([path, { integrity }]) => installed.get(path)?.integrity === integrity)) {
    symlinkSync(join(checkout, 'node_modules'), join(root, 'node_modules'))
  } else demand('sh', [join(root, 'cli', 'setup')])
  return join(root, 'cli', 'gridnode')
}

interface Locked {
  readonly dev?: boolean
  readonly integrity?: string
}

function packagesIn(folder: string): ReadonlyMap<string, Locked> {
  const lock = JSON.parse(readFileSync(join(folder, 'package-lock.json'), 'utf8')) as {
    packages: Readonly<Record<string, Locked>>
  }
  return new Map(Object.entries(lock.packages))
}

function demand(command: string, words: readonly string[]): void {
  const ran = spawnSync(command, words, { encoding: 'utf8' })
  if (ran.status === 0) return
  throw new Error(`${command} ${words.join(' ')}: ${ran.error?.message ?? ran.stderr}`)
}
