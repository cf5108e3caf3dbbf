// Tests that the differential test of files finds the known faults of versions 0.4.0 to 0.6.0.

import { join } from 'node:path'
import { operationsOf } from '../differential/case.ts'
import { circumstancesOf } from '../differential/failure-text.ts'
import { generateHostCase } from '../differential/generate-host.ts'
import { seedsWhere } from '../differential/generate.ts'
import { runProgram } from '../differential/program.ts'
import { assert, suite } from '../harness.ts'
import { lastBefore, named, programOf } from './versions.ts'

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

/** By seed: the failure. The comments state the fault. */
const concurrentFaults = {
  // Retracting the early copies of a lost run deletes the results of a later run.
  654: 'lost content (concurrent, resubmission, local, watch, abandon)',
  // A result, or an early copy, replaces a file that a local job has open.
  167: 'lost content (concurrent, append, local, open file)',
  1299: 'lost content (concurrent, append, local, open file, watch)',
  // A result does not return, and the dependent job publishes a stale file and deletes the input.
  374: 'lost content (chain, pipeline, outside, afterok)',
  // Jobs that share a work list all do the same item.
  1092: 'lost content (array, claim)',
  379: 'lost content (concurrent, lock)',
}

t(
  'at 0.5.0, it finds retracted results, lost lines, stale inputs and lost updates',
  async (ctx) => {
    const checkout = join(programOf(ctx, named('5')), '..', '..')
    const seeds = Object.keys(concurrentFaults).join()
    const { code, out, err } = await runProgram(ctx, ['--checkout', checkout, '--seeds', seeds])
    const missed = Object.entries(concurrentFaults).filter(
      ([seed, group]) => !out.includes(`${group}: ${seed}\n`),
    )
    assert.equal([code, missed], [1, []], out + err)
  },
)

/** The features of generate-host.ts. */
const hostFaults = 'software crossing space times listing lines move link'.split(' ')

t(
  'at 0.6.0, it finds refusals, a full disk, other orders, torn lines and lost links',
  async (ctx) => {
    const checkout = join(programOf(ctx, named('6')), '..', '..')
    const hasOnly = (seed: number, name: string): boolean =>
      operationsOf(generateHostCase(seed))
        .flatMap(({ pattern }) => pattern ?? [])
        .join() === name
    const all = Array.from({ length: 200 }, (_, at) => at + 1)
    const seeds = hostFaults.flatMap((name) =>
      all.filter((seed) => hasOnly(seed, name)).slice(0, 3),
    )
    const args = ['--checkout', checkout, '--host', '--seeds', seeds.join(), '--show', '0']
    const { code, out, err } = await runProgram(ctx, args)
    const isFound = (name: string): boolean =>
      new RegExp(
        `(deletion|lost content|invented content|no serial order) \\(\\w+, ${name}\\b`,
      ).test(out)
    assert.equal([code, hostFaults.filter((name) => !isFound(name))], [1, []], out + err)
  },
)
