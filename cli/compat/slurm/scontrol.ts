// Emulates `scontrol`: holds, controls and changes jobs, and shows jobs, sites and settings.

import { readFileSync, writeFileSync } from 'node:fs'
import { isAbsolute, join, resolve } from 'node:path'
import type { OfferRow } from '../../../protocol/api/jobs.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { splitIds } from '../../batch/job-ids.ts'
import { directoryOf, elapsedSeconds, filesOf, findLines, type Line } from '../../batch/rows.ts'
import { badUsage, getopt } from '../batch/getopt.ts'
import { sendToEachJob, type ControlRequest } from '../batch/job-requests.ts'
import { slurmInstant } from '../batch/value-text.ts'
import { aboutText } from '../batch/version-help.ts'
import { clusterName } from './clusters.ts'
import {
  comment,
  dependency,
  eligibleTime,
  endTime,
  exitCode,
  partition,
  partitionDefault,
  plainId,
  reason,
  sacctTime,
  slurmStates,
  startTime,
  uid,
} from './fields.ts'
import { hostlist, hostnames } from './hostlist.ts'
import { updateJobs } from './job-update.ts'
import { tres } from './long-names.ts'
import { minJobAgeMs } from './queries.ts'
import { gres, nodeState, offersOf } from './sinfo.ts'

const scontrolVerbs: Readonly<Record<string, ControlRequest['verb']>> = {
  hold: 'hold',
  uhold: 'hold',
  release: 'release',
  requeue: 'requeue',
  suspend: 'suspend',
  resume: 'resume',
}

/** Words that may be abbreviated, with their shortest form. */
const verbs = 'show:s update:u version:ve ping:p write:wr hold:ho release:rel requeue:req'
const entities =
  'job:j node:n partition:p config:c licenses:li reservation:r hostnames:hostn ' +
  'hostlist:hostlist hostlistsorted:hostlists batch_script:batch'

/** Returns the complete lowercase word. A plural or `jobid` selects the singular. */
function completed(word: string, words: string): string {
  const typed = word.toLowerCase().replace(/^jobid$/, 'job')
  const forms = words.split(' ').map((one) => one.split(':') as [string, string])
  const isMatch = ([whole, shortest]: readonly [string, string]): boolean =>
    typed.startsWith(shortest) && `${whole}s`.startsWith(typed)
  return forms.findLast(isMatch)?.[0] ?? typed
}

/** `names` are the words other than the verb, the entity and the ids of jobs. */
export function readScontrol(args: readonly string[]) {
  const parsed = getopt(args, {
    command: 'scontrol',
    options: [
      'oneliner o',
      'all a',
      'details d',
      'quiet Q',
      'verbose v',
      'hide -',
      'future F',
      'clusters M =',
    ],
  })
  const [word = '', ...words] = parsed.operands
  const verb = completed(word, verbs)
  if (Object.hasOwn(scontrolVerbs, verb) || verb === 'requeuehold' || verb === 'top') {
    const names = words.filter((one) => /^(state=|incomplete$)/i.test(one))
    const ids = splitIds(words.filter((one) => !names.includes(one)))
    const plain = ids.map((id) => id.replace(/^job(id)?=/i, ''))
    return { parsed, verb, entity: '', names, ids: plain, isAboutJobs: ids.length > 0 }
  }
  // `update` may name its job anywhere, and `show job=12` is equivalent to `show job 12`.
  const at = verb === 'update' ? words.findIndex((one) => /^job(id)?(=|$)/i.test(one)) : 0
  const [first = '', ...rest] = [
    ...words.slice(Math.max(0, at)),
    ...words.slice(0, Math.max(0, at)),
  ]
  const [, what = '', value] = /^([^=]*)(?:=(.*))?$/s.exec(first)!
  const entity = completed(what, entities)
  const all = value === undefined ? rest : [value, ...rest]
  const isAboutJobs =
    verb === 'write' ? entity === 'batch_script' : /^(show|update)$/.test(verb) && entity === 'job'
  const idWords = !isAboutJobs ? 0 : verb === 'show' ? all.length : 1
  const ids = splitIds(all.slice(0, idWords))
  return { parsed, verb, entity, names: all.slice(idWords), ids, isAboutJobs }
}

export async function scontrol(context: Context, args: readonly string[]): Promise<number> {
  const { parsed, verb, entity: what, names, ids, isAboutJobs } = readScontrol(args)
  if (verb === 'update' && isAboutJobs) return updateJobs(context, ids, names)
  if (verb === 'write' && isAboutJobs) return writeScript(context, ids[0] ?? '', names[0])
  if (verb === 'version') {
    await context.terminal.out.write(aboutText('slurm', 'scontrol', ['--version'])!)
    return exitCodes.done
  }
  if (verb === 'ping') {
    const { site } = await context.client().call('GET /v1/info')
    await context.terminal.out.write(`Slurmctld(primary) at ${site} is UP\n`)
    return exitCodes.done
  }
  if (verb === 'show') {
    const blocks = await showEntity(context, what, isAboutJobs ? ids : names)
    const isPlain = /^host|^reservation/.test(what)
    const text = isPlain
      ? blocks.map((line) => `${line}\n`).join('')
      : parsed.has('oneliner')
        ? blocks.map((block) => `${block.replace(/\s*\n\s*/g, ' ').trim()}\n`).join('')
        : blocks.map((block) => `${block}\n\n`).join('')
    await context.terminal.out.write(text)
    return exitCodes.done
  }
  const action = Object.hasOwn(scontrolVerbs, verb) ? scontrolVerbs[verb] : undefined
  if (action) {
    return sendToEachJob(context, ids, {
      verb: action,
      command: 'scontrol',
      unknownCode: 1,
      unknown: (text) => `Invalid job id specified for job ${text}`,
    })
  }
  throw badUsage(
    'scontrol',
    `'${[verb, what].join(' ').trim()}' is not supported by gridnode; use show job, config, ` +
      `partition, node or licenses, update job, write batch_script, or ${Object.keys(scontrolVerbs).join(', ')}`,
  )
}

async function writeScript(context: Context, id: string, file = `slurm-${id}.sh`): Promise<number> {
  const { out, cwd } = context.terminal
  const job = (await findLines(context, { ids: [id], state: 'all' })).named.get(id)?.job
  const detail = job && (await context.client().call('GET /v1/jobs/:id', { id: job }))
  if (!detail || detail.isSummary) {
    const why = detail ? 'Access/permission denied' : 'Invalid job id specified'
    throw failure('not_found', `job script retrieval failed: ${why}`)
  }
  if (file !== '-') writeFileSync(resolve(cwd, file), detail.script)
  await out.write(file === '-' ? detail.script : `batch script for job ${id} written to ${file}\n`)
  return exitCodes.done
}

async function showEntity(
  context: Context,
  what: string,
  names: readonly string[],
): Promise<readonly string[]> {
  switch (what) {
    case 'job':
      return showJobs(context, names)
    case 'config':
      return [await showConfig(context)]
    case 'partition':
      if (names.some((name) => name !== partitionDefault)) {
        throw failure('not_found', `Partition ${names.join(' ')} not found`)
      }
      return [await showPartition(context)]
    case 'node':
      return showNodes(context, names)
    case 'reservation':
      return ['No reservations in the system']
    case 'licenses':
      return showLicenses(context, names)
    case 'hostnames': {
      const list = names.length > 0 ? names.join(',') : context.terminal.env['SLURM_JOB_NODELIST']
      if (list === undefined) throw badUsage('scontrol', 'host list is empty')
      return hostnames(list)
    }
    case 'hostlist':
      return [hostlist(hostnames(hostArguments(names)))]
    case 'hostlistsorted':
      return [
        hostlist(
          hostnames(hostArguments(names)).toSorted((a, b) =>
            a.localeCompare(b, 'en', { numeric: true }),
          ),
        ),
      ]
    default:
      throw badUsage('scontrol', `invalid entity: ${what}`)
  }
}

/**
 * A job runs at one site, so the total is the largest count at any site. Offers do not report how
 * many licenses are in use.
 */
async function showLicenses(
  context: Context,
  names: readonly string[],
): Promise<readonly string[]> {
  const offered = (await offersOf(context)).flatMap(({ licences = [] }) => licences)
  if (offered.length === 0) return ['No licenses configured in Slurm.']
  return [...Map.groupBy(offered, ({ name }) => name)]
    .filter(([name]) => names.length === 0 || names.includes(name))
    .map(
      ([name, all]) =>
        `LicenseName=${printable(name)}\n` +
        `    Total=${Math.max(...all.map(({ count }) => count))} Remote=no`,
    )
}

/** Returns the host names from the arguments, or from a file given by its absolute path. */
function hostArguments(names: readonly string[]): string {
  const [first = ''] = names
  return isAbsolute(first) ? readFileSync(first, 'utf8') : names.join(',')
}

async function showJobs(context: Context, ids: readonly string[]): Promise<readonly string[]> {
  const { lines, unknown } = await findLines(context, {
    ...(ids.length > 0 && { ids }),
    state: 'all',
    since: context.terminal.nowEpochMs() - minJobAgeMs,
  })
  if (unknown.length > 0) {
    throw failure('not_found', 'slurm_load_jobs error: Invalid job id specified')
  }
  if (lines.length === 0) return ['No jobs in the system']
  const now = context.terminal.nowEpochMs()
  return lines.map((line) => jobBlock(line, now))
}

function jobBlock(line: Line, now: number): string {
  const { row, record, id, task } = line
  const files = task !== undefined || !row.array ? filesOf(line) : undefined
  const number = task === undefined ? line.waiting : String(task)
  const array = number === '' ? '' : ` ArrayJobId=${id} ArrayTaskId=${number}`
  const submitted = slurmInstant(row.submittedEpochMs)
  const { deadlineEpochMs: due } = row
  const absolute = (path = ''): string =>
    path === '' || isAbsolute(path) ? path : join(directoryOf(line), path)
  const [ran, limit] = [elapsedSeconds(line, now), row.walltimeSeconds].map(sacctTime)
  return [
    `JobId=${plainId(line)}${array} JobName=${row.name}`,
    `UserId=${row.user}(${uid()}) GroupId=${row.user}(${process.getgid?.() ?? 0}) MCS_label=N/A`,
    `Priority=${row.effectivePriority ?? row.priority} Nice=0 Account=${row.project || '(null)'} QOS=normal`,
    `JobState=${slurmStates[line.state].long} Reason=${reason(line)} Dependency=${dependency(line)}`,
    `Requeue=1 Restarts=0 BatchFlag=1 Reboot=0 ExitCode=${exitCode(line)}`,
    `RunTime=${ran} TimeLimit=${limit} TimeMin=N/A`,
    `SubmitTime=${submitted} EligibleTime=${eligibleTime(line)}`,
    `StartTime=${startTime(line)} EndTime=${endTime(line)} ` +
      `Deadline=${due === undefined ? 'N/A' : slurmInstant(due)}`,
    `Partition=${partition(line)} AllocNode:Sid=gridnode:0`,
    'ReqNodeList=(null) ExcNodeList=(null)',
    `NodeList=${line.site || '(null)'}`,
    `BatchHost=${line.site || '(null)'}`,
    `NumNodes=${row.nodes} NumCPUs=${row.cores} NumTasks=1 CPUs/Task=${row.cores}`,
    `TRES=${tres(line)}`,
    `MinCPUsNode=${row.cores} MinMemoryNode=${row.memoryMib}M MinTmpDiskNode=0`,
    `Features=(null) DelayBoot=00:00:00`,
    'OverSubscribe=OK Contiguous=0 Licenses=(null) Network=(null)',
    `Command=${record?.command ?? '(null)'}`,
    `WorkDir=${directoryOf(line)}`,
    ...(comment(line) === undefined ? [] : [`Comment=${comment(line)} `]),
    `StdErr=${absolute(files?.error)}`,
    'StdIn=/dev/null',
    `StdOut=${absolute(files?.out)}`,
  ].join('\n   ')
}

async function showConfig(context: Context): Promise<string> {
  const info = await context.client().call('GET /v1/info')
  const { site, version } = info
  const rows: readonly (readonly [string, string])[] = [
    ['AccountingStorageType', 'accounting_storage/gridnode'],
    ['AcctGatherNodeFreq', '0 sec'],
    ['ClusterName', clusterName(info)],
    ['DefMemPerNode', '1024'],
    ['MaxArraySize', '100000'],
    ['MinJobAge', '300 sec'],
    ['SchedulerTimeSlice', '1 sec'],
    ['SlurmctldHost[0]', site],
    ['SLURM_VERSION', `22.05.0-gridnode-${version}`],
  ]
  const lines = rows.map(([name, value]) => `${name.padEnd(23)} = ${value}`)
  const at = slurmInstant(context.terminal.nowEpochMs())
  return [`Configuration data as of ${at}`, ...lines].join('\n')
}

async function showPartition(context: Context): Promise<string> {
  const offers = await offersOf(context)
  const sum = (of: (row: OfferRow) => number): number =>
    offers.reduce((total, row) => total + of(row), 0)
  const longest = Math.max(0, ...offers.map((row) => row.walltimeSecondsMax))
  return [
    `PartitionName=${partitionDefault}`,
    'AllowGroups=ALL AllowAccounts=ALL AllowQos=ALL',
    'AllocNodes=ALL Default=YES QoS=N/A',
    `MaxNodes=UNLIMITED MaxTime=${sacctTime(longest)} MinNodes=0 LLN=NO MaxCPUsPerNode=UNLIMITED`,
    `Nodes=${offers.map(({ site }) => site).join(',')}`,
    `State=UP TotalCPUs=${sum((row) => row.coresTotal)} TotalNodes=${offers.length} ` +
      'SelectTypeParameters=NONE',
  ].join('\n   ')
}

async function showNodes(context: Context, names: readonly string[]): Promise<readonly string[]> {
  const requested = new Set(splitIds(names))
  const offers = (await offersOf(context)).filter(
    ({ site }) => requested.size === 0 || requested.has(site),
  )
  if (offers.length === 0) {
    throw failure('not_found', `Node ${names.join(',')} not found`)
  }
  return offers.map((row) =>
    [
      `NodeName=${row.site} Arch=${row.attributes['architecture'] ?? 'unknown'} ` +
        `CoresPerSocket=${row.coresTotal}`,
      `CPUAlloc=${row.coresTotal - row.coresFree} CPUTot=${row.coresTotal} CPULoad=N/A`,
      `Gres=${gres(row)}`,
      `RealMemory=${row.memoryMibTotal} AllocMem=${row.memoryMibTotal - row.memoryMibFree} ` +
        `FreeMem=${row.memoryMibFree} Sockets=1 Boards=1`,
      `State=${nodeState(row).toUpperCase()} ThreadsPerCore=1 TmpDisk=0 Weight=1 Owner=N/A`,
      `Partitions=${partitionDefault}`,
    ].join('\n   '),
  )
}
