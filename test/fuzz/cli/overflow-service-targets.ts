// Fuzzes what the overflow service reads as root: Slurm's output and the daemon's responses.

import { parseOffers, parseSlots } from '../../../node/overflow/service/market.ts'
import {
  nameOf,
  parseNodes,
  parsePriorityRule,
  parseQueue,
  parseReservations,
  reservationPrefix,
} from '../../../node/overflow/service/slurm.ts'
import { parseJson } from '../../../node/system/decoding.ts'
import { queueRow, separator } from '../../node/overflow/queue-rows.ts'
import { codeOf, onlyThrows, requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

export const overflowServiceTargets: readonly Target[] = [
  {
    name: 'overflow-slurm',
    cost: 3,
    seeds: () => [
      queueRow() + queueRow({ ArrayTaskID: '12', Comment: 'a\ngridnode: returned' }),
      'NodeName=grid1 CPUAlloc=6 CPUTot=256 State=MIXED+RESERVED\n',
      `ReservationName=${reservationPrefix}a EndTime=9 Nodes=grid1 CoreCnt=2 CoreIDs=0-1\n`,
      'PriorityMaxAge  = 7-00:00:00\nPriorityWeightAge  = 1000\n',
    ],
    check(input) {
      const jobs = unlessMalformed(() => parseQueue(input, separator)) ?? []
      const reservations = parseReservations(input)
      for (const row of [
        ...jobs,
        ...parseNodes(input),
        ...reservations,
        parsePriorityRule(input),
      ]) {
        const numbers = Object.values(row).filter((value) => typeof value === 'number')
        requireThat(numbers.every(Number.isSafeInteger), 'a number is no integer')
      }
      for (const job of jobs) {
        for (const tasks of job.tasks.split(',')) {
          requireThat(
            /^\d+(_\d+)?$/.test(nameOf({ ...job, tasks })),
            'a name is not that of one job',
          )
        }
      }
      requireThat(
        reservations.every(({ name }) => name.startsWith(reservationPrefix)),
        'a foreign reservation is listed',
      )
    },
  },
  {
    name: 'overflow-market',
    cost: 2,
    seeds: () => [
      '[{"site":"b","own":false,"up":true,"coresFree":8,"coresPerTaskMax":4,"expiresInSeconds":9}]',
      '{"plans":[{}],"sites":[{"site":"b","verdict":"bid","slots":3,"tasksMax":2}]}',
    ],
    check(input) {
      const value = parseJson(input)
      const cores = unlessMalformed(() => parseOffers(value).values()) ?? []
      const slots = unlessMalformed(() => parseSlots(value, new Map([['b', 1]]))) ?? 0
      requireThat(
        [...cores, slots].every((count) => Number.isSafeInteger(count) && count >= 0),
        'a count is out of range',
      )
    },
  },
]

function unlessMalformed<T>(parse: () => T): T | undefined {
  return onlyThrows(parse, (error) => codeOf(error) === 'malformed')
}
