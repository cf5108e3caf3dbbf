// Bundles a test program into one file, which halves its startup time. This matters on a slow
// machine, or if the program is started hundreds of times.

import { symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { bundleProgram } from '../cli/build/bundle.ts'
import type { Context } from './harness.ts'

const root = join(import.meta.dirname, '..')

/** @param path the source file, relative to the repository root */
export async function bundled(ctx: Context, path: string): Promise<string> {
  const folder = ctx.tmp()
  await bundleProgram(root, folder, path)
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  return join(folder, 'lib', basename(path).replace(/\.ts$/, '.js'))
}
