// Provides the compiled programs that benchmarks compare: this checkout and the latest release.

import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { program } from '../e2e/site.ts'
import type { Context } from '../harness.ts'
import { release, releaseProgram } from '../released/release.ts'

export const latestRelease = release.version
export const currentProgram = program

/** Uses the release's own build, because that of the tests starts commands and agents more slowly. */
export async function releasedProgram(ctx: Context): Promise<string> {
  const sources = join(releaseProgram(ctx), '../..')
  const { bundleProgram } = await import(join(sources, 'cli/build/bundle.ts'))
  const built = ctx.tmp()
  await bundleProgram(sources, built)
  for (const name of ['node_modules', 'test']) symlinkSync(join(sources, name), join(built, name))
  return join(built, 'cli/gridnode')
}
