// A task with every kind of change, and the program that merges its results in a separate process.

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import type { Context } from '../../harness.ts'

export const setup = `mkdir -p cur tmp/empty; seq 900 | tee raw edited typed t.log >cur/f; ln -s raw in`
export const script = `mv raw moved; echo 1 >edited; seq 2000 >>t.log; echo 1 >new.log; rm -r tmp typed in
  mkdir typed; echo 1 | tee typed/f >in; mv cur run1; ln -s run1 cur`
export const done = { deleted: 2, replaced: 4, notes: [], conflicts: [], unapplied: 0 }

export function buildMergeProgram(ctx: Context): string {
  // The program reads its version two directories above itself.
  const top = ctx.tmp()
  copyFileSync(join(import.meta.dirname, '../../../package.json'), join(top, 'package.json'))
  const program = join(top, 'node/system/merge.mjs')
  const entryPoints = [join(import.meta.dirname, 'merge-program.ts')]
  const external = ['sodium-native', 'classic-level']
  buildSync({
    entryPoints,
    outfile: program,
    bundle: true,
    platform: 'node',
    format: 'esm',
    external,
  })
  return program
}
