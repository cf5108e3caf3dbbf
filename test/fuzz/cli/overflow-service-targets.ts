// Fuzzes what the overflow service reads as root: Slurm's output and state, and the daemon's responses.

import { parseOffers } from '../../../node/overflow/service/market.ts'
import { findArguments, parseEnvironment } from '../../../node/overflow/service/saved-job.ts'
import {
  nameOf,
  parseNodes,
  parsePriorityRule,
  parseQueue,
} from '../../../node/overflow/service/slurm.ts'
import { parseJson } from '../../../node/system/decoding.ts'
import { queued, queueRow, savedRecord, separator } from '../../node/overflow/queue-rows.ts'
import { codeOf, onlyThrows, requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

export const overflowServiceTargets: readonly Target[] = [
  {
    name: 'overflow-slurm',
    cost: 3,
    seeds: () => [
      queueRow() + queueRow({ ArrayTaskID: '12', Comment: 'a\ngridnode: returned' }),
      'NodeName=grid1 CPUAlloc=6 CPUTot=256 State=MIXED+RESERVED\n',
      'PriorityMaxAge  = 7-00:00:00\nPriorityWeightAge  = 1000\n',
    ],
    check(input) {
      const jobs = unlessMalformed(() => parseQueue(input, separator)) ?? []
      for (const row of [...jobs, ...parseNodes(input), parsePriorityRule(input)]) {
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
    },
  },
  {
    name: 'overflow-saved-state',
    cost: 1,
    seeds: () => [
      savedRecord(
        7,
        1_000,
        100,
        0,
        1_000,
        '/w',
        2,
        '/w/j',
        'a b',
        1,
        'SLURM_ARRAY_TASK_COUNT=2',
      ).toString('latin1'),
      '\x02\0\0\0A=1\0B=2\0',
    ],
    check(input) {
      const bytes = Buffer.from(input, 'latin1')
      const job = { ...queued({ ArrayTaskID: '1' }), command: '/w/j', directory: '/w' }
      const { args = [], variables = [] } = findArguments(bytes, job, 22.05) ?? {}
      const texts = [...args, ...variables, ...(parseEnvironment(bytes) ?? [])]
      requireThat(!texts.join('').includes('\0'), 'a string extends past its end')
    },
  },
  {
    name: 'overflow-market',
    cost: 2,
    seeds: () => [
      '[{"site":"b","own":false,"up":true,"coresFree":8,"coresPerTaskMax":4,"expiresInSeconds":9}]',
    ],
    check(input) {
      const cores = unlessMalformed(() => parseOffers(parseJson(input))) ?? 0
      requireThat(Number.isSafeInteger(cores) && cores >= 0, 'a count is out of range')
    },
  },
]

function unlessMalformed<T>(parse: () => T): T | undefined {
  return onlyThrows(parse, (error) => codeOf(error) === 'malformed')
}
