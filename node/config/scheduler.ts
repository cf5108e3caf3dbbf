// The section [scheduler]: its keys depend on its `kind`. A key is told of here and nowhere else.

import * as v from 'valibot'
import type { TaskLimits } from '../scheduler/embedded/isolation.ts'
import type { GridEngineConfig } from '../scheduler/grid-engine/driver.ts'
import type { HtcondorConfig } from '../scheduler/htcondor/driver.ts'
import type { LsfConfig } from '../scheduler/lsf/driver.ts'
import type { PbsConfig } from '../scheduler/pbs/driver.ts'
import * as fields from './fields.ts'
import { key, openKey, wanted, type Machine } from './fields.ts'
import { pollingKeys } from './polling.ts'

/** Runs jobs on this machine. */
export interface EmbeddedConfig {
  readonly kind: 'embedded'
  readonly cores: number
  readonly memoryBytes: number
  readonly walltimeSecondsMax: number
  /** `auto`: bubblewrap where it works. */
  readonly sandbox: 'auto' | 'bubblewrap' | 'none'
  /** Directories in those that a sandbox hides, which tasks may read all the same. */
  readonly sandboxShow: readonly string[]
  readonly sandboxView: 'system' | 'all'
  readonly sandboxNetwork: boolean
  readonly limits: TaskLimits
  readonly speedPermille: number
}

/** Runs jobs through Slurm's commands. */
export interface SlurmConfig {
  readonly kind: 'slurm'
  /** `SLURM_CONF`; what the commands find by themselves when undefined. */
  readonly confPath: string | undefined
  /** Where sbatch and the others are; the PATH when undefined. */
  readonly binDirectory: string | undefined
  /** The cluster's default when undefined. */
  readonly partition: string | undefined
  /** For every sbatch, as they are. */
  readonly extraArguments: readonly string[]
  /** Whether the cluster ends jobs that use more memory than they asked for. */
  readonly memoryEnforced: boolean
  /** See `BatchConfig`. */
  readonly worklifeSeconds: number
  /** Whether jobs may use it on every compute node. */
  readonly bubblewrap: boolean
  readonly speedPermille: number
}

type Own<Driver> = Omit<Driver, 'stateDirectory'>

/** Runs jobs through the commands of another scheduler. */
export type OtherConfig = { readonly speedPermille: number } & (
  | { readonly kind: 'grid-engine'; readonly driver: Own<GridEngineConfig> }
  | { readonly kind: 'pbs' | 'torque'; readonly driver: Own<PbsConfig> }
  | { readonly kind: 'lsf'; readonly driver: Own<LsfConfig> }
  | { readonly kind: 'htcondor'; readonly driver: Own<HtcondorConfig> }
)

export type SchedulerConfig = EmbeddedConfig | SlurmConfig | OtherConfig

export const schedulerKinds = [
  'embedded',
  'slurm',
  'grid-engine',
  'pbs',
  'torque',
  'lsf',
  'htcondor',
] as const
export type SchedulerKind = (typeof schedulerKinds)[number]

const yearSeconds = 366 * 86_400
const tebibyte = 2 ** 40

const kindMeans = 'What runs the jobs: the scheduler that is there, or this machine ("embedded").'
const shared = {
  kind: wanted(kindMeans, fields.word(...schedulerKinds)),
  draining: key(
    "Finish what is here and take no new work, also not from this site's own users.",
    fields.flag(),
    false,
  ),
  speed: key(
    'How fast a core is, against the reference core of 1. Estimates of when a task ends scale ' +
      'with it and expressions can ask for it. Prices and walltimes do not.',
    fields.permille({ min: 1, max: 1_000_000 }),
    1,
  ),
}

export function embeddedSchema(machine: Machine) {
  return v.object({
    ...shared,
    kind: key(kindMeans, fields.word(...schedulerKinds), 'embedded'),
    cores: key('Cores that jobs may use.', fields.integer({ min: 1, max: 65_536 }), machine.cores, {
      otherwise: 'all',
    }),
    memory: key(
      'Memory that jobs may use.',
      fields.bytes({ min: 2 ** 20, max: 1_024 * tebibyte }),
      sizeText(machine.memoryBytes),
      { otherwise: 'three quarters' },
    ),
    walltime_max: key(
      'The longest walltime. \'gridnode init\' sets it to "7d".',
      fields.seconds({ min: 1, max: yearSeconds }),
      '24h',
    ),
    sandbox: key(
      'What a task sees of this machine. With bubblewrap it sees the system read-only, its own ' +
        'directory, a /tmp of its own, no home directories and nothing of the node. "auto": so, ' +
        'if bubblewrap works here. "none": all that its account sees.',
      fields.word('auto', 'bubblewrap', 'none'),
      'auto',
    ),
    sandbox_view: key(
      'Which files a task in the sandbox can read. "system": /usr, /etc, /opt, the usual ' +
        'software directories such as /apps and /cvmfs, and sandbox_show. "all": also all other ' +
        "file systems, with any copy of the site's keys there. 'gridnode init' sets \"system\".",
      fields.word('system', 'all'),
      'all',
    ),
    sandbox_show: key(
      'Directories that the sandbox hides and tasks may read all the same, such as software in ' +
        '/home.',
      fields.absolutePaths(),
      [],
    ),
    sandbox_network: key('Whether a task in the sandbox has a network.', fields.flag(), true),
    processes_max: key(
      'How many processes and threads a task may have at once.',
      fields.integer({ min: 64, max: 4_194_304 }),
      10_000,
    ),
    open_files_max: key(
      'How many files a process may have open.',
      fields.integer({ min: 64, max: 2 ** 30 }),
      65_536,
    ),
    file_max: openKey(
      'The largest file that a task may write.',
      fields.bytes({ min: 2 ** 20, max: 1_024 * tebibyte }),
      { otherwise: 'half of the disk', example: '"100GiB"' },
    ),
  })
}

/** In the largest unit that loses nothing. */
function sizeText(bytes: number): string {
  return bytes % 2 ** 20 === 0 ? `${bytes / 2 ** 20}MiB` : `${bytes}B`
}

const name = (expected: string): fields.Field<string> =>
  fields.text(expected, /^[A-Za-z0-9][A-Za-z0-9_.:@-]{0,127}$/)
const found = 'what the commands find'
const queueMeans =
  'The queue of tasks that name none. For grid-engine and lsf also several with ' +
  'commas: each task goes to those that allow it.'
const queue = openKey(queueMeans, name('the name of a queue'), {
  otherwise: "the scheduler's default",
  example: '"all.q"',
})
const severalQueues = openKey(
  queueMeans,
  fields.text(
    'the name of a queue, or several such as "short.q,long.q"',
    /^[A-Za-z0-9][A-Za-z0-9_.:@-]{0,127}(,[A-Za-z0-9][A-Za-z0-9_.:@-]{0,127}){0,15}$/,
  ),
  { otherwise: "the scheduler's default", example: '"all.q"' },
)
const gpus = key('Whether there are graphics processors.', fields.flag(), false)
const licenses = key(
  'Licences that the scheduler counts. Torque has none.',
  fields.words('names of licences such as ["solver"]'),
  [],
)
const port = (variable: string, example: string) =>
  openKey(variable, fields.integer({ min: 1, max: 65_535 }), { otherwise: found, example })
const conf = openKey(
  'For slurm SLURM_CONF, for lsf the directory of lsf.conf, for htcondor CONDOR_CONFIG.',
  fields.absolutePath(),
  { otherwise: found, example: '"/etc/slurm/slurm.conf"' },
)
const argumentsMean =
  'Further options of every submission; for HTCondor lines of the submit description.'

const batch = {
  ...shared,
  bin: openKey("Where the scheduler's commands are.", fields.absolutePath(), {
    otherwise: 'the PATH',
    example: '"/usr/bin"',
  }),
  arguments: key(argumentsMean, fields.words('options such as ["-A", "grid"]'), []),
  memory_enforced: key(
    'Whether the scheduler ends jobs that use more memory than they asked for.',
    fields.flag(),
    false,
  ),
  ...pollingKeys,
  job_worklife: key(
    'How long after its start a job of an array goes on with further tasks of the array. The ' +
      'scheduler is asked for so much more time. "0s": each task has a job of its own.',
    fields.seconds({ min: 0, max: 86_400 }),
    '1m',
  ),
  bubblewrap: key(
    'Whether every compute node has bubblewrap and lets jobs use it. Only then jobs of sbatch, ' +
      "qsub and bsub ('gridnode compat') run here, whose tasks see the directory where they were " +
      'submitted.',
    fields.flag(),
    false,
  ),
}

const partitions = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}(,[A-Za-z0-9][A-Za-z0-9_.-]{0,63}){0,15}$/

const slurmSchema = v.object({
  ...batch,
  conf,
  partition: openKey(
    'Where tasks go. Several have commas: each task goes to those that allow it.',
    fields.text('names of partitions such as "short,long"', partitions),
    { otherwise: "the cluster's default", example: '"batch"' },
  ),
  arguments: key(argumentsMean, fields.argumentList(), []),
})

const complexes = fields.words('names of complexes such as ["gpu"]')
const complex = name('the name of a complex')

const gridEngineSchema = v.object({
  ...batch,
  queue: severalQueues,
  root: openKey('SGE_ROOT.', fields.absolutePath(), {
    otherwise: found,
    example: '"/var/lib/gridengine"',
  }),
  cell: openKey('SGE_CELL.', name('the name of a cell'), {
    otherwise: found,
    example: '"default"',
  }),
  qmaster_port: port('SGE_QMASTER_PORT.', '6444'),
  execd_port: port('SGE_EXECD_PORT.', '6445'),
  parallel_environment: openKey(
    'A parallel environment with $pe_slots, which puts the slots of a task on one host.',
    name('the name of a parallel environment'),
    { otherwise: 'none, and a task has one core', example: '"smp"' },
  ),
  memory_complex: openKey('The complex by which memory is asked for.', complex, {
    otherwise: 'none',
    example: '"h_vmem"',
  }),
  gpu_complex: openKey('The complex that counts graphics processors.', complex, {
    otherwise: 'none',
    example: '"gpu"',
  }),
  licence_complexes: key('The complexes that count licences.', complexes, []),
  per_job_complexes: key(
    "The complexes with consumable JOB, which are not multiplied by a task's slots.",
    complexes,
    [],
  ),
})

const pbsSchema = v.object({
  ...batch,
  queue,
  gpus,
  licences: licenses,
  server: openKey('The server.', name('the name of a server'), {
    otherwise: 'the default server',
    example: '"pbs.example"',
  }),
  operator: key(
    "Whether the node's account is an operator of the server, who may suspend and requeue.",
    fields.flag(),
    false,
  ),
})

const lsfSchema = v.object({
  ...batch,
  conf,
  queue: severalQueues,
  gpus,
  licences: licenses,
  memory_per_slot: key(
    'Whether memory is reserved for each slot instead of each host.',
    fields.flag(),
    false,
  ),
})

const htcondorSchema = v.object({ ...batch, conf, queue, gpus, licences: licenses })

/** An unknown kind is read as the embedded one, and complained of. */
export function schedulerSchema(kind: unknown, machine: Machine) {
  switch (kind) {
    case 'slurm':
      return slurmSchema
    case 'grid-engine':
      return gridEngineSchema
    case 'pbs':
    case 'torque':
      return pbsSchema
    case 'lsf':
      return lsfSchema
    case 'htcondor':
      return htcondorSchema
    default:
      return embeddedSchema(machine)
  }
}

export function schedulerKeys(kind: unknown, machine: Machine): readonly string[] {
  return Object.keys(schedulerSchema(kind, machine).entries)
}

/** Of whichever kind. */
export type SchedulerRead = Partial<v.InferOutput<ReturnType<typeof embeddedSchema>>> &
  Partial<v.InferOutput<typeof slurmSchema>> &
  Partial<v.InferOutput<typeof gridEngineSchema>> &
  Partial<v.InferOutput<typeof pbsSchema>> &
  Partial<v.InferOutput<typeof lsfSchema>>

export function buildScheduler(read: SchedulerRead): SchedulerConfig {
  const speedPermille = read.speed!
  const kind = read.kind!
  const given = <Key extends string, Value>(
    key: Key,
    value: Value | undefined,
  ): { readonly [K in Key]?: Value } =>
    (value === undefined ? {} : { [key]: value }) as { readonly [K in Key]?: Value }
  const common = {
    ...given('binDirectory', read.bin),
    ...given('queue', read.queue),
    memoryEnforced: read.memory_enforced ?? false,
    worklifeSeconds: read.job_worklife ?? 0,
    bubblewrap: read.bubblewrap ?? false,
  }
  const extraArguments = read.arguments ?? []
  const counted = { gpus: read.gpus ?? false, licences: read.licences ?? [] }
  switch (kind) {
    case 'embedded':
      return {
        kind,
        cores: read.cores!,
        memoryBytes: read.memory!,
        walltimeSecondsMax: read.walltime_max!,
        sandbox: read.sandbox!,
        sandboxShow: read.sandbox_show!,
        sandboxView: read.sandbox_view!,
        sandboxNetwork: read.sandbox_network!,
        limits: {
          processesMax: read.processes_max!,
          openFilesMax: read.open_files_max!,
          ...given('fileBytesMax', read.file_max),
        },
        speedPermille,
      }
    case 'slurm':
      return {
        kind,
        confPath: read.conf,
        binDirectory: read.bin,
        partition: read.partition,
        extraArguments,
        memoryEnforced: common.memoryEnforced,
        worklifeSeconds: common.worklifeSeconds,
        bubblewrap: common.bubblewrap,
        speedPermille,
      }
    case 'grid-engine':
      return {
        kind,
        speedPermille,
        driver: {
          ...common,
          extraArguments,
          ...given('root', read.root),
          ...given('cell', read.cell),
          ...given('qmasterPort', read.qmaster_port),
          ...given('execdPort', read.execd_port),
          ...given('parallelEnvironment', read.parallel_environment),
          ...given('memoryComplex', read.memory_complex),
          ...given('gpuComplex', read.gpu_complex),
          licenceComplexes: read.licence_complexes ?? [],
          perJobComplexes: read.per_job_complexes ?? [],
        },
      }
    case 'pbs':
    case 'torque':
      return {
        kind,
        speedPermille,
        driver: {
          ...common,
          ...counted,
          extraArguments,
          ...given('server', read.server),
          operator: read.operator ?? false,
        },
      }
    case 'lsf':
      return {
        kind,
        speedPermille,
        driver: {
          ...common,
          ...counted,
          extraArguments,
          ...given('confDirectory', read.conf),
          memoryPerSlot: read.memory_per_slot ?? false,
        },
      }
    case 'htcondor':
      return {
        kind,
        speedPermille,
        driver: {
          ...common,
          ...counted,
          ...given('confPath', read.conf),
          extraLines: extraArguments,
        },
      }
  }
}
