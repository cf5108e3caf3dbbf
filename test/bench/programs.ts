// Provides the compiled programs that benchmarks compare: this checkout and the latest release.

import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { program } from '../e2e/site.ts'
import { allReleased, checkout } from '../released/versions.ts'

const { commit } = allReleased.at(-1)!
export const latestRelease = commit.slice(0, 8)
export const currentProgram = program

/** Compiles the release with its own packages and build script. The result stays in `.cache`. */
export async function releasedProgram(): Promise<string> {
  const root = join(checkout, '.cache', `release-${latestRelease}`)
  if (!existsSync(root)) {
    mkdirSync(root, { recursive: true })
    const script = 'git archive "$1" | tar -x -C "$2"'
    execFileSync('sh', ['-c', script, 'sh', commit, root], { cwd: checkout })
  }
  execFileSync('sh', [join(root, 'cli/setup')])
  const script = pathToFileURL(join(root, 'test/runner/build-program.ts')).href
  const { buildProgram } = (await import(script)) as typeof import('../runner/build-program.ts')
  const built = await buildProgram(root, join(root, '.cache', `program-${process.pid}`))
  return built['GRIDNODE_TEST_PROGRAM']!
}
