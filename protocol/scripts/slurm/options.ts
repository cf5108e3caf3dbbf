// Lists the options of Slurm's sbatch 22.05 to 25.11 and of its pyxis plugin: whether they take a value, how
// they may be abbreviated, and how each is handled. layout.ts computes the cores, nodes and memory
// that they request in combination.

import { ok, type Outcome } from '../../base/outcome.ts'
import { limitNames } from '../../rules/jobs/process-settings.ts'
import { readAs, readTime } from '../options/begin-time.ts'
import { readPyxisImage } from '../options/data-options.ts'
import { readLicenses, readSlurmDependency } from '../options/dependency-syntax.ts'
import {
  badValue,
  dataOption,
  readArray,
  readName,
  readProject,
  type BadValue,
  type JobOptions,
  type Read,
} from '../options/job-options.ts'
import {
  mailUser,
  noAddress,
  slurmMailOptions,
  unsupportedMailEvent,
} from '../options/mail-events.ts'
import { entry } from '../options/parser-state.ts'
import { readFirstQueue, readPath, readSlurmTime, readVariables } from '../options/quantities.ts'

type SbatchTreatment =
  | { readonly kind: 'honoured'; readonly options: JobOptions }
  /** Its effect depends on other options (layout.ts). */
  | { readonly kind: 'layout' }
  /** An option that applies only to the submission command. */
  | { readonly kind: 'switch' }
  | { readonly kind: 'ignored'; readonly why: string }
  /** A cluster-specific option. */
  | { readonly kind: 'local' }
  | { readonly kind: 'refused'; readonly why: string }

/** The value is required (`=`), not allowed (` `), or optional and attached with `=` (`?`). */
type Takes = '=' | ' ' | '?'

const longOptions: ReadonlyMap<string, Takes> = new Map(
  (
    'account= acctg-freq= array= batch= bb= bbf= begin= chdir= cluster= cluster-constraint= ' +
    'clusters= comment= constraint= container= context= contiguous core-spec= ' +
    'cores-per-socket= cpu-freq= cpus-per-gpu= cpus-per-task= deadline= delay-boot= ' +
    'dependency= distribution= error= exclude= exclusive? export= export-file= ' +
    'extra-node-info= get-user-env? gid= gpu-bind= gpu-freq= gpus= gpus-per-node= ' +
    'gpus-per-socket= gpus-per-task= gres= gres-flags= help hint= hold ignore-pbs input= ' +
    'job-name= kill-on-invalid-dep= licenses= mail-type= mail-user= mcs-label= mem= ' +
    'mem-bind= mem-per-cpu= mem-per-gpu= mincpus= network= nice? no-kill? no-requeue ' +
    'nodefile= nodelist= nodes= ntasks= ntasks-per-core= ntasks-per-gpu= ntasks-per-node= ' +
    'ntasks-per-socket= ntasks-per-tres= open-mode= output= overcommit oversubscribe ' +
    'parsable partition= power= prefer= priority= profile= propagate? qos= quiet reboot ' +
    'requeue? reservation= signal= sockets-per-node= spread-job switches= tasks-per-node= ' +
    'test-only thread-spec= threads-per-core= time= time-min= tmp= uid= usage use-min-nodes ' +
    'verbose version wait wait-all-nodes= wckey= wrap= ' +
    'consolidate-segments container-id= extra= oom-kill-step? resources= resv-ports? segment= ' +
    'spread-segments stepmgr tres-bind= tres-per-task= ' +
    'container-image= container-mounts= container-workdir= container-name= container-save= ' +
    'container-env= container-mount-home no-container-mount-home container-remap-root ' +
    'no-container-remap-root container-entrypoint no-container-entrypoint container-writable ' +
    'container-readonly'
  )
    .split(' ')
    .map((word) => {
      const takes = word.endsWith('=') ? '=' : word.endsWith('?') ? '?' : ' '
      return [takes === ' ' ? word : word.slice(0, -1), takes] as const
    }),
)

const shortOptions: Readonly<Record<string, string>> = {
  a: 'array',
  A: 'account',
  b: 'begin',
  B: 'extra-node-info',
  c: 'cpus-per-task',
  C: 'constraint',
  d: 'dependency',
  D: 'chdir',
  e: 'error',
  F: 'nodefile',
  G: 'gpus',
  h: 'help',
  H: 'hold',
  i: 'input',
  J: 'job-name',
  k: 'no-kill',
  L: 'licenses',
  m: 'distribution',
  M: 'clusters',
  n: 'ntasks',
  N: 'nodes',
  o: 'output',
  O: 'overcommit',
  p: 'partition',
  q: 'qos',
  Q: 'quiet',
  s: 'oversubscribe',
  S: 'core-spec',
  t: 'time',
  v: 'verbose',
  V: 'version',
  w: 'nodelist',
  W: 'wait',
  x: 'exclude',
}

/** Maps aliases to canonical option names. */
const synonyms: Readonly<Record<string, string>> = {
  'tasks-per-node': 'ntasks-per-node',
  'ntasks-per-tres': 'ntasks-per-gpu',
  cluster: 'clusters',
}

export const sbatchOptionNames: readonly string[] = [...longOptions.keys()]

export interface SbatchOption {
  readonly name: string
  readonly takes: Takes
}

function optionOf(name: string): SbatchOption {
  return { name: entry(synonyms, name) ?? name, takes: longOptions.get(name)! }
}

/** Finds a long option by name or unambiguous abbreviation, as getopt does. */
export function findLongOption(word: string): SbatchOption | 'unknown' | readonly string[] {
  if (longOptions.has(word)) return optionOf(word)
  const candidates = sbatchOptionNames.filter((name) => name.startsWith(word))
  if (word === '' || candidates.length === 0) return 'unknown'
  const meanings = new Set(candidates.map((name) => optionOf(name).name))
  return meanings.size === 1 ? optionOf(candidates[0]!) : candidates
}

export function findShortOption(letter: string): SbatchOption | undefined {
  const name = entry(shortOptions, letter)
  return name === undefined ? undefined : optionOf(name)
}

/** Returns the options that an entry of --tres-per-task stands for, or else the option itself. */
export function equivalentOptions(name: string, value: string): { name: string; value: string }[] {
  if (name !== 'tres-per-task') return [{ name, value }]
  return value.split(',').map((entry) => {
    const [, cpus, gpus] =
      /^(?:cpu[:=](\d+)|gres[/:]gpu[:=]((?:[^:=]+[:=])?\d+))$/.exec(entry) ?? []
    if (cpus) return { name: 'cpus-per-task', value: cpus }
    return gpus ? { name: 'gpus-per-task', value: gpus.replace('=', ':') } : { name, value: entry }
  })
}

const placement = 'the host selects the nodes and CPUs'
const ignoredOptions: Readonly<Record<string, string>> = {
  'acctg-freq': 'the host sets the sampling interval',
  clusters: 'only sbatch interprets it as site names; use #GRID --sites instead',
  comment: 'it is only a comment',
  'consolidate-segments': placement,
  'container-env': "the job's variables always override those of the image",
  'container-name': 'the host caches images by their content',
  'container-readonly': 'the image is always read-only',
  'container-workdir': "the script starts in the job's directory",
  contiguous: placement,
  'core-spec': placement,
  'cpu-freq': 'the host sets the CPU frequency',
  'delay-boot': placement,
  distribution: placement,
  'get-user-env':
    "a task gets the host's environment plus the variables from #GRID --env or --export",
  'gpu-bind': placement,
  'gpu-freq': 'the host sets the GPU frequency',
  'gres-flags': placement,
  hint: placement,
  'ignore-pbs': '#PBS lines are always ignored',
  'kill-on-invalid-dep': 'a task whose dependency can never be satisfied is always cancelled',
  'mail-type': unsupportedMailEvent,
  'mail-user': noAddress,
  'mem-bind': placement,
  network: 'the host configures the network',
  nice: 'each site sets its own scheduling policy',
  'no-container-entrypoint': 'the entry point of an image is never run',
  'no-container-mount-home': 'the home directory is never mounted',
  'no-container-remap-root': 'a task is never mapped to root',
  'no-kill': 'a task fails if it loses a node',
  'ntasks-per-core': placement,
  'ntasks-per-socket': placement,
  'oom-kill-step': 'the host decides which processes it kills when memory runs out',
  overcommit: 'tasks always have dedicated cores',
  oversubscribe: 'tasks always have dedicated cores',
  prefer: 'it is only a preference; state requirements with #GRID --require',
  priority: 'only an operator may set it',
  profile: 'the host configures profiling',
  qos: 'each site sets its own priorities and limits',
  reservation: 'reservations are cluster-specific; the job is queued normally',
  segment: placement,
  'spread-job': placement,
  'spread-segments': placement,
  stepmgr: 'the host configures the management of steps',
  switches: placement,
  'thread-spec': placement,
  'threads-per-core': placement,
  'time-min': 'the walltime is set by --time',
  'tres-bind': placement,
  'use-min-nodes': placement,
  verbose: 'it applies only to the submission command',
  'wait-all-nodes': placement,
  wckey: 'it is a cluster-specific accounting label',
}

/** sbatch validates the events even if none of them is reported here. */
const mailTypes = new RegExp(
  '^((NONE|BEGIN|END|FAIL|REQUEUE|ALL|STAGE_OUT|TIME_LIMIT(_[589]0)?|ARRAY_TASKS|' +
    'INVALID_DEPEND)(,+|$))+$',
  'i',
)

const notSupported = 'not supported'
const unsupportedOptions: Readonly<Record<string, string>> = {
  'container-entrypoint': 'the entry point of an image is never run; call it in the script',
  'container-mount-home': 'the host does not have your home directory; use #GRID --in',
  'container-mounts':
    'the host does not have these directories; use #GRID --in PATH, --in URL or --in data:NAME',
  'container-remap-root': 'a task cannot run as root',
  'container-save': 'the image is read-only',
  'container-writable': "the image is read-only; write to the job's directory or to /tmp",
  'resv-ports': 'the host may have no ports to reserve',
  'tres-per-task': 'only cpu and gres/gpu are supported',
}

const localOptions = /^(cluster-constraint|constraint|exclude|nodefile|nodelist|tmp)$/

const layoutOptions = new Set([
  'cores-per-socket',
  'cpus-per-gpu',
  'cpus-per-task',
  'extra-node-info',
  'gpus',
  'gpus-per-node',
  'gpus-per-socket',
  'gpus-per-task',
  'gres',
  'mem',
  'mem-per-cpu',
  'mem-per-gpu',
  'mincpus',
  'nodes',
  'ntasks',
  'ntasks-per-gpu',
  'ntasks-per-node',
  'sockets-per-node',
])

const switchOptions = new Set(['parsable', 'quiet', 'test-only', 'wait', 'wrap'])

const readers: Readonly<Record<string, (text: string) => Read>> = {
  // As in Slurm, Physics and physics are the same account.
  account: (text) => readProject(text.toLowerCase()),
  array: readArray,
  begin: readTime,
  chdir: (text) => readPath('workDirectory', text),
  container: (bundle) => {
    const read = readPath('image', bundle)
    return read.ok ? ok({ image: `${bundle}/rootfs` }) : read
  },
  'container-image': (text) => dataOption(text, readPyxisImage, (image) => ({ image })),
  deadline: (text) => readAs('deadline', readTime(text)),
  dependency: readSlurmDependency,
  error: (text) => readPath('stderrPath', noneIsNull(text)),
  export: readExport,
  hold: () => ok({ hold: true }),
  input: (text) =>
    noneIsNull(text) === '/dev/null'
      ? ok({})
      : badValue(
          '/dev/null (standard input is empty; stage the file with #GRID --in and redirect it ' +
            'in the script)',
          text,
        ),
  'job-name': readName,
  licenses: readLicenses,
  'no-requeue': () => ok({ rerun: false }),
  'open-mode': readOpenMode,
  output: (text) => readPath('stdoutPath', noneIsNull(text)),
  partition: readFirstQueue,
  propagate: readPropagate,
  requeue: (text) =>
    /^(expedite)?$/.test(text) ? ok({ rerun: true }) : badValue('expedite', text),
  signal: readSignal,
  time: readSlurmTime,
}

function readPropagate(text: string): Read {
  const value = text.toUpperCase() || 'ALL'
  const known: readonly string[] = ['ALL', 'NONE', ...limitNames]
  return value.split(',').every((name) => known.includes(name))
    ? ok({ propagate: value })
    : badValue(`a list of ${known.join(', ')}`, text)
}

/** sbatch reads only the first letter. */
function readOpenMode(text: string): Read {
  if (!/^[at]/i.test(text)) return badValue('append or truncate', text)
  const appends = /^a/i.test(text)
  return ok({ appendStdout: appends, appendStderr: appends })
}

function noneIsNull(path: string): string {
  return path.toLowerCase() === 'none' ? '/dev/null' : path
}

/** sbatch ignores these options if their value is empty (`--account=`). */
const mayBeEmpty = new Set([
  'account',
  'array',
  'chdir',
  'constraint',
  'dependency',
  'error',
  'exclude',
  'export',
  'input',
  'job-name',
  'licenses',
  'output',
  'partition',
])

/** Determines how an option is handled. `text` is its value, or empty. */
export function treatSbatchOption(name: string, text: string): Outcome<SbatchTreatment, BadValue> {
  if (layoutOptions.has(name)) return ok({ kind: 'layout' })
  if (switchOptions.has(name)) return ok({ kind: 'switch' })
  if (text === '' && mayBeEmpty.has(name)) return ok({ kind: 'honoured', options: {} })
  if (localOptions.test(name)) return ok({ kind: 'local' })
  const mail =
    name === 'mail-type'
      ? slurmMailOptions(text)
      : name === 'mail-user'
        ? mailUser(text)
        : undefined
  if (mail) return ok({ kind: 'honoured', options: mail })
  const reader = entry(readers, name)
  if (reader) {
    const read = reader(text)
    return read.ok ? ok({ kind: 'honoured', options: read.value }) : read
  }
  if (name === 'mail-type' && !mailTypes.test(text)) {
    return badValue('NONE, ALL or a list of BEGIN, END, FAIL, REQUEUE, TIME_LIMIT', text)
  }
  const ignored = entry(ignoredOptions, name)
  if (ignored !== undefined) return ok({ kind: 'ignored', why: ignored })
  return ok({ kind: 'refused', why: entry(unsupportedOptions, name) ?? notSupported })
}

/**
 * Parses `[B:]USR1[@60]`: the signal is sent that many seconds before the walltime expires, to the
 * script (B) or to the processes that srun started. The task's preface sends it.
 */
function readSignal(text: string): Read {
  const form = /^(?:([BR]{1,2}):)?(?:SIG)?([A-Z]{3,4}[12]?|[1-9][0-9]?)(?:@([0-9]{1,5}))?$/i
  const match = form.exec(text)
  const name = match?.[2]!.toUpperCase() ?? ''
  if (!match || !/^(HUP|INT|QUIT|ABRT|KILL|USR[12]|ALRM|TERM|CONT|STOP|[0-9]+)$/.test(name)) {
    return badValue('a signal such as USR1@60 or B:TERM@120', text)
  }
  const toScript = Number(/B/i.test(match[1] ?? ''))
  return ok({ warningSignal: { name, seconds: Number(match[3] ?? '60'), to_script: toScript } })
}

/** Parses ALL (the entire environment), NONE, or names with optional values. */
function readExport(text: string): Read {
  if (/^(none|nil)$/i.test(text)) return ok({})
  const parts = text.split(',')
  const named = parts.filter((part) => !/^(all|none|nil)$/i.test(part)).join(',')
  const read = readVariables(named)
  if (!read.ok) return read
  const whole = parts.some((part) => /^all$/i.test(part))
  return ok({ ...read.value, ...(whole && { wholeEnvironment: true }) })
}
