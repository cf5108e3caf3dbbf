// Fuzzes the offers that a gateway site reads from the other federation.

import * as v from 'valibot'
import { capacityOf, usableSites } from '../../node/scheduler/federation/capacity.ts'
import { offersSchema } from '../../node/scheduler/federation/responses.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'

const offer = (site: string, scheduler: string): object => ({
  site,
  scheduler,
  up: true,
  coresTotal: 64,
  coresFree: 16,
  memoryMibTotal: 262_144,
  memoryMibFree: 65_536,
  tasksQueued: 3,
  tasksRunning: 48,
  coresPerTaskMax: 32,
  memoryMibPerTaskMax: 131_072,
  walltimeSecondsMax: 86_400,
  askedCoreHour: '1000000',
  attributes: { arch: 'x86_64' },
})

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

export const federationTargets: readonly Target[] = [
  {
    name: 'offers of another federation',
    cost: 2,
    seeds: () => [
      JSON.stringify([offer('b.example', 'slurm'), offer('c.example', 'embedded')]),
      JSON.stringify([offer('b.example', 'slurm'), offer('gw.example', 'federation')]),
    ],
    check(input) {
      const offers = v.safeParse(offersSchema, parseJson(input))
      if (!offers.success) return
      const sites = usableSites(offers.output, undefined)
      requireThat(
        sites.every(({ scheduler }) => scheduler !== 'federation'),
        '[FED-1] a gateway site counts as capacity',
      )
      const capacity = capacityOf(sites)
      for (const one of Object.values(capacity).filter((value) => typeof value === 'number')) {
        requireThat(Number.isSafeInteger(one) && one >= 0, `a count: ${one}`)
      }
      requireThat(capacity.coresFree <= capacity.coresTotal, 'more free cores than cores')
      requireThat(
        capacity.memoryBytesFree <= capacity.memoryBytesTotal,
        'more free memory than memory',
      )
    },
  },
]
