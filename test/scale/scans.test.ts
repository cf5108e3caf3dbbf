// Lists the functions of the state machine that scan a table with a record for each open job. This
// covers the branches that events.test.ts does not reach. No step can scan archived records.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { tablesByJob } from '../../protocol/machine/home/archive/job-records.ts'
import { assert, suite } from '../harness.ts'

const t = suite('full scans of unfinished jobs')
const machine = join(import.meta.dirname, '../../protocol/machine')
const tables = [...tablesByJob, 'auctionKeys', 'homeContracts', 'homeTranches', 'trancheOrders']
const scan = new RegExp(`entries\\(\\s*'(${[...tables, 'timers'].join('|')})'`, 'g')

/** The functions that may scan, grouped by the rare occasion on which they run. */
const allowed = {
  'startup or reload': [
    'onStarted',
    'openQueue',
    'resumeSingletons',
    'resumeFailures',
    'countQueues',
    'countTokens',
    'countSpending',
  ],
  'a large step of the clock': ['onClockAdvanced', 'resetFutureTimes', 'resetLeases'],
  'restoring a backup': ['endJobs', 'endWork', 'failTasks'],
  "an administrator's command": ['abandonHost', 'eraseUser'],
  'a dispute, evidence or a change of protocol': ['acceptDueOf', 'closeBarredContracts'],
  "a reconciliation, or a peer's first contact after startup or a snapshot": [
    'saveOutcomes',
    'issueOverdue',
  ],
}

t('only startup, recovery and administration scan the records of all unfinished jobs', () => {
  const found = readdirSync(machine, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .flatMap((path) => {
      const source = readFileSync(join(machine, path), 'utf8')
      return Array.from(source.matchAll(scan), ({ index }) => {
        const functions = [...source.slice(0, index).matchAll(/^(?:export )?function\*? (\w+)/gm)]
        return functions.at(-1)?.[1] ?? path
      })
    })
  assert.equal([...new Set(found)].sort(), Object.values(allowed).flat().sort())
})
