// The `[scheduler]` section of the config, whose keys depend on `kind`. Their descriptions here,
// and in the files of individual kinds, are the only source of their documentation.

import * as v from 'valibot'
import { unreachable } from '../../protocol/base/assert.ts'
import { schedulerKinds } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { Route } from '../scheduler/capacity.ts'
import type { ApptainerMode } from '../scheduler/driver.ts'
import type { TaskLimits } from '../scheduler/embedded/isolation.ts'
import type { GridEngineConfig } from '../scheduler/grid-engine/driver.ts'
import type { HtcondorConfig } from '../scheduler/htcondor/driver.ts'
import type { LsfConfig } from '../scheduler/lsf/driver.ts'
import type { PbsConfig } from '../scheduler/pbs/driver.ts'
import { embeddedKeys, walltimeMax } from './embedded.ts'
import {
  buildGatewaySite,
  federationKeys,
  type FederationRead,
  type GatewaySiteConfig,
} from './federation.ts'
import * as fields from './fields.ts'
import { key, optionalKey, requiredKey, type Machine } from './fields.ts'
import * as kubernetes from './kubernetes.ts'
import { pollingKeys } from './polling.ts'
import { routesKey } from './routing/routes.ts'
import { environmentKey, schedulerVariables } from './scheduler-environment.ts'

/** Runs jobs on this machine. */
export interface EmbeddedConfig {
  readonly kind: 'embedded'
  readonly cores: number
  readonly memoryBytes: number
  readonly walltimeSecondsMax: number
  /** Sandbox type. `auto` uses bubblewrap if it works on this machine. */
  readonly sandbox: 'auto' | 'bubblewrap' | 'none'
  /** Paths that sandboxed tasks may use besides the system's software. */
  readonly sandboxShow: readonly string[]
  readonly sandboxNetwork: boolean
  readonly limits: TaskLimits
  readonly speedPermille: number
}

/** Runs jobs through Slurm's commands. */
export interface SlurmConfig {
  readonly kind: 'slurm'
  readonly environment: Readonly<Record<string, string>>
  /** Directory of sbatch and the other commands. If undefined, PATH is searched. */
  readonly binDirectory: string | undefined
  /** If undefined, the cluster's default partition is used. */
  readonly partition: string | undefined
  /** Passed unchanged to every sbatch call. */
  readonly extraArguments: readonly string[]
  readonly routes: readonly Route[]
  /** Whether the cluster kills jobs that exceed their requested memory. */
  readonly memoryEnforced: boolean
  /** See `BatchConfig`. */
  readonly worklifeSeconds: number
  /** Whether jobs can use bubblewrap on every compute node. */
  readonly bubblewrap: boolean
  readonly apptainer?: ApptainerMode
  readonly speedPermille: number
}

type Own<Driver> = Omit<Driver, 'stateDirectory'>

/** Runs jobs through the commands of another scheduler. */
type OtherConfig = { readonly speedPermille: number } & (
  | { readonly kind: 'grid-engine'; readonly driver: Own<GridEngineConfig> }
  | { readonly kind: 'pbs' | 'torque'; readonly driver: Own<PbsConfig> }
  | { readonly kind: 'lsf'; readonly driver: Own<LsfConfig> }
  | { readonly kind: 'htcondor'; readonly driver: Own<HtcondorConfig> }
  | { readonly kind: 'kubernetes'; readonly driver: kubernetes.KubernetesSettings }
)

/** [BUY-1] Runs no jobs. */
interface NoSchedulerConfig {
  readonly kind: 'none'
  readonly speedPermille: number
}

export type SchedulerConfig =
  | EmbeddedConfig
  | SlurmConfig
  | OtherConfig
  | GatewaySiteConfig
  | NoSchedulerConfig

const kindDescription =
  'Batch scheduler that runs the jobs. "embedded" runs them directly on this machine. With ' +
  '"none", the site only submits jobs to other sites. With "federation", it is a gateway site, ' +
  'which runs them in another federation.'
const shared = {
  kind: requiredKey(kindDescription, fields.word(...schedulerKinds)),
  draining: key(
    'If true, the site finishes its current tasks and accepts no new ones, not even from its ' +
      'own users.',
    fields.flag(),
    false,
  ),
  speed: key(
    'Speed of one core relative to the reference core (1). It scales completion estimates and ' +
      'can be used in expressions. It does not affect prices or walltimes.',
    fields.permille({ min: 1, max: 1_000_000 }),
    1,
  ),
}

function embeddedSchema(machine: Machine) {
  return v.object({
    ...shared,
    kind: key(kindDescription, fields.word(...schedulerKinds), 'embedded'),
    ...embeddedKeys(machine),
  })
}

const name = (expected: string): fields.Field<string> =>
  fields.text(expected, /^[A-Za-z0-9][A-Za-z0-9_.:@-]{0,127}$/)
const schedulerDefault = "determined by the scheduler's commands"
const queueDescription =
  'Queue for tasks that do not specify one. For grid-engine and lsf this may be a ' +
  'comma-separated list; each task is submitted to the queues whose limits allow it.'
const queue = optionalKey(queueDescription, name('a queue name'), {
  otherwise: "the scheduler's default",
  example: '"all.q"',
})
const severalQueues = optionalKey(
  queueDescription,
  fields.text(
    'a queue name, or a list such as "short.q,long.q"',
    /^[A-Za-z0-9][A-Za-z0-9_.:@-]{0,127}(,[A-Za-z0-9][A-Za-z0-9_.:@-]{0,127}){0,15}$/,
  ),
  { otherwise: "the scheduler's default", example: '"all.q"' },
)
const gpus = key('Whether the cluster has GPUs.', fields.flag(), false)
const licenses = key(
  'Licenses tracked by the scheduler. Not supported by Torque.',
  fields.words('license names such as ["solver"]'),
  [],
)
const port = (variable: string, example: string) =>
  optionalKey(variable, fields.integer({ min: 1, max: 65_535 }), {
    otherwise: schedulerDefault,
    example,
  })
const conf = optionalKey(
  "Location of the scheduler's configuration: SLURM_CONF for slurm, the directory of lsf.conf " +
    'for lsf, CONDOR_CONFIG for htcondor, KUBECONFIG for kubernetes.',
  fields.absolutePath(),
  { otherwise: schedulerDefault, example: '"/etc/slurm/slurm.conf"' },
)
const argumentsDescription =
  'Additional options for every submission. For HTCondor, additional lines of the submit ' +
  'description.'

const batch = {
  ...shared,
  bin: optionalKey("Directory that contains the scheduler's commands.", fields.absolutePath(), {
    otherwise: 'searched in PATH',
    example: '"/usr/bin"',
  }),
  arguments: key(argumentsDescription, fields.words('options such as ["-A", "grid"]'), []),
  environment: environmentKey,
  routes: routesKey,
  memory_enforced: key(
    'Whether the scheduler kills jobs that exceed their requested memory.',
    fields.flag(),
    false,
  ),
  ...pollingKeys,
  job_worklife: key(
    'Time after its start during which a scheduler job continues to start further tasks of the ' +
      'same array. It is added to the walltime requested from the scheduler. With "0s", each ' +
      'task runs as a separate job.',
    fields.seconds({ min: 0, max: 86_400 }),
    '1m',
  ),
  program: key(
    'Path of gridnode on the compute nodes. If set, this site accepts jobs that submit jobs ' +
      '(--may-submit). The embedded executor does not need it.',
    fields.text('an absolute path', /^(\/[^\u0000\n]{1,4000})?$/),
    '',
    { example: '"/usr/bin/gridnode"' },
  ),
  bubblewrap: key(
    'Whether bubblewrap is installed and usable by jobs on every compute node. This or apptainer ' +
      "is required to run jobs submitted with sbatch, qsub or bsub ('gridnode compat') at this " +
      'site, because their tasks access the submission directory.',
    fields.flag(),
    false,
  ),
  apptainer: key(
    'How Apptainer or Singularity runs on every compute node, if bubblewrap is false. "userns": ' +
      'in a user namespace. "setuid": as a setuid program; these jobs then cannot start ' +
      "containers themselves. 'gridnode admin probe' prints the value that works.",
    fields.word('none', 'userns', 'setuid'),
    'none',
  ),
}

const partitions = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}(,[A-Za-z0-9][A-Za-z0-9_.-]{0,63}){0,15}$/

const slurmSchema = v.object({
  ...batch,
  conf,
  partition: optionalKey(
    'Partition to which tasks are submitted. With a comma-separated list, each task is ' +
      'submitted to the partitions whose limits allow it.',
    fields.text('partition names such as "short,long"', partitions),
    { otherwise: "the cluster's default", example: '"batch"' },
  ),
  arguments: key(argumentsDescription, fields.argumentList(), []),
})

const complexes = fields.words('complex names such as ["gpu"]')
const complex = name('a complex name')

const gridEngineSchema = v.object({
  ...batch,
  queue: severalQueues,
  root: optionalKey('Value of SGE_ROOT.', fields.absolutePath(), {
    otherwise: schedulerDefault,
    example: '"/var/lib/gridengine"',
  }),
  cell: optionalKey('Value of SGE_CELL.', name('a cell name'), {
    otherwise: schedulerDefault,
    example: '"default"',
  }),
  qmaster_port: port('Value of SGE_QMASTER_PORT.', '6444'),
  execd_port: port('Value of SGE_EXECD_PORT.', '6445'),
  parallel_environment: optionalKey(
    'Parallel environment for multi-core tasks. It must use $pe_slots, which allocates all ' +
      'slots of a task on one host.',
    name('the name of a parallel environment'),
    { otherwise: 'none, which limits tasks to one core', example: '"smp"' },
  ),
  memory_complex: optionalKey('Complex used to request memory.', complex, {
    otherwise: 'none',
    example: '"h_vmem"',
  }),
  gpu_complex: optionalKey('Complex used to request GPUs.', complex, {
    otherwise: 'none',
    example: '"gpu"',
  }),
  license_complexes: key('Complexes that track licenses.', complexes, []),
  per_job_complexes: key(
    "Complexes defined as consumable JOB, which are not multiplied by a task's slot count.",
    complexes,
    [],
  ),
})

const pbsSchema = v.object({
  ...batch,
  queue,
  gpus,
  licenses,
  server: optionalKey('Name of the PBS server.', name('a server name'), {
    otherwise: 'the default server',
    example: '"pbs.example"',
  }),
  operator: key(
    "Whether the daemon's account has operator privileges on the server, which allow it to " +
      'suspend and requeue jobs.',
    fields.flag(),
    false,
  ),
})

const lsfSchema = v.object({
  ...batch,
  conf,
  queue: severalQueues,
  gpus,
  licenses,
  memory_per_slot: key(
    'Whether memory is reserved per slot instead of per host.',
    fields.flag(),
    false,
  ),
})

const htcondorSchema = v.object({ ...batch, conf, queue, gpus, licenses })

const kubernetesSchema = v.object({
  ...shared,
  ...pollingKeys,
  bin: batch.bin,
  environment: environmentKey,
  program: batch.program,
  conf,
  walltime_max: walltimeMax,
  ...kubernetes.kubernetesKeys,
})

/**
 * Returns the schema for a scheduler kind. An unknown kind gets the embedded schema, which reports
 * it as invalid.
 */
export function schedulerSchema(given: unknown, machine: Machine) {
  const kind = schedulerKinds.find((one) => one === given) ?? 'embedded'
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
    case 'kubernetes':
      return kubernetesSchema
    case 'federation':
      return v.object({ ...shared, ...federationKeys })
    case 'none':
      return v.object(shared)
    case 'embedded':
      return embeddedSchema(machine)
    default:
      return unreachable(kind)
  }
}

export function schedulerKeys(kind: unknown, machine: Machine): readonly string[] {
  return Object.keys(schedulerSchema(kind, machine).entries)
}

/** The parsed keys of any scheduler kind. */
export type SchedulerRead = Partial<v.InferOutput<ReturnType<typeof embeddedSchema>>> &
  Partial<v.InferOutput<typeof slurmSchema>> &
  Partial<v.InferOutput<typeof gridEngineSchema>> &
  Partial<v.InferOutput<typeof pbsSchema>> &
  FederationRead &
  Partial<v.InferOutput<typeof lsfSchema>> &
  kubernetes.KubernetesRead

export function buildScheduler(read: SchedulerRead): SchedulerConfig {
  const speedPermille = read.speed!
  const kind = read.kind!
  const given = <Key extends string, Value>(
    key: Key,
    value: Value | undefined,
  ): { readonly [K in Key]?: Value } =>
    (value === undefined ? {} : { [key]: value }) as { readonly [K in Key]?: Value }
  const apptainer = read.bubblewrap || read.apptainer === 'none' ? undefined : read.apptainer
  const environment = schedulerVariables(read)
  const common = {
    environment,
    ...given('binDirectory', read.bin),
    ...given('queue', read.queue),
    memoryEnforced: read.memory_enforced ?? false,
    worklifeSeconds: read.job_worklife ?? 0,
    bubblewrap: read.bubblewrap ?? false,
    ...given('apptainer', apptainer),
    routes: read.routes ?? [],
  }
  const extraArguments = read.arguments ?? []
  const counted = { gpus: read.gpus ?? false, licences: read.licenses ?? [] }
  switch (kind) {
    case 'federation':
      return buildGatewaySite(read, speedPermille)
    case 'none':
      return { kind, speedPermille }
    case 'embedded':
      return {
        kind,
        cores: read.cores!,
        memoryBytes: read.memory!,
        walltimeSecondsMax: read.walltime_max!,
        sandbox: read.sandbox!,
        sandboxShow: read.sandbox_paths!,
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
        environment,
        binDirectory: read.bin,
        partition: read.partition,
        extraArguments,
        routes: common.routes,
        memoryEnforced: common.memoryEnforced,
        worklifeSeconds: common.worklifeSeconds,
        bubblewrap: common.bubblewrap,
        ...given('apptainer', apptainer),
        speedPermille,
      }
    case 'grid-engine':
      return {
        kind,
        speedPermille,
        driver: {
          ...common,
          extraArguments,
          ...given('parallelEnvironment', read.parallel_environment),
          ...given('memoryComplex', read.memory_complex),
          ...given('gpuComplex', read.gpu_complex),
          licenceComplexes: read.license_complexes ?? [],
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
          memoryPerSlot: read.memory_per_slot ?? false,
        },
      }
    case 'kubernetes':
      return {
        kind,
        speedPermille,
        driver: {
          ...kubernetes.buildKubernetes(read),
          ...given('binDirectory', read.bin),
          environment,
          walltimeSecondsMax: read.walltime_max!,
        },
      }
    case 'htcondor':
      return {
        kind,
        speedPermille,
        driver: {
          ...common,
          ...counted,
          extraLines: extraArguments,
        },
      }
  }
}
