// Builds the program in its installed form once per run, for tests that start real daemons. The
// directory is named by its content, so that later runs reuse its compile cache.

import { createHash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
} from 'node:fs'
import { join } from 'node:path'

const keptMs = 86_400_000

/** @returns the environment that gives tests its location; empty in a tree without a program */
export async function buildProgram(
  root: string,
  scratch: string,
): Promise<Readonly<Record<string, string>>> {
  if (!existsSync(join(root, 'cli/build/bundle.ts'))) return {}
  const { bundleProgram } = await import('../../cli/build/bundle.ts')
  await bundleProgram(root, scratch)
  const hash = createHash('sha256')
  for (const path of readdirSync(scratch, { recursive: true, encoding: 'utf8' }).toSorted()) {
    hash.update(path)
    if (statSync(join(scratch, path)).isFile()) hash.update(readFileSync(join(scratch, path)))
  }
  const folder = join(root, '.cache/program')
  const built = join(folder, hash.digest('hex').slice(0, 16))
  mkdirSync(folder, { recursive: true })
  removeOld(folder)
  if (existsSync(built)) utimesSync(built, new Date(), new Date())
  else {
    symlinkSync(join(root, 'node_modules'), join(scratch, 'node_modules'))
    moveInto(scratch, built)
  }
  return { GRIDNODE_TEST_PROGRAM: join(built, 'cli/gridnode') }
}

/** Another run may have created the same build in the meantime. */
function moveInto(scratch: string, built: string): void {
  try {
    renameSync(scratch, built)
  } catch (error) {
    if (!existsSync(built)) throw error
  }
}

function removeOld(folder: string): void {
  for (const name of readdirSync(folder)) {
    const path = join(folder, name)
    if (Date.now() - statSync(path).mtimeMs > keptMs) rmSync(path, { recursive: true })
  }
}
