// Provides the compiled programs that benchmarks compare: this checkout and the latest release.

import { program } from '../e2e/site.ts'
import type { Context } from '../harness.ts'
import { latest, programOf } from '../released/versions.ts'

export const latestRelease = latest.commit.slice(0, 8)
export const currentProgram = program

export function releasedProgram(ctx: Context): string {
  return programOf(ctx, latest)
}
