// Emulates `scancel` and `scontrol`: cancels, holds and controls jobs, and shows jobs, sites and
// settings.

import { readFileSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import type { OfferRow } from '../../../protocol/api/jobs.ts'
import { isSameProject } from '../../../protocol/rules/jobs/users/project-name.ts'
import type { Context } from '../../base/command.ts'
import { exitCodes, failure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { badUsage, getopt, withVariables } from '../batch/getopt.ts'
import { splitIds } from '../batch/job-ids.ts'
import { sendToEachJob, signalOf, type ControlRequest } from '../batch/job-requests.ts'
import {
  directoryOf,
  elapsedSeconds,
  filesOf,
  findLines,
  hasEnded,
  idsOfLines,
  isOwn,
  type Line,
} from '../batch/rows.ts'
import { slurmInstant } from '../batch/value-text.ts'
import { aboutText } from '../batch/version-help.ts'
import { atSites, clusterName, sitesOfClusters } from './clusters.ts'
import {
  eligibleTime,
  endTime,
  exitCode,
  partition,
  partitionDefault,
  plainId,
  qos,
  reason,
  sacctTime,
  slurmStates,
  startTime,
  uid,
} from './fields.ts'
import { hostlist, hostnames } from './hostlist.ts'
import { tres } from './long-names.ts'
import { minJobAgeMs } from './queries.ts'
import { gres, nodeState, offersOf } from './sinfo.ts'

const scancelOptions = [
  'user u =',
  'me -',
  'name n =',
  'jobname - =',
  'state t =',
  'partition p =',
  'quiet Q',
  'verbose v',
  'full f',
  'batch b',
  'signal s =',
  'interactive i',
  'account A =',
  'hurry H',
  'ctld -',
  'cron -',
  'clusters M =',
  'nodelist w =',
  'qos q =',
]
/** Environment variables that provide defaults for options. */
const scancelVariables: Readonly<Record<string, string>> = {
  SCANCEL_ACCOUNT: 'account',
  SCANCEL_NAME: 'name',
  SCANCEL_PARTITION: 'partition',
  SCANCEL_QOS: 'qos',
  SCANCEL_STATE: 'state',
  SCANCEL_USER: 'user',
}

export async function scancel(context: Context, args: readonly string[]): Promise<number> {
  const parsed = withVariables(
    getopt(args, { command: 'scancel', options: scancelOptions }),
    context.terminal.env,
    scancelVariables,
  )
  const ids = splitIds(parsed.operands)
  const filtered = [
    'user',
    'me',
    'name',
    'jobname',
    'state',
    'partition',
    'account',
    'nodelist',
    'qos',
  ].some(parsed.has)
  if (ids.length === 0 && !filtered) throw badUsage('scancel', 'No job identification provided')
  const signal = parsed.value('signal')?.replace(/^SIG/i, '').toUpperCase()
  const request: ControlRequest = {
    ...(signal === undefined || signal === 'KILL' || signal === '9'
      ? { verb: 'cancel' }
      : { verb: 'signal', params: { signal: signalOf('scancel', signal) } }),
    command: 'scancel: error',
    quiet: parsed.has('quiet'),
    unknownCode: 1,
    unknown: (text) => `scancel: error: Kill job error on job id ${text}: Invalid job id specified`,
  }
  const sites = await sitesOfClusters(context, 'scancel', parsed.value('clusters'))
  // Explicit ids need no listing, so that many jobs can be cancelled quickly.
  if (!filtered) return sendToEachJob(context, ids, request)
  const { lines } = await findLines(context, {
    ...(ids.length > 0 && { ids }),
    state: 'open',
    user: parsed.value('user'),
  })
  const name = parsed.value('name') ?? parsed.value('jobname')
  const states = parsed.value('state')?.toUpperCase().split(',')
  // Ids are unique across the federation, so -M narrows only a selection by filter options.
  const selected = atSites(lines, ids.length > 0 ? undefined : sites).filter((line) => {
    const { short, long } = slurmStates[line.state]
    return (
      !hasEnded(line) &&
      (!parsed.has('me') || isOwn(context, line)) &&
      (name === undefined || line.row.name === name) &&
      (!states || states.includes(short) || states.includes(long)) &&
      (!parsed.has('partition') || partition(line) === parsed.value('partition')) &&
      (!parsed.has('account') || isSameProject(line.row.project, parsed.value('account')!)) &&
      (!parsed.has('nodelist') || parsed.value('nodelist')!.split(',').includes(line.site)) &&
      (!parsed.has('qos') || parsed.value('qos') === qos)
    )
  })
  return sendToEachJob(context, idsOfLines(selected, lines), request)
}

const scontrolVerbs: Readonly<Record<string, ControlRequest['verb']>> = {
  hold: 'hold',
  uhold: 'hold',
  release: 'release',
  requeue: 'requeue',
  suspend: 'suspend',
  resume: 'resume',
}

export async function scontrol(context: Context, args: readonly string[]): Promise<number> {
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
  const [verb = '', entity = '', ...rest] = parsed.operands
  // `show job=12` is equivalent to `show job 12`.
  const named = verb === 'show' ? /^([a-z]+)=(.*)$/i.exec(entity) : null
  const [what = '', ...names] = named ? [named[1], named[2]!, ...rest] : [entity, ...rest]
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
    const blocks = await showEntity(context, what, names)
    const isPlain = /^host/i.test(what)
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
    return sendToEachJob(context, splitIds([what, ...names]), {
      verb: action,
      command: 'scontrol',
      unknownCode: 1,
      unknown: (text) => `Invalid job id specified for job ${text}`,
    })
  }
  throw badUsage(
    'scontrol',
    `'${[verb, what].join(' ').trim()}' is not supported by gridnode; use show job, config, ` +
      `partition, node or licenses, or ${Object.keys(scontrolVerbs).join(', ')}`,
  )
}

async function showEntity(
  context: Context,
  what: string,
  names: readonly string[],
): Promise<readonly string[]> {
  switch (what.toLowerCase()) {
    case 'job':
    case 'jobs':
    case 'jobid':
      return showJobs(context, splitIds(names))
    case 'config':
      return [await showConfig(context)]
    case 'partition':
    case 'partitions':
      return [await showPartition(context)]
    case 'node':
    case 'nodes':
      return showNodes(context, names)
    case 'lic':
    case 'license':
    case 'licenses':
      return showLicenses(context, names)
    case 'hostnames':
    case 'hostname': {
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
    `JobState=${slurmStates[line.state].long} Reason=${reason(line)} Dependency=(null)`,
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
