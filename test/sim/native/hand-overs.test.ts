// Runs the hand-over with faults, and tests that the checks detect a faulty one.

import { handOver } from '../../../protocol/agent/hand-over.ts'
import { assert, suite } from '../../harness.ts'
import { runHandOvers } from './hand-overs.ts'

const t = suite('the hand-over in the simulator')

for (const seed of [1, 3, 8]) {
  t(`[NATIVE-13] seed ${seed}: one run of each task counts, and none stays held`, async () => {
    const { commits, outcomes } = await runHandOvers(seed)
    assert.ok(commits > 0)
    if (seed === 8) assert.ok(outcomes['discarded by their owners'] > 0)
  })
}

t(
  '[NATIVE-19] the same holds for blocks, with lost messages and the actions of their owners',
  async () => {
    const { outcomes } = await runHandOvers(14)
    assert.ok(outcomes['left in blocks'] > outcomes['returned from blocks'])
    assert.ok(outcomes['returned from blocks'] > 0)
  },
)

t('[NATIVE-13] a release while the controller is silent undoes no later claim', async () => {
  const { commits } = await runHandOvers(673_807_873)
  assert.ok(commits > 0)
})

const faulty: Record<string, [typeof handOver, RegExp]> = {
  'releases the tasks that have left': [
    (record, seen, now) =>
      handOver(record, { ...seen, work: seen.work && { ...seen.work, away: '' } }, now),
    /law 2/,
  ],
  'forgets its claim': [
    (record, seen, now) =>
      handOver(seen.isOpen ? record : { ...record, claim: undefined }, seen, now),
    /still held/,
  ],
}

for (const [name, [decide, violation]] of Object.entries(faulty)) {
  t(`the checks detect an agent that ${name}`, async () => {
    await assert.rejects(runHandOvers(8, { decide }), violation)
  })
}
