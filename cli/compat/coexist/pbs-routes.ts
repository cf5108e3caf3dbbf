// Routes the commands of OpenPBS and Torque between gridnode and the site's own server.

import { formatRanges, rangesValues, type Ranges } from '../../../protocol/base/ranges.ts'
import { userName } from '../../base/user-key.ts'
import { readId, withTasks } from '../../batch/job-ids.ts'
import { getopt, type Parsed } from '../batch/getopt.ts'
import { qselectOptions, qstatOptions } from '../pbs/commands.ts'
import { controlOptions } from '../pbs/control.ts'
import type { PbsFlavor } from '../pbs/fields.ts'
import { aboutHosts, federationName, optionWords, runReal, type Call, type Routes } from './call.ts'
import { control, type Control } from './control.ts'
import {
  elementText,
  jsonLayout,
  textLayout,
  xmlLayout,
  type Entry,
  type Layout,
} from './layouts.ts'
import { list } from './listing.ts'
import { openLines } from './ownership.ts'

export function pbsRoutes(flavor: PbsFlavor): Routes {
  const taskIds = (number: string, tasks: Ranges): readonly string[] =>
    flavor === 'torque'
      ? Array.from(rangesValues(tasks), (task) => `${number}[${task}]`)
      : tasks.map((range) => `${number}[${formatRanges([range])}]`)
  /** For a command whose last arguments are its ids. */
  const lastIds = (scope: Control['scope']) => (call: Call) => {
    const first = call.args.findLastIndex((word) => !readId(word)) + 1
    // The first of them may be the value of an option.
    const at = first + Number(/^-[^-]$/.test(call.args[first - 1] ?? '') && scope !== 'report')
    const argsFor = (ids: readonly string[]): string[] => [...call.args.slice(0, at), ...ids]
    return control(call, { ids: call.args.slice(at), argsFor, scope, taskIds })
  }
  const parsedIds = (name: keyof typeof controlOptions) => async (call: Call) => {
    const parsed = getopt(call.args, { command: call.name, options: controlOptions[name] })
    const isAll = name === 'qdel' && parsed.operands.some((word) => /^all$/i.test(word))
    const own = isAll ? await openLines(call, userName(call.context.terminal)) : []
    const named = parsed.operands.map((id) => withTasks(id, parsed.value('array')))
    return control(call, {
      ids: [...new Set([...own.map(({ id }) => id), ...named])],
      argsFor: (ids) => [...optionWords(parsed, 'array'), ...ids],
      scope: name === 'qdel' ? 'cancel' : 'tasks',
      taskIds,
    })
  }
  return {
    qstat: (call) => qstat(call, flavor),
    qselect,
    pbsnodes: aboutHosts,
    tracejob: lastIds('report'),
    qdel: parsedIds('qdel'),
    qhold: parsedIds('qhold'),
    qrls: parsedIds('qhold'),
    qsig: parsedIds('qsig'),
    qrerun: parsedIds('qrerun'),
    qalter: (call) =>
      lastIds(call.args.some((word) => word.startsWith('-h')) ? 'tasks' : 'change')(call),
    qmove: lastIds('tasks'),
    qmsg: lastIds('report'),
  }
}

function qstat(call: Call, flavor: PbsFlavor): Promise<number> {
  const parsed = getopt(call.args, { command: 'qstat', options: qstatOptions[flavor] })
  const ids = parsed.operands.filter((word) => readId(word))
  const destinations = parsed.operands.filter((word) => !readId(word))
  if (destinations.some(isOwnQueue)) return call.own(call.context, call.args)
  // gridnode's listing would ignore the destination.
  if (destinations.length > 0 || ['queues', 'server', 'limits'].some(parsed.has)) {
    return runReal(call)
  }
  const argsFor = (some: readonly string[]): string[] => [...optionWords(parsed), ...some]
  return list(call, { ids, argsFor, layout: layoutOf(parsed) })
}

function qselect(call: Call): Promise<number> {
  const parsed = getopt(call.args, { command: 'qselect', options: qselectOptions })
  if (parsed.values('queue').some(isOwnQueue)) return call.own(call.context, call.args)
  const layout = textLayout({ starts: /^\d/, identify: (text) => identified(text) })
  return list(call, { ids: [], argsFor: () => call.args, layout })
}

function isOwnQueue(destination: string): boolean {
  return destination.split('@').includes(federationName)
}

function identified(id: string, name?: string): Omit<Entry, 'text'> {
  const [, number, tasks] = /^(\d+)(?:\[(\d+)\])?/.exec(id) ?? []
  return { number, tasks, name }
}

function layoutOf(parsed: Parsed): Layout {
  if (parsed.value('json')?.toLowerCase() === 'json') {
    return jsonLayout({
      key: 'Jobs',
      isKeyedById: true,
      identify: (job, id) => identified(id, String(job['Job_Name'])),
    })
  }
  if (parsed.has('xml')) {
    return xmlLayout({
      element: /<Job>.*?<\/Job>/gs,
      identify: (xml) => identified(elementText(xml, 'Job_Id') ?? '', elementText(xml, 'Job_Name')),
      endOf: () => /<\/Data>/,
    })
  }
  if (parsed.has('full') || parsed.has('json')) {
    return textLayout({
      starts: /^Job Id: /,
      identify: (text) => identified(text.slice(8), /Job_Name ?= ?([\w-]+)/.exec(text)?.[1]),
    })
  }
  return textLayout({
    starts: /^\d+(\[\d*\])?[.*]/,
    identify: (text) => identified(text, / (gn-[0-9a-f]+)/.exec(text)?.[1]),
  })
}
