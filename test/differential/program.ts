// Runs main.ts from a test.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { follow, type Ran } from '../e2e/batch-place.ts'
import type { Context } from '../harness.ts'

export function runProgram(ctx: Context, args: readonly string[]): Promise<Ran> {
  if (spawnSync('bwrap', ['--unshare-user', '--ro-bind', '/', '/', 'true']).status !== 0) {
    ctx.skip('needs bubblewrap and user namespaces: apt install bubblewrap')
  }
  const place = { directory: process.cwd(), env: process.env as Record<string, string> }
  return follow(place, [process.execPath, join(import.meta.dirname, 'main.ts'), ...args])
}
