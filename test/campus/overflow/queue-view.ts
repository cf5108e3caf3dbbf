// Waits for the state of Slurm jobs. All waits at a site share one `squeue` without a login shell,
// because a login for each poll would cost more CPU time than the jobs.

import { execFile } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { eventually } from '../../harness.ts'
import type { CampusSite } from '../campus.ts'

const columns = [
  'JobArrayID',
  'State',
  'Partition',
  'RestartCnt',
  'Requeue',
  'Nice',
  'Reason',
  'TimeLimit',
  'TimeUsed',
  'Comment',
] as const
export type Column = (typeof columns)[number]
type Row = Readonly<Record<Column, string>>

const gatherMs = 150
/** The service and the agent may still change or requeue a job shortly after its end. */
const endedPollsMax = 30
const nextQuery = new Map<CampusSite, Promise<Row[]>>()

/** Runs a command as root, and returns its output. */
export async function withoutLogin(site: CampusSite, command: string): Promise<string> {
  const [program, ...args] = site.user('root').prefix
  return (await promisify(execFile)(program!, [...args, 'sh', '-c', command])).stdout
}

/** The query starts after the call, so it shows the caller's earlier changes. */
function rowsAt(site: CampusSite): Promise<Row[]> {
  if (!nextQuery.has(site)) nextQuery.set(site, query(site))
  return nextQuery.get(site)!
}

async function query(site: CampusSite): Promise<Row[]> {
  await sleep(gatherMs)
  nextQuery.delete(site)
  const format = columns.map((name) => `${name}:|`).join()
  return (await withoutLogin(site, `exec squeue -h -r -t all -O '${format}'`))
    .split('\n')
    .slice(0, -1)
    .map((line) => line.split('|'))
    .map((values) => Object.fromEntries(columns.map((name, at) => [name, values[at]])) as Row)
}

/** Matches a line for the job, or for each task of an array, with spaces between the columns. */
export async function jobShows(
  site: CampusSite,
  id: string,
  expected: RegExp,
  shown: readonly Column[] = ['State', 'Partition', 'Comment'],
): Promise<RegExpExecArray> {
  let endedPolls = 0
  return await eventually(
    async () => {
      const rows = (await rowsAt(site)).filter((row) => `${row.JobArrayID}_`.startsWith(`${id}_`))
      const hasEnded = rows.every(({ State }) => /COMPLETED|FAILED|CANCELLED|TIMEOUT/.test(State))
      endedPolls = hasEnded ? endedPolls + 1 : 0
      const found = expected.exec(
        rows.map((row) => shown.map((name) => row[name]).join(' ')).join('\n'),
      )
      if (!found) throw new Error(rows.map((row) => Object.values(row).join(' ')).join('\n'))
      return found
    },
    {
      what: `job ${id} matches ${expected}`,
      unless: () => (endedPolls > endedPollsMax ? 'the job has ended' : undefined),
    },
  )
}
