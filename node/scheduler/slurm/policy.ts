// [SELECT-3] Derives the limits on a job from its partition, QOS and association. Pure.
//
// Invariant: where the QOS or association of a job is not known in advance, the most permissive
// candidate applies, so that no job is refused on a guess.

import type { Quantity, RunningLimits, TaskLimit } from '../../../protocol/rules/market/routes.ts'
import type { QueueCapacity } from '../capacity.ts'
import { cappedBy } from '../routes.ts'
import { isExclusive } from './allocation.ts'
import { parseTime } from './output.ts'
import {
  enforces,
  hasSubmitFilter,
  settingOf,
  type Fields,
  type SlurmSettings,
} from './settings.ts'

/** What a submission names. */
export interface Selection {
  readonly qos?: string | undefined
  readonly account?: string | undefined
  /** Slurm kills a job that exceeds its default memory, and the submission requests none. */
  readonly hasDefaultMemory?: boolean
}

interface Policy {
  readonly limits: readonly TaskLimit[]
  readonly running: RunningLimits
  /** The QOS replaces the time limit of the partition. */
  readonly overridesTime: boolean
}

/** An entry of the hierarchy of limits. */
type Level = readonly [source: string, fields: Fields]

const unlimitedSeconds = 366 * 86_400

export function withPolicy(
  queue: QueueCapacity,
  settings: SlurmSettings,
  selection: Selection,
): QueueCapacity {
  const partition = settings.partitions.find((one) => one.get('PartitionName') === queue.name)
  if (!partition) return queue
  const policies = candidatesOf(settings, partition, selection).map((one) =>
    policyOf(settings, partition, one),
  )
  const limits = [
    ...loosest(policies.map((one) => one.limits)),
    ...(selection.hasDefaultMemory ? defaultMemory(settings, partition) : []),
  ]
  const running = Object.fromEntries(
    (['jobs', 'cores', 'gpus'] as const)
      .map(
        (key) => [key, Math.max(...policies.map((one) => one.running[key] ?? Infinity))] as const,
      )
      .filter(([, max]) => max < Infinity),
  )
  const overridesTime = selection.qos !== undefined && policies.every((one) => one.overridesTime)
  return {
    ...cappedBy(
      { ...queue, ...(overridesTime && { walltimeSecondsMax: unlimitedSeconds }) },
      limits,
    ),
    ...(limits.length > 0 && { limits }),
    ...(Object.keys(running).length > 0 && { running }),
    ...(ignoresNice(settings.config) && { ignoresNice: true }),
  }
}

/** Without any weight, every job has the priority 1, which `--nice` cannot lower. */
function ignoresNice(config: string): boolean {
  const isMultifactor = settingOf(config, 'PriorityType') === 'priority/multifactor'
  return isMultifactor && !/^PriorityWeight\w+ *=.*[1-9]/m.test(config)
}

interface Candidate {
  readonly association: Fields | undefined
  readonly qos: Fields | undefined
}

export function listOf(fields: Fields | undefined, name: string): string[] {
  return (fields?.get(name) ?? '').split(',').filter((one) => one !== '')
}

/** Returns whether the Allow and Deny lists of a partition admit a QOS or an account. */
export function admits(partition: Fields, list: 'Qos' | 'Accounts', name: string): boolean {
  const allowed = listOf(partition, `Allow${list}`)
  if (allowed.length > 0 && allowed[0] !== 'ALL') return allowed.includes(name)
  return !listOf(partition, `Deny${list}`).includes(name)
}

/** Returns the QOS that the jobs of an association get if they name none. */
export function defaultQosOf(association: Fields): string {
  const all = listOf(association, 'QOS')
  return association.get('DefaultQOS') || (all.length === 1 ? all[0]! : 'normal')
}

function candidatesOf(
  settings: SlurmSettings,
  partition: Fields,
  selection: Selection,
): Candidate[] {
  const own = settings.associations.filter(
    (one) =>
      one.get('User') !== '' &&
      (selection.account ?? one.get('Account')) === one.get('Account') &&
      ['', partition.get('PartitionName')].includes(one.get('Partition')),
  )
  // A submit filter may assign any QOS of the association.
  const hasFilter = hasSubmitFilter(settings.config)
  const namesOf = (association: Fields | undefined): (string | undefined)[] => {
    if (selection.qos !== undefined || !association) return [selection.qos]
    const all = listOf(association, 'QOS').filter((name) => admits(partition, 'Qos', name))
    return hasFilter && all.length > 0 ? all : [defaultQosOf(association)]
  }
  const admitted = own.filter(
    (one) =>
      admits(partition, 'Accounts', one.get('Account')!) &&
      namesOf(one).some((name) => admits(partition, 'Qos', name!)),
  )
  const possible = [admitted, own].find(({ length }) => length > 0) ?? [undefined]
  return possible.flatMap((association) =>
    namesOf(association).map((name) => ({ association, qos: qosNamed(settings, name) })),
  )
}

function qosNamed({ qos }: SlurmSettings, name: string | undefined): Fields | undefined {
  return qos.find((one) => one.get('Name') === name)
}

/** The first level that defines a limit determines it. The limits of the partition always apply. */
function policyOf(
  settings: SlurmSettings,
  partition: Fields,
  { association, qos }: Candidate,
): Policy {
  const flags = listOf(qos, 'Flags')
  const ofQos = [qosNamed(settings, partition.get('QoS')), qos]
    .filter((one) => one !== undefined)
    .map((one): Level => [`QOS ${one.get('Name')}`, one])
  const account = association?.get('Account')
  const parent = settings.associations.find(
    (one) => one.get('Account') === account && one.get('User') === '',
  )
  const levels = [
    ...(flags.includes('OverPartQOS') ? ofQos.toReversed() : ofQos),
    ...[association, parent].flatMap((one): Level[] => (one ? [[`account ${account}`, one]] : [])),
  ].filter(() => enforces(settings.config, 'limits'))
  const first = (read: (fields: Fields) => number | undefined) =>
    levels
      .flatMap(([source, fields]) => {
        const value = read(fields)
        return value === undefined ? [] : [{ value, source }]
      })
      .slice(0, 1)
  const bounds = (field: string, side: 'min' | 'max', names: TresNames): TaskLimit[] =>
    Object.entries(names).flatMap(([tres, quantity]) =>
      first((one) => tresOf(one.get(field), tres)).map(({ value, source }) => ({
        quantity,
        [side]: value,
        source,
      })),
    )
  const totals = ['GrpTRES', 'MaxTRESPU', 'MaxTRESPA'].flatMap((field) =>
    bounds(field, 'max', perJob),
  )
  const least = (values: readonly number[]): number => Math.min(...values)
  const total = (wanted: Quantity): number =>
    least(totals.filter(({ quantity }) => quantity === wanted).map(({ max }) => max!))
  const jobs = ['GrpJobs', 'MaxJobsPU', 'MaxJobsPA', 'MaxJobs'].flatMap((field) =>
    first((one) => countOf(one.get(field))).map(({ value }) => value),
  )
  return {
    limits: [
      ...first((one) => parseTime(one.get('MaxWall') ?? '')).map(
        ({ value, source }): TaskLimit => ({ quantity: 'walltime', max: value, source }),
      ),
      ...bounds('MinTRES', 'min', perJob),
      ...bounds('MaxTRES', 'max', perJob),
      ...bounds('MaxTRESPerNode', 'max', perNode),
      ...totals,
      ...partitionLimits(partition, flags),
    ],
    running: { jobs: least(jobs), cores: total('cores'), gpus: total('gpus') },
    overridesTime: flags.includes('PartitionTimeLimit'),
  }
}

type TresNames = Readonly<Record<string, Quantity>>

const perJob: TresNames = { cpu: 'cores', node: 'nodes', mem: 'memory', 'gres/gpu': 'gpus' }
const perNode: TresNames = { cpu: 'nodeCores', mem: 'nodeMemory', 'gres/gpu': 'nodeGpus' }

function partitionLimits(partition: Fields, qosFlags: readonly string[]): TaskLimit[] {
  const source = `partition ${partition.get('PartitionName')}`
  const valueOf = (name: string): number =>
    qosFlags.includes(`Partition${name}`) ? 0 : (countOf(partition.get(name)) ?? 0)
  const [min, max, memory] = [valueOf('MinNodes'), valueOf('MaxNodes'), valueOf('MaxMemPerNode')]
  return [
    ...(min > 1 ? [{ quantity: 'nodes', min, source } as const] : []),
    ...(max > 0 ? [{ quantity: 'nodes', max, source } as const] : []),
    ...(memory > 0 ? [{ quantity: 'nodeMemory', max: memory, source } as const] : []),
  ]
}

function defaultMemory({ config }: SlurmSettings, partition: Fields): TaskLimit[] {
  // A job that has all cores of a node gets the default memory of each.
  if (isExclusive(config, partition)) return []
  const source = `the default memory of partition ${partition.get('PartitionName')}`
  for (const read of [
    (name: string) => partition.get(name),
    (name: string) => settingOf(config, name),
  ]) {
    const [perCpu, ofNode] = [countOf(read('DefMemPerCPU')), countOf(read('DefMemPerNode'))]
    if (perCpu) return [{ quantity: 'coreMemory', max: perCpu, source }]
    if (ofNode) return [{ quantity: 'nodeMemory', max: ofNode, source }]
  }
  return []
}

/** Returns the bounds that hold in every list. */
function loosest([first = [], ...others]: readonly (readonly TaskLimit[])[]): TaskLimit[] {
  const strictness = ({ min, max }: TaskLimit): number => min ?? -max!
  const kindOf = ({ quantity, min }: TaskLimit): string => `${quantity} ${min === undefined}`
  const sorted = (all: readonly TaskLimit[]) =>
    all.toSorted((a, b) => strictness(a) - strictness(b))
  return [...new Set(first.map(kindOf))].flatMap((kind) => {
    const each = [first, ...others].flatMap((list) =>
      sorted(list.filter((one) => kindOf(one) === kind)).slice(-1),
    )
    return each.length > others.length ? sorted(each).slice(0, 1) : []
  })
}

function countOf(text: string | undefined): number | undefined {
  return /^\d{1,12}$/.test(text ?? '') ? Number(text) : undefined
}

/** Returns a count in a list such as `cpu=4,mem=2G`. Memory is in MiB. */
function tresOf(list: string | undefined, name: string): number | undefined {
  const text = list
    ?.split(',')
    .find((one) => one.startsWith(`${name}=`))
    ?.slice(name.length + 1)
  const [, digits, unit = ''] = /^(\d{1,15}(?:\.\d+)?)([KMGTP]?)$/.exec(text ?? '') ?? []
  if (digits === undefined) return undefined
  const power = unit === '' ? 0 : 'KMGTP'.indexOf(unit) + (name === 'mem' ? -1 : 1)
  return Math.min(Number.MAX_SAFE_INTEGER, Math.floor(Number(digits) * 1_024 ** power))
}
