// Programs of tests in one file each: one that is started hundreds of times, or on a slow machine,
// starts in half the time.

import { symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { bundleProgram } from '../cli/build/bundle.ts'
import type { Context } from './harness.ts'

const root = join(import.meta.dirname, '..')

/** @param path of the source, from the root of the tree */
export async function bundled(ctx: Context, path: string): Promise<string> {
  const folder = ctx.tmp()
  await bundleProgram(root, folder, path)
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  return join(folder, 'lib', basename(path).replace(/\.ts$/, '.js'))
}
