// Runs a script as a task, and lists what the host finds outside the task's directory.

import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { hasOutsideWrites, walkOutside } from '../../../../node/staging/collect-outside.ts'
import { openRoot } from '../../../../node/staging/confined.ts'
import { rootsDirectory } from '../../../../protocol/rules/jobs/roots.ts'
import { assert, type Context } from '../../../harness.ts'

export function taskDirectory(ctx: Context): string {
  if (spawnSync('bwrap', ['--dev-bind', '/', '/', 'true']).status !== 0) ctx.skip('needs bwrap')
  const directory = ctx.tmp()
  mkdirSync(join(directory, '.gridnode/tmp'), { recursive: true })
  return directory
}

export function run(cwd: string, prefix: readonly string[], script: string): string {
  const [program, ...words] = [...prefix, 'sh', '-ec', script]
  const ran = spawnSync(program, words, { cwd, encoding: 'utf8' })
  assert.equal(ran.status, 0, ran.stderr)
  return ran.stdout
}

export async function written(directory: string, seenAt: string): Promise<string[]> {
  await using root = await openRoot(directory)
  const found: string[] = []
  const add = (path: string): boolean => found.push(path.slice(rootsDirectory.length)) > 0
  await walkOutside(
    {
      root,
      prefix: '',
      enters: () => true,
      takes: () => true,
      file: async (path) => void add(path),
      emptyDirectory: (path) => add(`${path}/`),
      link: (path) => add(`${path}@`),
      problem: ({ path }) => add(`${path}!`),
    },
    seenAt,
  )
  assert.equal(await hasOutsideWrites(root, seenAt), found.length > 0)
  return found.toSorted()
}
