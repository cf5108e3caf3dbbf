// Lists the released versions, oldest first, and installs each to run beside the current one. Each
// release adds a row (test/README.md).

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Context } from '../harness.ts'

export interface Released {
  /** N for release 0.N.0, and the name of its directory in GRIDNODE_TEST_RELEASED_DATA. */
  readonly name: string
  readonly commit: string
}

export const allReleased: readonly Released[] = [
  { name: '1', commit: '7157bef451623133532340d8b6e84931361c9d0e' },
  { name: '2', commit: '0dbea28e27af301df03fe08c80c7dd22505acfc6' },
  { name: '3', commit: '6a1114ee348a5d1c626dcdba58af9b8978777828' },
  // Also represents a4255c5a, the first commit released as 0.4.0, which has the same stored format.
  { name: '4', commit: 'e4c2da05e298837761fd6c13367471cf83918801' },
  { name: '5', commit: 'aa2f262ff38a4befe525f0767560da64dd80e558' },
  { name: '6', commit: '9fcb46922b70ede45910ab1ce04b8afd93a48233' },
]

export const checkout = join(import.meta.dirname, '..', '..')
export const latest = allReleased.at(-1)!

/** A directory with data that the versions wrote, and a program `check` that compares it. */
export const releasedData =
  process.env['GRIDNODE_TEST_RELEASED_DATA'] ||
  [join(checkout, '../shared/released')].find((path) => existsSync(join(path, 'check')))

export function named(name: string): Released {
  return allReleased[indexOf(name)]!
}

/** Whether `version` is older than the version called `name`, and so lacks what that one added. */
export function predates(version: Released, name: string): boolean {
  return indexOf(version.name) < indexOf(name)
}

/** Returns the last version that lacks what the version called `name` added. */
export function lastBefore(name: string): Released {
  return allReleased[indexOf(name) - 1]!
}

/** Returns the versions that have what the version called `name` added. */
export function since(name: string): Released[] {
  return allReleased.filter((version) => !predates(version, name))
}

/** Returns the versions that lack what the version called `name` added. */
export function olderThan(name: string): Released[] {
  return allReleased.slice(0, indexOf(name))
}

/** Runs `body` for all `versions` at the same time, and reports each version for which it fails. */
export async function withEach(
  versions: readonly Released[],
  body: (version: Released) => Promise<void>,
): Promise<void> {
  const failures: [name: string, error: Error][] = []
  await Promise.all(
    versions.map((version) =>
      body(version).catch((error: Error) => failures.push([version.name, error])),
    ),
  )
  if (!failures[0]) return
  // The first error keeps its identity, which marks a violated invariant.
  const [, first] = failures[0]
  first.stack = failures.map(([name, { stack }]) => `version ${name}: ${stack}`).join('\n')
  throw first
}

function indexOf(name: string): number {
  const index = allReleased.findIndex((version) => version.name === name)
  if (index < 0) throw new Error(`there is no released version ${name}`)
  return index
}

/** Returns why a commit is missing from this checkout's history, or undefined if it is present. */
function missing(commit: string): string | undefined {
  const known = spawnSync('git', ['-C', checkout, 'cat-file', '-e', `${commit}^{commit}`])
  return known.status === 0 ? undefined : (known.error?.message ?? String(known.stderr).trim())
}

/** Returns the version's `cli/gridnode`. All tests share one installation, and must not modify it. */
export function programOf(ctx: Context, { name, commit }: Released): string {
  const why = missing(commit)
  if (why !== undefined) {
    // With CI=true, the runner counts this as a failure.
    ctx.skip(
      `version ${name}, commit ${commit}, is not in the history of this checkout; a clone ` +
        `without all of it gets it by 'git fetch --unshallow' (${why})`,
    )
  }
  return install(commit)
}

/**
 * Installs all versions if one of the test files uses them all. Version 1 downloads its own
 * packages, which a test process cannot do because it has no network.
 */
export function installReleasesFor(paths: readonly string[]): void {
  const usesAll = (path: string): boolean =>
    path.startsWith('test/released/') ||
    (path === 'test/smoke/released-data.test.ts' && releasedData === undefined)
  if (!paths.some(usesAll)) return
  for (const { commit } of allReleased) if (missing(commit) === undefined) install(commit)
}

function install(commit: string): string {
  const root = join(checkout, '.cache', 'released', commit)
  mkdirSync(dirname(root), { recursive: true })
  const command = [process.execPath, join(import.meta.dirname, 'install.ts'), commit, root]
  requireCommand('flock', ['--timeout', '1200', `${root}.lock`, ...command])
  return join(root, 'cli', 'gridnode')
}

function requireCommand(command: string, words: readonly string[]): void {
  const ran = spawnSync(command, words, { encoding: 'utf8' })
  if (ran.status === 0) return
  throw new Error(`${command} ${words.join(' ')}: ${ran.error?.message ?? ran.stderr}`)
}
