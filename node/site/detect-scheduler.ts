// Detects the batch schedulers on this machine and the configuration that each one needs. It runs
// when a site is created, and changes nothing.
//
// Invariants: a command that is missing, slow or prints unexpected output means that the scheduler
// is absent, and is not an error. Its message is shown. Each command has a timeout.

import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { SchedulerKind } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { schedulerVariables, shortKeysOf } from '../config/scheduler-environment.ts'
import { loginFiles, runGuarded, withOwnAccount } from '../packing/module-guard/guarded-shell.ts'
import type { BatchShell, SchedulerDialect } from '../scheduler/batch/dialect.ts'
import { batchShell, type ShellConfig } from '../scheduler/batch/shell.ts'
import type { Capacity } from '../scheduler/capacity.ts'
import type { DriverKind } from '../scheduler/driver.ts'
import { gridEngineDialect } from '../scheduler/grid-engine/driver.ts'
import { htcondorDialect } from '../scheduler/htcondor/driver.ts'
import { lsfDialect } from '../scheduler/lsf/driver.ts'
import { profileVariable } from '../scheduler/lsf/profile.ts'
import { pbsDialect } from '../scheduler/pbs/driver.ts'
import { torqueDialect } from '../scheduler/pbs/torque.ts'
import { run } from '../scheduler/processes/exec.ts'
import { draftSlurmRoutes } from '../scheduler/slurm/draft-routes.ts'
import { slurmDialect } from '../scheduler/slurm/driver.ts'
import { messageOf } from '../system/failure.ts'
import { isRealProgram } from '../system/real-program.ts'

type BatchKind = Exclude<DriverKind, 'embedded' | 'kubernetes' | 'federation' | 'none' | 'fake'>

export interface FoundScheduler {
  readonly kind: BatchKind
  readonly title: string
  /** The command that was run. */
  readonly program: string
  /** The version as printed by the command. */
  readonly version: string
  /** Detected capacity. Undefined if the scheduler does not respond; `why` gives the reason. */
  readonly capacity: Capacity | undefined
  readonly why: string
  /** Keys of [scheduler] other than `kind`, with their values in TOML syntax. */
  readonly keys: Readonly<Record<string, string>>
}

/** A command that does not identify its scheduler, usually because it is not configured. */
export interface UnidentifiedCommand {
  readonly program: string
  /** The last line of its output; may be empty. */
  readonly words: string
}

export interface Detected {
  /** Responding schedulers come first. */
  readonly found: readonly FoundScheduler[]
  readonly mute: readonly UnidentifiedCommand[]
}

type Environment = Readonly<Record<string, string | undefined>>

interface Probe {
  /** The location of this program determines the scheduler's directory. */
  readonly argv: readonly string[]
  /** Matches the output; the first group is the version. */
  readonly pattern: RegExp
  readonly dialect: (config: { readonly stateDirectory: string }) => SchedulerDialect
  /** Variables that locate the scheduler, besides those of its short keys. A service lacks them. */
  readonly variables?: RegExp
  /** Whether the scheduler's config section states that there are GPUs. */
  readonly hasGpusKey: boolean
}

/** In order of preference. Three of the schedulers have a qstat command. */
const probes: Readonly<Record<BatchKind, Probe>> = {
  slurm: {
    argv: ['sinfo', '--version'],
    pattern: /^slurm(?:-wlm)? (\d[\w.-]*)/m,
    dialect: slurmDialect,
    hasGpusKey: false,
  },
  pbs: {
    argv: ['qstat', '--version'],
    pattern: /pbs_version = (\S+)/,
    dialect: pbsDialect,
    variables: /^PBS_CONF_FILE$/,
    hasGpusKey: true,
  },
  torque: {
    argv: ['qstat', '--version'],
    pattern: /^Version: (\d[\w.-]*)/m,
    dialect: torqueDialect,
    hasGpusKey: true,
  },
  'grid-engine': {
    argv: ['qstat', '-help'],
    pattern: /^(?:\w*GE|GCS|OCS) (\d\S*)/m,
    dialect: gridEngineDialect,
    hasGpusKey: false,
  },
  lsf: {
    argv: ['lsid'],
    pattern: /(?:LSF|OpenLava|volclava)[^\n]*?(\d+\.[\d.]+)/i,
    dialect: lsfDialect,
    variables: profileVariable,
    hasGpusKey: true,
  },
  htcondor: {
    argv: ['condor_version'],
    pattern: /\$CondorVersion: (\d[\w.]*)/,
    dialect: htcondorDialect,
    hasGpusKey: true,
  },
}

/** These are recorded only if the scheduler does not respond without them. */
const furtherVariables = /^(LD_LIBRARY_PATH|SLURM_CONF_SERVER|PBS_(EXEC|HOME)|SGE_ARCH)$/

/** Whether a config key replaces the PATH or a variable by which the scheduler was found. */
export function isLocationKey(kind: SchedulerKind, key: string): boolean {
  const names = ['bin', 'environment', ...shortKeysOf(kind).map(([name]) => name)]
  return names.some((name) => `${key}.`.startsWith(`scheduler.${name}.`))
}

const timeoutMs = 30_000

/** The sockets of munge and of sackd. A Slurm client authenticates through one of them. */
const slurmSockets = ['/run/munge/munge.socket.2', '/run/slurm/sack.socket']

interface DetectOptions {
  readonly draftsRoutes?: boolean
  /**
   * Without a configuration, even `sinfo --version` searches DNS for a controller. A configless
   * cluster needs that, so it is permitted if Slurm was requested or its client can authenticate.
   */
  readonly searchesDns?: boolean
}

/** Returns all schedulers whose commands are found. */
export async function detectSchedulers(
  environment: Environment,
  only?: BatchKind,
  {
    draftsRoutes = false,
    searchesDns = only === 'slurm' ||
      !!environment['SLURM_CONF_SERVER'] ||
      slurmSockets.some((path) => existsSync(path)),
  }: DetectOptions = {},
): Promise<Detected> {
  const selected = only === undefined ? (Object.keys(probes) as BatchKind[]) : [only]
  const results = await Promise.all(
    selected.map((kind) => detectOne(kind, environment, { draftsRoutes, searchesDns })),
  )
  const all = results.flatMap((one) => (one && 'kind' in one ? [one] : []))
  // The same command may belong to one of several schedulers.
  const unidentified = new Map<string, UnidentifiedCommand>()
  for (const one of results) if (one && 'words' in one) unidentified.set(one.program, one)
  for (const { program } of all) unidentified.delete(program)
  return {
    found: [
      ...all.filter((one) => one.capacity !== undefined),
      ...all.filter((one) => one.capacity === undefined),
    ],
    mute: [...unidentified.values()],
  }
}

async function detectOne(
  kind: BatchKind,
  environment: Environment,
  { draftsRoutes, searchesDns }: Required<DetectOptions>,
): Promise<FoundScheduler | UnidentifiedCommand | undefined> {
  const { argv, pattern, variables } = probes[kind]
  const path = environment['PATH'] ?? ''
  const programs = path
    .split(':')
    .map((directory) => join(directory || '/', argv[0] ?? ''))
    .filter((candidate) => existsSync(candidate))
  // A wrapper of `gridnode compat` would answer for the scheduler, but hide the daemon's jobs.
  const program = programs.find(isRealProgram)
  if (program === undefined) return undefined
  // With this option of resolv.conf(5), the resolver sends nothing.
  const offline = kind === 'slurm' && !searchesDns ? { RES_OPTIONS: 'attempts:0' } : {}
  const output = await outputOf([program, ...argv.slice(1)], { ...environment, ...offline })
  const version = pattern.exec(output)?.[1]
  // Ignore the wrappers of `gridnode compat`: a site cannot be the scheduler of another site.
  if (
    output
      .split('\n')
      .find((line) => pattern.test(line))
      ?.endsWith('gridnode')
  )
    return undefined
  if (version === undefined) return { program, words: output.trim().split('\n').at(-1) ?? '' }
  const directory = dirname(program)
  const isStandardPath =
    program === programs[0] && ['/bin', '/usr/bin', '/usr/local/bin'].includes(directory)
  const query = async (isRecorded: (name: string) => boolean): Promise<FoundScheduler> => {
    const location = locationOf(kind, environment, isRecorded)
    const config = { binDirectory: directory, environment: location.variables }
    const state = await queryScheduler(kind, config, draftsRoutes)
    const bin = isStandardPath ? {} : { bin: JSON.stringify(directory) }
    return { kind, program, version, ...state, keys: { ...bin, ...location.keys, ...state.keys } }
  }
  const isLocating = (name: string): boolean => variables?.test(name) ?? false
  const first = await query(isLocating)
  if (first.capacity || !Object.keys(environment).some((name) => furtherVariables.test(name)))
    return first
  const second = await query((name) => isLocating(name) || furtherVariables.test(name))
  return second.capacity ? second : first
}

/** Returns the keys that reproduce a shell's variables, and the variables that these keys set. */
function locationOf(
  kind: BatchKind,
  shell: Environment,
  isRecorded: (name: string) => boolean,
): Record<'keys' | 'variables', Readonly<Record<string, string>>> {
  const keys: Record<string, string> = {}
  const short: Record<string, string> = {}
  const environment: [string, string][] = []
  for (const [name, value] of Object.entries(shell)) {
    if (!value || `${name}=${value}` === 'PBS_CONF_FILE=/etc/pbs.conf') continue
    const key = shortKeysOf(kind).find(([, names]) => names[0] === name)?.[0]
    if (key) short[key] = value
    else if (isRecorded(name)) environment.push([name, value])
    else continue
    keys[key ?? `environment.${name}`] = key?.endsWith('port') ? value : JSON.stringify(value)
  }
  return { keys, variables: schedulerVariables({ ...short, kind, environment }) }
}

async function queryScheduler(
  kind: BatchKind,
  config: ShellConfig,
  draftsRoutes: boolean,
): Promise<Pick<FoundScheduler, 'title' | 'capacity' | 'why' | 'keys'>> {
  const dialect = probes[kind].dialect({ ...config, stateDirectory: '/' })
  const { title } = dialect
  try {
    const signal = new AbortController().signal
    const shell = batchShell({ ...config, commandTimeoutMs: timeoutMs }, dialect.environment)
    const capacity = await dialect.capacity(shell, signal)
    const more = kind === 'grid-engine' ? await gridEngineKeys(shell, signal) : {}
    const gpus = probes[kind].hasGpusKey && (capacity.gpusTotal ?? 0) > 0 ? { gpus: 'true' } : {}
    const routes = kind === 'slurm' && draftsRoutes ? await slurmKeys(shell, signal) : {}
    return { title, capacity, why: '', keys: { ...more, ...gpus, ...routes } }
  } catch (error) {
    return { title, capacity: undefined, why: messageOf(error).split('\n')[0] ?? '', keys: {} }
  }
}

async function slurmKeys(shell: BatchShell, signal: AbortSignal): Promise<Record<string, string>> {
  const tables = (await draftSlurmRoutes(shell, signal)).map((route) => {
    const pairs = Object.entries(route).map(([key, value]) => `${key} = ${JSON.stringify(value)}`)
    return `{ ${pairs.join(', ')} }`
  })
  return tables.length === 0 ? {} : { routes: `[${tables.join(', ')}]` }
}

const environmentsMax = 50

/** Finds a single-host parallel environment, and the complexes for memory and GPUs. */
async function gridEngineKeys(
  shell: BatchShell,
  signal: AbortSignal,
): Promise<Record<string, string>> {
  const found: Record<string, string> = {}
  const query = async (argv: readonly string[]): Promise<string> =>
    (await shell.run({ argv }, signal)).stdout
  const names = (await query(['qconf', '-spl'])).split('\n').filter((line) => line !== '')
  for (const name of names.slice(0, environmentsMax)) {
    if (!/^allocation_rule +\$pe_slots/m.test(await query(['qconf', '-sp', name]))) continue
    found['parallel_environment'] = JSON.stringify(name)
    break
  }
  const complexes = parseComplexes(await query(['qconf', '-sc']))
  const memory = complexes.find(
    ({ name, counted }) =>
      counted && ['h_vmem', 'mem_free', 'virtual_free', 'h_rss'].includes(name),
  )
  if (memory) found['memory_complex'] = JSON.stringify(memory.name)
  const gpu = complexes.find(({ name, counted }) => counted && /^(n|num_)?gpus?$/.test(name))
  if (gpu) found['gpu_complex'] = JSON.stringify(gpu.name)
  const perJob = [memory, gpu].flatMap((one) => (one?.perJob ? [one.name] : []))
  if (perJob.length > 0) found['per_job_complexes'] = JSON.stringify(perJob)
  return found
}

/** Parses `qconf -sc`: name, shortcut, type, relop, requestable, consumable, default, urgency. */
export function parseComplexes(
  text: string,
): { readonly name: string; readonly counted: boolean; readonly perJob: boolean }[] {
  return text
    .split('\n')
    .filter((line) => /^\w/.test(line))
    .flatMap((line) => {
      const fields = line.trim().split(/\s+/)
      const [name = '', , , , requestable, consumable] = fields
      if (fields.length < 8 || requestable === 'NO') return []
      return [{ name, counted: consumable !== 'NO', perJob: consumable === 'JOB' }]
    })
}

/** Returns the directories that contain the site's modules and software, based on MODULEPATH. */
export async function detectSoftwareRoots(environment: Environment): Promise<string[]> {
  const script = `${loginFiles}\nprintf '\\nroots=%s\\n' "$MODULEPATH:$MODULESHOME"`
  const options = { timeoutMs, env: definedIn(environment), isLogin: true }
  const login = await runGuarded(script, { ...options, maintainers: withOwnAccount() }).catch(
    () => undefined,
  )
  const paths = /^roots=(.*)$/m.exec(login?.stdout ?? '')?.[1]?.split(':') ?? []
  const roots = paths
    .filter((path) => /^\/(?!(usr|etc|opt)\/)./.test(path))
    .map((path) => path.replace(/(?<=.)\/(modulefiles|modules|share|lmod)(\/.*)?$/i, ''))
  // A private module directory must not reveal the home directory.
  return [...new Set(roots)].filter((root) => !`${environment['HOME']}/`.startsWith(`${root}/`))
}

function definedIn(environment: Environment): Record<string, string> {
  return Object.fromEntries(
    Object.entries(environment).filter((pair): pair is [string, string] => pair[1] !== undefined),
  )
}

/** Returns a command's stdout and stderr, or '' if it cannot be run or times out. */
async function outputOf(argv: readonly string[], environment: Environment): Promise<string> {
  try {
    const env = definedIn(environment)
    const output = await run(argv, { timeoutMs, env, outputBytesMax: 4 * 1024 * 1024 })
    return `${output.stdout}\n${output.stderr}`
  } catch {
    return ''
  }
}
