// Tests the parsers of kubectl's output on that of a real cluster (test/fixtures/kubernetes).
// States that the test cluster cannot produce are derived from the nearest recorded one.

import { parseCapacity, parseQuantity } from '../../../../node/scheduler/kubernetes/capacity.ts'
import { parseRows, type RowContext } from '../../../../node/scheduler/kubernetes/output.ts'
import { capacityOutput, recorded, section, tag } from '../../../fixtures/kubernetes/recorded.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('kubernetes output')
const listing = (name: string): string => section('listings', name)

/** Returns `POSITIONS PHASE` for each index that has or had a pod. */
function phases(text: string, context: Partial<RowContext> = {}): string[] | undefined {
  return parseRows(text, { nowEpochMs: latestTimeIn(text), startTimeoutMs: 600_000, ...context })
    ?.filter(({ positions }) => positions)
    .map(({ positions, phase }) => `${positions?.join()} ${phase}`)
}

function latestTimeIn(text: string): number {
  const times = text.replaceAll('%3A', ':').match(/2001-[\d:T-]+Z/g) ?? []
  return Math.max(0, ...times.map((time) => Date.parse(time)))
}

function hoursAfter(text: string, hours: number): Pick<RowContext, 'nowEpochMs'> {
  return { nowEpochMs: latestTimeIn(text) + hours * 3_600_000 }
}

function edited(text: string, from: string | RegExp, to: string): string {
  const result = text.replace(from, to)
  assert.ok(result !== text, `the sample contains ${from}`)
  return result
}

t('parses every recorded Job and pod listing, and rejects every truncation of one', () => {
  for (const [name, text] of recorded.listings) {
    assert.ok(phases(text), name)
    for (let length = 0; length < text.length - 1; length++) {
      assert.equal(phases(text.slice(0, length)), undefined, `${name}, ${length} characters`)
    }
  }
})

t("reads a task's outcome from the Job once the task's pod is removed", () => {
  assert.equal(phases(listing('array without pods')), ['0,1,2,4 exited', '3 lost'])
})

t('gives up on an invalid image name at once, and on a failed pull after the timeout', () => {
  assert.equal(phases(listing('invalid image name')), ['0 stuck'])
  const text = listing('pull failure')
  assert.equal(phases(text), ['0 queued'])
  assert.equal(phases(text, hoursAfter(text, 1)), ['0 stuck'])
})

t('keeps an unschedulable pod queued, however long it waits', () => {
  const text = listing('unschedulable')
  assert.equal(phases(text, hoursAfter(text, 100)), ['0 queued'])
})

t('reports a pod as lost if it does not terminate, as on a failed node', () => {
  const text = listing('being evicted')
  assert.equal(phases(text), ['0 running'])
  assert.equal(phases(text, hoursAfter(text, 1)), ['0 lost'])
})

t('reports a task as running if its pod still runs after the Job is gone', () => {
  assert.equal(phases(edited(listing('running'), /^Job.*\n/, '')), ['0 running'])
})

t("reports a task's end only once its pod reaches a final phase, or after a timeout", () => {
  const text = edited(listing('evicted by the kubelet'), /Failed\|Evicted\|[^|]*/, 'Running||')
  assert.equal(phases(text), ['0 running'])
  assert.equal(phases(text, hoursAfter(text, 1)), ['0 exited'])
})

t('reports a container as lost if CRI-O has no exit code for it', () => {
  assert.equal(phases(edited(listing('array'), '|7\n', '|-1\n'))?.[3], '3 lost')
})

t('an outdated pod creation error does not fail a queued task before the start timeout', () => {
  const text = edited(listing('array'), /^(Job\|[^|]*).*/, '$1||||')
  const refusals = new Map([[`gn-${tag}`, { message: 'the webhook timed out', sinceEpochMs: 0 }]])
  const remaining = (hours: number): string | undefined =>
    parseRows(text, { ...hoursAfter(text, hours), startTimeoutMs: 600_000, refusals })?.at(-1)
      ?.phase
  assert.equal([remaining(0), remaining(1)], ['queued', 'stuck'])
})

t('parses quantities', () => {
  const valid = {
    '500m': 0.5,
    '1.5': 1.5,
    '1k': 1e3,
    '1e3': 1e3,
    '1E': 1e18,
    '1536Mi': 1.5 * 2 ** 30,
  }
  for (const [text, value] of Object.entries(valid)) assert.equal(parseQuantity(text), value, text)
  for (const text of ['1K', '1GB', 'Gi', '1 Gi']) assert.ok(Number.isNaN(parseQuantity(text)), text)
  // Backtracking would take minutes.
  assert.ok(Number.isNaN(parseQuantity(`${'9'.repeat(1_000_000)}?`)))
})

t('reads the capacity from the quota, or else from the nodes', () => {
  const [idle, busy, limited] = ['idle', 'one pod', 'quota exceeded'].map((name) =>
    parseCapacity(capacityOutput(name), { walltimeSecondsMax: 60 })!,
  )
  assert.equal([idle?.coresTotal, idle?.coresFree, idle?.gpusTotal], [16, 16, 4])
  assert.equal([busy?.coresTotal, busy?.coresFree, busy?.tasksRunning], [16, 15, 1])
  assert.equal(idle!.memoryBytesFree - busy!.memoryBytesFree, 2 ** 26)
  assert.equal([limited?.coresTotal, limited?.coresFree, limited?.gpusTotal], [2, 1, 1])
  assert.equal(limited?.memoryBytesFree, 1.5 * 2 ** 30 - 2 ** 26)
})
