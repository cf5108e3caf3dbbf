// Emulates `sacct`: lists finished and unfinished jobs with the requested columns, in Slurm's format.

import type { Context } from '../../base/command.ts'
import { exitCodes } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { splitIds } from '../../batch/job-ids.ts'
import { eachTask, findLines, linePages, type Line } from '../../batch/rows.ts'
import { badUsage, getopt, withVariables, type Parsed } from '../batch/getopt.ts'
import { atSites, sitesOfClusters } from './clusters.ts'
import { sacctDocument } from './documents.ts'
import { findSacctField, slurmFields, type SlurmField } from './fields.ts'
import {
  instantWriter,
  isWhole,
  matchesFilters,
  onlyUser,
  parseStates,
  rejectUnsupported,
} from './queries.ts'
import { instantOf, midnight } from './times.ts'

const sacctOptions = [
  'noheader n',
  'format o =',
  'jobs j =',
  'parsable p',
  'parsable2 P',
  'delimiter - =',
  'starttime S =',
  'endtime E =',
  'user u =',
  'uid - =',
  'allusers a',
  'allocations X',
  'state s =',
  'name - =',
  'brief b',
  'long l',
  'units - =',
  'duplicates D',
  'array -',
  'partition r =',
  'truncate T',
  'noconvert -',
  'completion c',
  'clusters M =',
  'accounts A =',
  'helpformat e',
  'local-db -',
  'wckeys W =',
  'allclusters L',
  'json -',
]
const sacctUnsupported = ['completion']
const sacctFormat = 'JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode'
const sacctLongFormat =
  'JobID,JobIDRaw,JobName,Partition,MaxVMSize,MaxVMSizeNode,MaxVMSizeTask,AveVMSize,MaxRSS,' +
  'MaxRSSNode,MaxRSSTask,AveRSS,MaxPages,MaxPagesNode,MaxPagesTask,AvePages,MinCPU,MinCPUNode,' +
  'MinCPUTask,AveCPU,NTasks,AllocCPUS,Elapsed,State,ExitCode,AveCPUFreq,ReqCPUFreqMin,' +
  'ReqCPUFreqMax,ReqCPUFreqGov,ReqMem,ConsumedEnergy,MaxDiskRead,MaxDiskReadNode,MaxDiskReadTask,' +
  'AveDiskRead,MaxDiskWrite,MaxDiskWriteNode,MaxDiskWriteTask,AveDiskWrite,ReqTRES,AllocTRES,' +
  'TRESUsageInAve,TRESUsageInMax,TRESUsageInMaxNode,TRESUsageInMaxTask,TRESUsageInMin,' +
  'TRESUsageInMinNode,TRESUsageInMinTask,TRESUsageInTot,TRESUsageOutMax,TRESUsageOutMaxNode,' +
  'TRESUsageOutMaxTask,TRESUsageOutAve,TRESUsageOutTot'

export function readSacct(context: Context, args: readonly string[]) {
  const parsed = withVariables(
    getopt(args, { command: 'sacct', options: sacctOptions }),
    context.terminal.env,
    { SACCT_FORMAT: 'format' },
  )
  rejectUnsupported('sacct', parsed, sacctUnsupported)
  const format = parsed.has('brief')
    ? 'JobID,State,ExitCode'
    : parsed.values('format').join(',') || (parsed.has('long') ? sacctLongFormat : sacctFormat)
  return { parsed, format }
}

export async function sacct(context: Context, args: readonly string[]): Promise<number> {
  const { parsed, format } = readSacct(context, args)
  if (parsed.has('helpformat')) {
    await context.terminal.out.write(fieldNames())
    return exitCodes.done
  }
  const now = context.terminal.nowEpochMs()
  const named = parsed.has('jobs')
    ? splitIds(parsed.values('jobs')).map((id) => id.replace(/\.(batch|extern|\d+)$/, ''))
    : undefined
  const states = parseStates(parsed.value('state'))
  const mine = !named && !parsed.has('user') && !parsed.has('allusers')
  const from = instantOf(parsed.value('starttime'), named ? 0 : midnight(now), now)
  const until = instantOf(parsed.value('endtime'), Infinity, now)
  const sites = await sitesOfClusters(context, 'sacct', parsed.value('clusters'))
  const user = mine ? userName(context.terminal) : onlyUser(parsed)
  /** Returns the converted pages, oldest first. Only these are kept, because there may be millions of jobs. */
  const shown = async <T>(convert: (lines: readonly Line[]) => T): Promise<T[]> => {
    const pages: T[] = []
    const found = named
      ? [(await findLines(context, { ids: named, state: 'all' })).lines]
      : linePages(context, { state: 'all', user, since: from })
    for await (const lines of found) {
      const selected = atSites(parsed.has('array') ? eachTask(lines) : lines, sites).filter(
        (line) =>
          (line.row.endedEpochMs ?? Infinity) >= from &&
          line.row.submittedEpochMs <= until &&
          matchesFilters(line, parsed, states ?? 'all', context),
      )
      pages.unshift(
        convert(selected.sort((a, b) => a.row.submittedEpochMs - b.row.submittedEpochMs)),
      )
    }
    return pages
  }
  if (parsed.has('json')) {
    await context.terminal.out.write(sacctDocument((await shown((lines) => lines)).flat(), now))
    return exitCodes.done
  }
  const table = accountingTable('sacct', parsed, format)
  const instant = instantWriter(context)
  const pages = await shown((lines) =>
    lines.map((line) => table.row((field) => instant(field.value(line, now)))).join(''),
  )
  for (const page of [table.head, ...pages]) await context.terminal.out.write(page)
  return exitCodes.done
}

/** Parses a format of sacct or sstat. A negative width aligns the column on the left. */
export function sacctColumns(command: string, format: string) {
  return format
    .split(',')
    .filter((word) => word.trim() !== '')
    .map((word) => {
      const [name = '', width] = word.trim().split('%')
      const field = findSacctField(name)
      if (!field) throw badUsage(command, `fatal: Invalid field requested: "${name}"`)
      const wide = width === undefined ? (field.sacctWidth ?? 10) : Number(width)
      return { field, title: field.name, width: wide, word }
    })
}

/** Returns the header of a table of sacct or sstat, and a function that formats a row. */
export function accountingTable(command: string, parsed: Parsed, format: string) {
  const columns = sacctColumns(command, format)
  const parsable = parsed.has('parsable2') || parsed.has('parsable')
  const between = parsed.value('delimiter') ?? '|'
  const tail = parsed.has('parsable') && !parsed.has('parsable2') ? between : ''
  const print = (cells: readonly string[]): string =>
    parsable
      ? `${cells.join(between)}${tail}\n`
      : `${cells
          .map((cell, index) => {
            const { field, width } = columns[index]!
            const cut =
              cell.length > Math.abs(width) && !isWhole(field, cell)
                ? `${cell.slice(0, Math.abs(width) - 1)}+`
                : cell
            return width < 0 ? cut.padEnd(-width) : cut.padStart(width)
          })
          .join(' ')} \n`
  let head = ''
  if (!parsed.has('noheader')) {
    head += print(columns.map(({ title }) => title))
    if (!parsable) head += print(columns.map(({ width }) => '-'.repeat(Math.abs(width))))
  }
  const row = (cell: (field: SlurmField) => string): string =>
    print(columns.map(({ field }) => cell(field)))
  return { head, row }
}

/** Lists the field names four to a line, as callers of `--helpformat` expect. */
function fieldNames(): string {
  const names = slurmFields.map(({ name }) => name).toSorted()
  const rows = names.flatMap((_, at) => (at % 4 === 0 ? [names.slice(at, at + 4)] : []))
  return rows
    .map(
      (row) =>
        `${row
          .map((name) => name.padEnd(19))
          .join(' ')
          .trimEnd()}\n`,
    )
    .join('')
}
