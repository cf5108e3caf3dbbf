// Tests which machines fit into the calendars of Slurm and Grid Engine.

import { parseGridEngineCalendar } from '../../../node/scheduler/grid-engine/calendar.ts'
import { parseSlurmCalendar } from '../../../node/scheduler/slurm/calendar.ts'
import { parseNodes } from '../../../node/scheduler/slurm/capacity.ts'
import {
  fitChanges,
  type CalendarNode,
  type NodeNeed,
} from '../../../protocol/rules/market/calendar.ts'
import { assert, suite } from '../../harness.ts'
import { gridEngineListings, listedEpochMs, slurmListings } from './calendar-listings.ts'

const t = suite('calendars of batch schedulers')
const hourMs = 3_600_000

/** Returns how many machines of one core and one hour fit, at each of these hours from now. */
function fitting(
  node: CalendarNode | undefined,
  hours: number[],
  change: Partial<NodeNeed> = {},
): number[] {
  const need = { cores: 1, memoryMib: 1, gpus: 0, walltimeSeconds: 3_000, durationMs: hourMs }
  const changes = fitChanges(node!, { ...need, sharing: 'any', ...change })
  return hours.map((hour) =>
    changes
      .filter(({ epochMs }) => epochMs <= listedEpochMs + hour * hourMs)
      .reduce((sum, { by }) => sum + by, 0),
  )
}

t(
  '[RENT-16] Slurm: hardware threads, uneven and unlimited jobs, and all kinds of reservation',
  () => {
    const [n1, n2, n3, n4, n5] = parseSlurmCalendar(slurmListings, undefined, listedEpochMs)
    assert.equal(fitting(n1, [0, 1, 2, 4, 5.5, 8]), [0, 0, 1, 2, 1, 4])
    assert.equal(fitting(n1, [7, 8], { sharing: 'whole' }), [0, 1])
    assert.equal(fitting(n2, [0, 4, 2_000]), [2, 2, 3])
    for (const node of [n3, n4]) assert.equal(fitting(node, [0, 1, 24, 168, 336]), [0, 4, 4, 0, 0])
    assert.equal(n5, undefined)
  },
)

t('a reserved Slurm node counts toward the total capacity, but is not free', () => {
  const { coresTotal, coresFree } = parseNodes(slurmListings.nodes)!
  assert.equal([coresTotal, coresFree], [24, 4])
})

t(
  "[RENT-16] Grid Engine: consumables, a job in a reservation, and one with its queue's limit",
  () => {
    const config = { memoryComplex: 'mem', gpuComplex: 'gpu' }
    const [host] = parseGridEngineCalendar(gridEngineListings, config, listedEpochMs)
    assert.equal(fitting(host, [0, 1.5, 3, 5, 23, 25]), [3, 5, 7, 5, 7, 8])
    assert.equal(fitting(host, [0, 3, 5, 7], { gpus: 1 }), [0, 2, 0, 2])
    assert.equal(fitting(host, [0, 3, 25], { memoryMib: 4_096 }), [0, 1, 2])
  },
)

t('[RENT-16] Grid Engine: other queues count only if the host limits their slots together', () => {
  const queues = gridEngineListings.queues.replace(
    '<queue_info>',
    '$&<Queue-List><name>grid@sge-head</name><slots_total>6</slots_total></Queue-List>',
  )
  const fit = (hosts: string): number[] =>
    fitting(
      parseGridEngineCalendar(
        { ...gridEngineListings, queues, hosts },
        { queue: 'grid' },
        listedEpochMs,
      )[0],
      [0, 25],
    )
  assert.equal(
    [fit(gridEngineListings.hosts), fit('')],
    [
      [3, 6],
      [6, 6],
    ],
  )
})
