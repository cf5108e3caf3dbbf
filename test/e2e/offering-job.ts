// Runs a checked job that opens all of its offered files at another site.

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, type Context } from '../harness.ts'
import { ended, openFederation } from './federation.ts'
import { logOf, submit } from './jobs.ts'

/** In the order of a manifest. */
export const offeredNames = ['<b>bold', ...Array.from({ length: 11 }, (_, at) => `part-${10 + at}`)]

export async function runOfferingJob(ctx: Context) {
  if (spawnSync('bwrap', ['--version']).status !== 0) ctx.skip('needs bwrap')
  const federation = await openFederation(ctx, {
    sites: ['a.example', 'b.example'].map((name) => ({ name, cores: 1 })),
    set: { 'scheduler.sandbox': '"bubblewrap"' },
  })
  const [home, folder] = [federation.site('a.example'), ctx.tmp()]
  const names = [...offeredNames, 'table']
  for (const name of names) writeFileSync(join(folder, name), `${name}\n`)
  const job = await submit(home, {
    script: 'cat ./*bold part-* table',
    inputs: names.map((name) => ({ path: join(folder, name), name })),
    offered: offeredNames,
    options: { place: 'remote', facts: { check: ['required', 'moved'] } },
  })
  const { state, note } = await ended(home, job)
  assert.equal([state, await logOf(home, job)], ['done', `${names.join('\n')}\n`], note)
  return { federation, home, job }
}
