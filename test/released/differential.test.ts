// Tests that the differential test of files finds the known faults of versions 0.4.0 and 0.5.0.

import { join } from 'node:path'
import { circumstancesOf } from '../differential/failure-text.ts'
import { seedsWhere } from '../differential/generate.ts'
import { runProgram } from '../differential/program.ts'
import { assert, suite } from '../harness.ts'
import { lastBefore, programOf } from './versions.ts'

const t = suite('the differential test at released versions')
const version = lastBefore('5')
const casesEach = 12
const faults = {
  'single, limit': ['deletion'],
  'single, cleaner': ['deletion'],
  'single, outside': ['deletion', 'lost content'],
  'single, outside, batch view': ['deletion', 'lost content'],
  'array, shared': ['invented content'],
}

t('at 0.4.0, it finds deleted inputs, vanished writes and invented rows', async (ctx) => {
  const checkout = join(programOf(ctx, version), '..', '..')
  const seeds = Object.keys(faults).flatMap((circumstances) => {
    const all = seedsWhere(1, (one) => circumstancesOf(one) === circumstances)
    return Array.from({ length: casesEach }, () => all.next().value)
  })
  const args = ['--checkout', checkout, '--basic', '--seeds', seeds.join(','), '--show', '0']
  const { code, out, err } = await runProgram(ctx, args)
  const missed = Object.entries(faults)
    .flatMap(([circumstances, kinds]) => kinds.map((kind) => `${kind} (${circumstances})`))
    .filter((group) => !out.includes(group))
  assert.equal([code, missed], [1, []], out + err)
})
