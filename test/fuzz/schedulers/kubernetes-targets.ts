// Fuzzes the parsers of kubectl's output, starting from the output of a real cluster.

import {
  parseCapacity,
  parseGpusPerNode,
  parseQuantity,
} from '../../../node/scheduler/kubernetes/capacity.ts'
import { parseEvents, parseRows } from '../../../node/scheduler/kubernetes/output.ts'
import { capacityOutput, recorded } from '../../fixtures/kubernetes/recorded.ts'
import { mutateText } from '../mutate.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const unusualValues = ['', '0', '-1', '256', '1e999', '9E', '.5', '%', '0-99999', '1970-01-01']

/** Most mutations of the whole text break its lines, so half of the cases replace one field. */
const draw: Target['draw'] = (random, seeds) => {
  const seed = random.pick(seeds)
  if (random.bernoulli(500)) return mutateText(seed, random, [random.pick(seeds)])
  const fields = seed.split(/([|\n])/)
  const at = random.pick([...fields.keys()].filter((index) => index % 2 === 0))
  const value = random.pick([...unusualValues, ...random.pick(seeds).split(/[|\n]/)])
  return fields
    .with(at, random.bernoulli(300) ? mutateText(value, random, [value]) : value)
    .join('')
}

function requireCounts(values: readonly unknown[]): void {
  for (const one of values.filter((value) => typeof value === 'number')) {
    requireThat(Number.isSafeInteger(one) && one >= 0, `a count: ${one}`)
  }
}

export const kubernetesTargets: readonly Target[] = [
  {
    name: 'Jobs and pods of Kubernetes',
    cost: 3,
    seeds: () => [...recorded.listings.values()],
    draw,
    check(input) {
      for (const row of parseRows(input, { nowEpochMs: 2e12, startTimeoutMs: 0 }) ?? []) {
        requireCounts([...Object.values(row), ...(row.positions ?? []).slice(0, 1_000)])
        requireThat((row.exitCode ?? 0) <= 255, `an exit code: ${row.exitCode}`)
        requireThat(row.jobId === `gn-${row.tag}`, `the Job of ${row.tag}: ${row.jobId}`)
      }
    },
  },
  {
    name: 'nodes, quotas and events of Kubernetes',
    cost: 6,
    seeds: () => [...new Set(recorded.capacity.values())],
    draw,
    check(input) {
      for (const kind of ['quotas', 'pods', 'nodes']) {
        const output = { ...capacityOutput('one pod'), [kind]: input }
        const capacity = parseCapacity(output, { walltimeSecondsMax: 60 })
        if (!capacity) continue
        requireCounts([capacity, ...capacity.queues].flatMap((one) => Object.values(one)))
        requireThat(capacity.coresFree <= capacity.coresTotal, 'more free cores than cores')
        requireThat(
          capacity.memoryBytesFree <= capacity.memoryBytesTotal,
          'more free memory than memory',
        )
      }
      requireThat(!(parseQuantity(input) < 0), 'a negative quantity')
      parseGpusPerNode(input, {})
      parseEvents(input)
    },
  },
]
