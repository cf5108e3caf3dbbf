// Routes the Grid Engine commands between gridnode and the site's own Grid Engine.

import { formatRanges, type Ranges } from '../../../protocol/base/ranges.ts'
import { readArguments } from '../../../protocol/scripts/directives.ts'
import { userName } from '../../base/user-key.ts'
import { readId, splitIds } from '../../batch/job-ids.ts'
import { badUsage, getopt } from '../batch/getopt.ts'
import { qacctOptions, readQstat, selectionOptions } from '../grid-engine/commands.ts'
import {
  aboutCluster,
  listReal,
  namesFederation,
  optionWords,
  runReal,
  type Call,
  type Routes,
} from './call.ts'
import { control, controlSelected, type Control } from './control.ts'
import { elementText, textLayout, xmlLayout } from './layouts.ts'
import { list } from './listing.ts'

export const gridEngineRoutes: Routes = {
  qstat,
  qacct,
  qdel: (call) => bySelection(call, 'cancel'),
  qhold: (call) => bySelection(call, 'tasks'),
  qrls: (call) => bySelection(call, 'tasks'),
  qalter(call) {
    const read = readArguments('grid_engine', call.args)
    if (!read.ok) throw badUsage('qalter', read.refusal.faults[0]!.detail)
    const options = call.args.slice(0, call.args.length - read.value.operands.length)
    return control(call, {
      ...rulesOf(call, options.includes('-h') ? 'tasks' : 'change'),
      ids: splitIds(read.value.operands),
      argsFor: (ids) => [...options, ...ids],
    })
  },
  qmod(call) {
    const at = call.args.findIndex((word) => /^-(s|us|r|c)j$/.test(word)) + 1
    if (at === 0) return runReal(call)
    const argsFor = (ids: readonly string[]): string[] => [...call.args.slice(0, at), ...ids]
    return control(call, { ...rulesOf(call, 'tasks'), ids: splitIds(call.args.slice(at)), argsFor })
  },
  qselect: (call) =>
    aboutCluster(
      call,
      call.args.filter((_, at) => call.args[at - 1] === '-q'),
    ),
}

const blockStart = /^={20}/

const tableLayout = textLayout({
  starts: /^ *\d+ +\d+\.\d+ /,
  // With -f, the jobs are listed below their queues.
  ends: /^(-{20}|#{20}|\n)/,
  identify(text) {
    const words = text.split('\n')[0]!.trim().split(/\s+/)
    return { number: words[0], tasks: words.at(-1), name: / (gn-[0-9a-f]+)/.exec(text)?.[1] }
  },
})

const jobListLayout = xmlLayout({
  element: / *<job_list .*?<\/job_list>\n/gs,
  identify: (xml) => ({
    number: elementText(xml, 'JB_job_number'),
    tasks: elementText(xml, 'tasks'),
    name: elementText(xml, 'JB_name'),
  }),
  endOf: ({ text }) => (text.includes('state="running"') ? / *<\/queue_info>/ : / *<\/job_info>/),
})

const blockLayout = textLayout({
  starts: blockStart,
  identify: (text) => ({
    number: /^job_?number:? +(\d+)/m.exec(text)?.[1],
    tasks: /^taskid +(\d+)/m.exec(text)?.[1],
    name: /^job_?name:? +(\S+)/m.exec(text)?.[1],
  }),
})

async function qstat(call: Call): Promise<number> {
  const { parsed, jobs } = readQstat(call.args)
  if (await namesFederation(call, parsed.values('q'))) return call.own(call.context, call.args)
  // gridnode's listing would ignore the queue.
  if (parsed.has('q') || parsed.value('g') === 'c' || jobs?.length === 0) return runReal(call)
  if (!jobs) {
    const layout = parsed.has('xml') ? jobListLayout : tableLayout
    return list(call, { ids: [], argsFor: () => call.args, layout })
  }
  return listBlocks(call, jobs, optionWords(parsed), /Following jobs do not exist.*\n/)
}

function qacct(call: Call): Promise<number> {
  const parsed = getopt(call.args, { command: 'qacct', options: qacctOptions, words: true })
  if (!parsed.has('j')) return runReal(call)
  const noJobs = /job (id|name) .* not found|accounting: No such file|no jobs running since startup/
  return listBlocks(call, splitIds(parsed.values('j')), optionWords(parsed, 'j'), noJobs)
}

/** Both sides may have jobs of a name. */
function listBlocks(
  call: Call,
  jobs: readonly string[],
  options: readonly string[],
  noJobs: RegExp,
): Promise<number> {
  return list(call, {
    ids: jobs.every((word) => readId(word)) ? jobs : [],
    argsFor: (ids) => [...options, '-j', (ids.length > 0 ? ids : jobs).join(',')],
    layout: blockLayout,
    noJobs,
  })
}

function bySelection(call: Call, scope: Control['scope']): Promise<number> {
  const options = [call.name === 'qdel' ? 'f -' : 'h - =', ...selectionOptions]
  const parsed = getopt(call.args, { command: call.name, options, words: true })
  const tasks = parsed.value('t')
  const withTasks = (id: string): string => (tasks && /^\d+$/.test(id) ? `${id}.${tasks}` : id)
  const rules = {
    ...rulesOf(call, scope),
    argsFor: (ids: readonly string[]) => [...optionWords(parsed, 'u', 't'), ...ids.map(withTasks)],
  }
  const ids = splitIds(parsed.operands).map(withTasks)
  if (ids.length > 0 || !parsed.has('u')) return control(call, { ...rules, ids })
  const users = parsed.values('u').join(',')
  const select = async (): Promise<readonly string[]> => {
    const { entries } = jobListLayout(await listReal(call, 'qstat', ['-xml', '-u', users]))
    return [...new Set(entries.map(({ number }) => withTasks(number!)))]
  }
  return controlSelected(call, { user: /[*,]/.test(users) ? undefined : users, select }, rules)
}

function rulesOf(call: Call, scope: Control['scope']): Omit<Control, 'ids' | 'argsFor'> {
  return {
    scope,
    taskIds: (number: string, tasks: Ranges) =>
      tasks.map((range) => `${number}.${formatRanges([range])}`),
    async idsNamed(name) {
      const owner = userName(call.context.terminal)
      const text = await listReal(call, 'qstat', ['-j', name], /do not exist/)
      return blockLayout(text)
        .entries.filter((entry) => /^owner: +(\S+)/m.exec(entry.text)?.[1] === owner)
        .flatMap(({ number }) => number ?? [])
    },
  }
}
