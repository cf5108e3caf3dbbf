// Stores the handling of each checked job of version 0.6.0 and earlier, which only its record shows.
// Removes the handlings of version 0.7.0 that have no successor, such as a check that only warns.

import { rmSync } from 'node:fs'
import { uncheckedRows, type Handling } from '../../protocol/handling/handling.ts'
import { openTable, sitePrefixLength } from '../base/state-table.ts'
import type { JobRecord } from '../results/records.ts'
import { namesIn, readRecords, readTable, type Change, type Step } from './step.ts'

const table = 'handlings'

export const handlings: Step = {
  format: 1,
  changes(terminal) {
    const handled = new Set(namesIn(terminal, table).map((name) => name.slice(sitePrefixLength)))
    const added = ['open', 'whole']
      .flatMap((directory) => {
        const jobs = namesIn(terminal, directory).filter((job) => !handled.has(job))
        return readRecords<JobRecord>(terminal, directory, jobs)
      })
      .filter(({ value }) => value.snapshot && !value.returnsOnlyRoots)
      .map(({ value }): Change => ({
        paths: [],
        apply: () =>
          openTable({ terminal, directory: value.node }, table).put(value.job, handlingOf(value)),
      }))
    const withdrawn = readTable<{ unchecked?: string; ifInvalid?: string }>(terminal, table)
      .filter(({ value: { unchecked, ifInvalid } }) =>
        unchecked === undefined ? ifInvalid === 'warn' : !(unchecked in uncheckedRows),
      )
      .map(({ path }): Change => ({ paths: [path], apply: () => rmSync(path, { force: true }) }))
    return [...added, ...withdrawn]
  },
}

function handlingOf({ inPlace, snapshot }: JobRecord): Handling {
  const atHome = inPlace ? 'in_place' : snapshot?.hasHome ? 'native' : 'copy'
  const { runsOnce } = (snapshot ?? {}) as { readonly runsOnce?: true }
  return {
    atHome,
    asOwner: atHome === 'in_place',
    stays: [],
    unchecked: undefined,
    ifInvalid: atHome === 'copy' || runsOnce ? 'fail' : 'run_at_home',
  }
}
