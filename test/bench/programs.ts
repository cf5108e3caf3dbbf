// Provides the compiled programs that benchmarks compare: this checkout and the latest release.

import { program } from '../e2e/site.ts'
import type { Context } from '../harness.ts'
import { allReleased, programOf } from '../released/versions.ts'

const release = allReleased.at(-1)!
export const latestRelease = release.commit.slice(0, 8)
export const currentProgram = program

export function releasedProgram(ctx: Context): string {
  return programOf(ctx, release)
}
