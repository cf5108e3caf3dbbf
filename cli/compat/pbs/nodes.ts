// Shows the server, its queue and its nodes for `qstat` and `pbsnodes`. Each site appears as a
// node.

import type { OfferRow } from '../../../protocol/api/jobs.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { findLines, type Line } from '../../batch/rows.ts'
import { badUsage, getopt } from '../batch/getopt.ts'
import { hoursText, usInstant } from '../batch/value-text.ts'
import { pbsQueue } from './fields.ts'

/** Counts the jobs in each state, for the server and queue tables. */
async function countsOf(context: Context): Promise<{ total: number; all: readonly number[] }> {
  const { lines } = await findLines(context, { state: 'open' })
  const count = (state: Line['state']): number =>
    lines.filter((line) => line.state === state).length
  const [queued, running, held, waiting, exiting] = [
    count('waiting'),
    count('running'),
    count('held'),
    count('parked'),
    count('returning'),
  ]
  return { total: lines.length, all: [queued, running, held, waiting, 0, exiting] }
}

const countNames = ['Queued', 'Running', 'Held', 'Waiting', 'Transit', 'Exiting']

function fullCounts(all: readonly number[]): string {
  return `    state_count = ${all.map((count, at) => `${countNames[at]}:${count}`).join(' ')} \n`
}

export async function showServer(context: Context, server: string, full: boolean): Promise<number> {
  const { total, all } = await countsOf(context)
  const cells = [0, total, ...all].map((count) => String(count).padStart(5)).join(' ')
  await context.terminal.out.write(
    full
      ? `Server: ${server}\n    server_state = Active\n    total_jobs = ${total}\n` +
          `${fullCounts(all)}    default_queue = ${pbsQueue}\n\n`
      : 'Server             Max   Tot   Que   Run   Hld   Wat   Trn   Ext Status\n' +
          `${'-'.repeat(16)} ${'----- '.repeat(8)}${'-'.repeat(11)}\n` +
          `${server.slice(0, 16).padEnd(16)} ${cells} Active\n`,
  )
  return exitCodes.done
}

export async function showQueues(context: Context, full: boolean): Promise<number> {
  const { total, all } = await countsOf(context)
  const cell = (count: number): string => String(count).padStart(5)
  await context.terminal.out.write(
    full
      ? `Queue: ${pbsQueue}\n    queue_type = Execution\n    total_jobs = ${total}\n` +
          `${fullCounts(all)}    enabled = True\n    started = True\n\n`
      : 'Queue              Max   Tot Ena Str   Que   Run   Hld   Wat   Trn   Ext Type\n' +
          `${'-'.repeat(16)} ----- ----- --- --- ${'----- '.repeat(6)}----\n` +
          `${pbsQueue.padEnd(16)} ${cell(0)} ${cell(total)} yes yes ${all.map(cell).join(' ')} Exec\n`,
  )
  return exitCodes.done
}

/** Implements `qstat -q`: the queue's per-job limits and job counts. */
export async function showLimits(context: Context, server: string): Promise<number> {
  const { all } = await countsOf(context)
  const offers = await context.client().call('GET /v1/offers')
  const longest = Math.max(0, ...offers.map((row) => row.walltimeSecondsMax))
  const [queued = 0, running = 0, held = 0, waiting = 0] = all
  const wait = queued + held + waiting
  const counts = `${String(running).padStart(5)} ${String(wait).padStart(5)}`
  await context.terminal.out.write(
    `\nserver: ${server}\n\n` +
      'Queue            Memory CPU Time Walltime Node   Run   Que   Lm  State\n' +
      '---------------- ------ -------- -------- ---- ----- ----- ----  -----\n' +
      `${pbsQueue.padEnd(16)}   --      --    ${hoursText(longest).padStart(8)}  --  ${counts}` +
      `   --   E R\n${' '.repeat(47)}----- -----\n${' '.repeat(47)}${counts}\n`,
  )
  return exitCodes.done
}

export async function pbsnodes(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'pbsnodes',
    options: [
      'all a',
      'list l',
      'table S',
      'jobs j',
      'long L',
      'json F =',
      'delimiter D =',
      'host H',
      'verbose v',
      'server s =',
    ],
  })
  const offers = await context.client().call('GET /v1/offers')
  const names = parsed.operands
  const rows = offers
    .filter(({ site }) => names.length === 0 || names.includes(site))
    .filter((row) => !parsed.has('list') || stateOf(row) === 'down')
  if (rows.length === 0 && !parsed.has('list')) {
    throw failure('not_found', `pbsnodes: Unknown node  ${names.join(' ')}`)
  }
  const { out } = context.terminal
  if (parsed.has('json')) {
    const format = parsed.value('json')?.toLowerCase()
    if (format !== 'json') throw badUsage('pbsnodes', `-F: expected json, got '${format}'`)
    const nodes = Object.fromEntries(
      rows.map((row) => [
        row.site,
        {
          Mom: row.site,
          ntype: 'PBS',
          state: stateOf(row),
          pcpus: row.coresTotal,
          resources_available: {
            host: row.site,
            mem: `${row.memoryMibTotal}mb`,
            ncpus: row.coresTotal,
            vnode: row.site,
          },
          resources_assigned: {
            mem: `${row.memoryMibTotal - row.memoryMibFree}mb`,
            ncpus: row.coresTotal - row.coresFree,
          },
        },
      ]),
    )
    await out.write(
      `${JSON.stringify(
        {
          timestamp: Math.floor(context.terminal.nowEpochMs() / 1_000),
          pbs_version: '20.0-gridnode',
          nodes,
        },
        null,
        4,
      )}\n`,
    )
  } else if (parsed.has('table')) await out.write(tableOf(rows, parsed.has('jobs')))
  else if (parsed.has('list')) {
    await out.write(rows.map((row) => `${row.site.padEnd(20)} ${stateOf(row)}\n`).join(''))
  } else {
    await out.write(
      rows
        .map(
          (row) =>
            `${row.site}\n     state = ${stateOf(row)}\n` +
            `     np = ${row.coresTotal}\n     ntype = cluster\n\n`,
        )
        .join(''),
    )
  }
  return exitCodes.done
}

function stateOf(row: OfferRow): string {
  return row.up ? (row.coresFree > 0 ? 'free' : 'job-exclusive') : 'down'
}

/** Formats the `-S` table; `-j` adds the free resources. */
function tableOf(rows: readonly OfferRow[], withFree: boolean): string {
  const memory = (mib: number): string => `${Math.floor(mib / 1_024)}gb`
  const cell = (text: string, width: number): string => text.padStart(width)
  const head = withFree
    ? `${' '.repeat(56)}mem       ncpus   nmics   ngpus\n` +
      'vnode           state           njobs   run   susp      f/t        f/t     f/t     f/t' +
      `   jobs\n${[15, 15, 6, 5, 6, 12, 7, 7, 7, 7].map((width) => '-'.repeat(width)).join(' ')}\n`
    : 'vnode           state           OS       hardware host            queue        mem' +
      `     ncpus   nmics   ngpus  comment\n${[15, 15, 8, 8, 15, 10, 8, 7, 7, 7, 9]
        .map((width) => '-'.repeat(width))
        .join(' ')}\n`
  return (
    head +
    rows
      .map((row) => {
        const start = `${row.site.padEnd(15)} ${stateOf(row).padEnd(15)}`
        if (!withFree) {
          return (
            `${start} ${'--'.padEnd(8)} ${'--'.padEnd(8)} ${row.site.padEnd(15)} ` +
            `${'--'.padEnd(10)} ${cell(memory(row.memoryMibTotal), 8)} ` +
            `${cell(String(row.coresTotal), 7)} ${cell('0', 7)} ${cell('0', 7)} --\n`
          )
        }
        const free = `${memory(row.memoryMibFree)}/${memory(row.memoryMibTotal)}`
        return (
          `${start} ${cell('--', 6)} ${cell('--', 5)} ${cell('--', 6)} ${cell(free, 12)} ` +
          `${cell(`${row.coresFree}/${row.coresTotal}`, 7)} ${cell('0/0', 7)} ${cell('0/0', 7)} --\n`
        )
      })
      .join('')
  )
}

/** Prints the timestamped events of a job, which callers save as a record. */
export async function tracejob(context: Context, args: readonly string[]): Promise<number> {
  const parsed = getopt(args, {
    command: 'tracejob',
    options: [
      'days n =',
      'quiet q',
      'verbose v',
      'accounting a',
      'server s',
      'scheduler l',
      'mom m',
      'width w =',
      'path p =',
      'filter f =',
      'count c =',
      'same z',
    ],
  })
  const [id, ...others] = parsed.operands
  if (id === undefined || others.length > 0) throw badUsage('tracejob', 'expected a job id')
  const { lines } = await findLines(context, { ids: [id], state: 'all' })
  if (lines.length === 0) {
    throw failure('not_found', `tracejob: Couldn't find Job Id ${id}`)
  }
  const { row } = lines[0]!
  const events: (readonly [number, string])[] = [
    [row.submittedEpochMs, `S    Job Queued at request of ${row.user}, job name = ${row.name}`],
    ...lines.flatMap((line: Line): (readonly [number, string])[] => {
      const which = line.task === undefined ? '' : `[${line.task}] `
      return [
        ...(line.startedEpochMs === undefined
          ? []
          : [[line.startedEpochMs, `S    ${which}Job Run at ${line.site}`] as const]),
        ...(line.endedEpochMs === undefined
          ? []
          : [[line.endedEpochMs, `S    ${which}Exit_status=${line.exitCode}`] as const]),
      ]
    }),
  ]
  await context.terminal.out.write(
    `\nJob: ${id}\n\n` +
      events
        .toSorted(([a], [b]) => a - b)
        .map(([epochMs, text]) => `${usInstant(epochMs)}  ${text}\n`)
        .join(''),
  )
  return exitCodes.done
}
