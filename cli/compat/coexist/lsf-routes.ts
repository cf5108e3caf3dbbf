// Routes the LSF commands between gridnode and the site's own LSF.

import { formatRanges } from '../../../protocol/base/ranges.ts'
import { failure } from '../../base/failure.ts'
import { userName } from '../../base/user-key.ts'
import { withTasks } from '../../batch/job-ids.ts'
import { getopt, type Parsed } from '../batch/getopt.ts'
import { controlOptions, selectedIds } from '../lsf/commands.ts'
import { listingOptions, requestedFormat } from '../lsf/jobs.ts'
import {
  aboutCluster,
  aboutHosts,
  listReal,
  namesFederation,
  optionWords,
  runReal,
  type Call,
  type Routes,
} from './call.ts'
import { control, controlSelected, type Control } from './control.ts'
import { headedTable, jsonLayout, linesOf, textLayout, type Layout, type Table } from './layouts.ts'
import { list, type Listing } from './listing.ts'
import { awayOf, narrowed } from './ownership.ts'

export const lsfRoutes: Routes = {
  bjobs: (call) => listJobs(call, 'bjobs'),
  bhist: (call) => listJobs(call, 'bhist'),
  bacct: (call) => listJobs(call, 'bacct'),
  bkill: (call) => controlJobs(call, 'bkill'),
  bstop: (call) => controlJobs(call, 'bstop'),
  bresume: (call) => controlJobs(call, 'bstop'),
  bqueues: (call) => aboutCluster(call, call.args.slice(-1)),
  bhosts: aboutHosts,
  lshosts: aboutHosts,
}

const noJobs = /No (\w+ )*job found|No such queue/
const filters = ['J', 'u', 'q', 'm', 'g']

const tableLayout = textLayout({
  starts: /^\d+[ []/,
  identify: (text) => ({
    number: /^\d+/.exec(text)![0],
    tasks: /\[(\d+)\]/.exec(text)?.[1],
    name: / (gn-[0-9a-f]+|\*[0-9a-f]+)/.exec(text)?.[1],
  }),
})

const longLayout = textLayout({
  starts: /^Job <\d/,
  ends: /^SUMMARY:/,
  identify(text) {
    const [, number, tasks] = /^Job <(\d+)(?:\[(\d+)\])?/.exec(text)!
    return { number, tasks, name: /Job Name <([^>]*)/.exec(text)?.[1] }
  },
})

async function listJobs(call: Call, name: keyof typeof listingOptions): Promise<number> {
  const { context } = call
  const options = listingOptions[name]
  const parsed = getopt(call.args, { command: name, options, words: true, joined: true })
  if (await namesOwnPlace(call, parsed)) return call.own(context, call.args)
  const ids = parsed.operands.filter((word) => word !== '0')
  const argsFor = (some: readonly string[]): string[] => [...optionWords(parsed), ...some]
  const format = name === 'bjobs' ? requestedFormat(context, parsed) : undefined
  const layouts: Pick<Listing, 'layout' | 'keyed'> =
    format !== undefined
      ? formatLayouts(parsed, format)
      : name === 'bacct' && !parsed.has('l')
        ? { layout: (text) => headedTable('', text === '' ? [] : [{ text }]) }
        : { layout: parsed.has('l') || parsed.has('UF') ? longLayout : tableLayout }
  return list(call, { ids, argsFor, noJobs, ...layouts })
}

/** The user's format may lack the job's number and index, so they are requested too. */
function formatLayouts(parsed: Parsed, format: string): Pick<Listing, 'layout' | 'keyed'> {
  const argsWith = (fields: string) => (ids: readonly string[]) => [
    ...optionWords(parsed, 'o'),
    '-o',
    `${fields} ${format}`.trim(),
    ...ids,
  ]
  if (parsed.has('json')) {
    const added = ['jobid', 'jobindex', 'job_name'].filter(
      (field) => !new RegExp(`(^|\\s)(${field}|all)(\\s|:|$)`, 'i').test(format),
    )
    const layoutWithout = (fields: readonly string[]): Layout =>
      jsonLayout({
        key: 'RECORDS',
        countKey: 'JOBS',
        omitted: fields.map((field) => field.toUpperCase()),
        identify: (job) => ({
          number: /^\d+/.exec(String(job['JOBID']))?.[0],
          tasks: /^[1-9]\d*$/.exec(String(job['JOBINDEX']))?.[0],
          name: String(job['JOB_NAME']),
        }),
      })
    const keyed = { argsFor: argsWith(added.join(' ')), layout: layoutWithout(added) }
    return { layout: layoutWithout([]), keyed }
  }
  const tableOf = (text: string, key: RegExp): Table => {
    const entries = linesOf(text).map((line) => {
      const [prefix = '', number, index] = key.exec(line) ?? []
      return { text: line.slice(prefix.length), number, tasks: index === '0' ? undefined : index }
    })
    return headedTable(parsed.has('noheader') ? '' : (entries.shift()?.text ?? ''), entries)
  }
  const key = /^(?:(\d+)|JOBID)(?: +|\W)(?:(\d+)|JOBINDEX)\W/
  return {
    layout: (text) => tableOf(text, /^/),
    keyed: { argsFor: argsWith('jobid jobindex'), layout: (text) => tableOf(text, key) },
  }
}

async function controlJobs(call: Call, name: keyof typeof controlOptions): Promise<number> {
  const { context } = call
  const parsed = getopt(call.args, {
    command: call.name,
    options: controlOptions[name],
    words: true,
  })
  if (await namesOwnPlace(call, parsed)) return call.own(context, call.args)
  const rules: Omit<Control, 'ids'> = {
    scope: name === 'bkill' && !parsed.has('s') ? 'cancel' : 'tasks',
    argsFor: (ids) => [...optionWords(parsed, ...filters), ...ids],
    taskIds: (number, tasks) => [`${number}[${formatRanges(tasks)}]`],
  }
  const ids = parsed.operands.filter((word) => word !== '0')
  if (ids.length > 0 || parsed.has('l')) return control(call, { ...rules, ids })
  const select = async (): Promise<readonly string[]> => {
    const selection = filters.flatMap((one) =>
      parsed.values(one).flatMap((value) => [`-${one}`, value]),
    )
    const text = await listReal(call, 'bjobs', [...selection, '-o', 'jobid', '-json'], noJobs)
    const tasks = /\[(.*)\]$/.exec(parsed.value('J') ?? '')?.[1]
    return [...new Set(text.match(/(?<="JOBID": ?")\d+/g))].map((id) => withTasks(id, tasks))
  }
  const user = parsed.value('u') ?? userName(context.terminal)
  if (parsed.operands.length > 0) {
    return controlSelected(call, { user: user === 'all' ? undefined : user, select }, rules)
  }
  // Without the id 0, the command applies only to the most recent job that matches.
  const notNative = narrowed(context, (line) => (awayOf(call, line.row) ? undefined : line))
  const [own, real] = [await selectedIds(notNative, call.name, parsed), await select()]
  if (own.length > 0 && real.length > 0) {
    throw failure(
      'ambiguous',
      `${call.name}: jobs of both LSF and gridnode match; specify a job ID, or 0 for all of them`,
    )
  }
  const newest = real.toSorted((a, b) => Number.parseInt(b) - Number.parseInt(a)).slice(0, 1)
  const selected = [...own, ...newest]
  return selected.length === 0 ? runReal(call) : control(call, { ...rules, ids: selected })
}

function namesOwnPlace(call: Call, parsed: Parsed): Promise<boolean> {
  return namesFederation(call, [...parsed.values('q'), ...parsed.values('m')])
}
