// Detects the batch schedulers on this machine and the configuration that each one needs. It runs
// when a site is created, and changes nothing.
//
// Invariants: a command that is missing, slow or prints unexpected output means that the scheduler
// is absent, and is not an error. Its message is shown. Each command has a timeout.

import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { unreachable } from '../../protocol/base/assert.ts'
import type { BatchShell, SchedulerDialect } from '../scheduler/batch/dialect.ts'
import { batchShell } from '../scheduler/batch/shell.ts'
import type { Capacity } from '../scheduler/capacity.ts'
import type { DriverKind } from '../scheduler/driver.ts'
import { gridEngineDialect } from '../scheduler/grid-engine/driver.ts'
import { htcondorDialect } from '../scheduler/htcondor/driver.ts'
import { lsfDialect } from '../scheduler/lsf/driver.ts'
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
  /** The commands' environment variables, by config key. A service may not have them. */
  readonly variables: Readonly<Record<string, string>>
  /** Whether the scheduler's config section states that there are GPUs. */
  readonly hasGpusKey: boolean
}

/** In order of preference. Three of the schedulers have a qstat command. */
const probes: Readonly<Record<BatchKind, Probe>> = {
  slurm: {
    argv: ['sinfo', '--version'],
    pattern: /^slurm(?:-wlm)? (\d[\w.-]*)/m,
    variables: { conf: 'SLURM_CONF' },
    hasGpusKey: false,
  },
  pbs: {
    argv: ['qstat', '--version'],
    pattern: /pbs_version = (\S+)/,
    variables: { server: 'PBS_SERVER' },
    hasGpusKey: true,
  },
  torque: {
    argv: ['qstat', '--version'],
    pattern: /^Version: (\d[\w.-]*)/m,
    variables: { server: 'PBS_DEFAULT' },
    hasGpusKey: true,
  },
  'grid-engine': {
    argv: ['qstat', '-help'],
    pattern: /^(?:\w*GE|GCS|OCS) (\d\S*)/m,
    variables: {
      root: 'SGE_ROOT',
      cell: 'SGE_CELL',
      qmaster_port: 'SGE_QMASTER_PORT',
      execd_port: 'SGE_EXECD_PORT',
    },
    hasGpusKey: false,
  },
  lsf: {
    argv: ['lsid'],
    pattern: /(?:LSF|OpenLava)[^\n]*?(\d+\.[\d.]+)/i,
    variables: { conf: 'LSF_ENVDIR' },
    hasGpusKey: true,
  },
  htcondor: {
    argv: ['condor_version'],
    pattern: /\$CondorVersion: (\d[\w.]*)/,
    variables: { conf: 'CONDOR_CONFIG' },
    hasGpusKey: true,
  },
}

/** The config keys that replace the PATH and the variables by which a scheduler was found. */
export const locationKeys: readonly string[] = [
  'bin',
  ...Object.values(probes).flatMap(({ variables }) => Object.keys(variables)),
].map((key) => `scheduler.${key}`)

const timeoutMs = 30_000

/** Returns all schedulers whose commands are found. */
export async function detectSchedulers(
  environment: Environment,
  only?: BatchKind,
  draftsRoutes = false,
): Promise<Detected> {
  const selected = only === undefined ? (Object.keys(probes) as BatchKind[]) : [only]
  const results = await Promise.all(
    selected.map((kind) => detectOne(kind, environment, draftsRoutes)),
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
  draftsRoutes: boolean,
): Promise<FoundScheduler | UnidentifiedCommand | undefined> {
  const { argv, pattern, variables, hasGpusKey } = probes[kind]
  const path = environment['PATH'] ?? ''
  const programs = path
    .split(':')
    .map((directory) => join(directory || '/', argv[0] ?? ''))
    .filter((candidate) => existsSync(candidate))
  // A wrapper of `gridnode compat` would answer for the scheduler, but hide the daemon's jobs.
  const program = programs.find(isRealProgram)
  if (program === undefined) return undefined
  const output = await outputOf([program, ...argv.slice(1)], environment)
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
  const locations = {
    ...(isStandardPath ? {} : { bin: directory }),
    ...locationsOf(variables, environment),
  }
  const dialect = dialectOf(kind, locations)
  const keys = Object.fromEntries(
    Object.entries(locations).map(([key, value]) => [
      key,
      key.endsWith('port') ? value : JSON.stringify(value),
    ]),
  )
  const base = { kind, title: dialect.title, program, version }
  try {
    const signal = new AbortController().signal
    const shell = batchShell(
      { binDirectory: directory, commandTimeoutMs: timeoutMs },
      dialect.environment,
    )
    const capacity = await dialect.capacity(shell, signal)
    const more = kind === 'grid-engine' ? await gridEngineKeys(shell, signal) : {}
    const gpus = hasGpusKey && (capacity.gpusTotal ?? 0) > 0 ? { gpus: 'true' } : {}
    const routes = kind === 'slurm' && draftsRoutes ? await slurmKeys(shell, signal) : {}
    return { ...base, capacity, why: '', keys: { ...keys, ...more, ...gpus, ...routes } }
  } catch (error) {
    const why = messageOf(error).split('\n')[0] ?? ''
    return { ...base, capacity: undefined, why, keys }
  }
}

function locationsOf(
  variables: Probe['variables'],
  environment: Environment,
): Record<string, string> {
  const found: Record<string, string> = {}
  for (const [key, name] of Object.entries(variables)) {
    const value = environment[name]
    if (value !== undefined && value !== '') found[key] = value
  }
  return found
}

function dialectOf(kind: BatchKind, locations: Readonly<Record<string, string>>): SchedulerDialect {
  const stateDirectory = '/'
  const { conf, server, root, cell } = locations
  switch (kind) {
    case 'slurm':
      return slurmDialect({ stateDirectory, ...(conf && { confPath: conf }) })
    case 'pbs':
      return pbsDialect({ stateDirectory, ...(server && { server }) })
    case 'torque':
      return torqueDialect({ stateDirectory, ...(server && { server }) })
    case 'lsf':
      return lsfDialect({ stateDirectory, ...(conf && { confDirectory: conf }) })
    case 'htcondor':
      return htcondorDialect({ stateDirectory, ...(conf && { confPath: conf }) })
    case 'grid-engine': {
      const { qmaster_port: qmasterPort, execd_port: execdPort } = locations
      return gridEngineDialect({
        stateDirectory,
        ...(root && { root }),
        ...(cell && { cell }),
        ...(qmasterPort === undefined ? {} : { qmasterPort: Number(qmasterPort) }),
        ...(execdPort === undefined ? {} : { execdPort: Number(execdPort) }),
      })
    }
    default:
      return unreachable(kind)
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
  const argv = ['bash', '-lc', 'printf "\\nroots=%s\\n" "$MODULEPATH:$MODULESHOME"']
  const paths = /^roots=(.*)$/m.exec(await outputOf(argv, environment))?.[1]?.split(':') ?? []
  const roots = paths
    .filter((path) => /^\/(?!(usr|etc|opt)\/)./.test(path))
    .map((path) => path.replace(/(?<=.)\/(modulefiles|modules|share|lmod)(\/.*)?$/i, ''))
  // A private module directory must not reveal the home directory.
  return [...new Set(roots)].filter((root) => !`${environment['HOME']}/`.startsWith(`${root}/`))
}

/** Returns a command's stdout and stderr, or '' if it cannot be run or times out. */
async function outputOf(argv: readonly string[], environment: Environment): Promise<string> {
  try {
    const env = Object.fromEntries(
      Object.entries(environment).filter((pair): pair is [string, string] => pair[1] !== undefined),
    )
    const output = await run(argv, { timeoutMs, env, outputBytesMax: 4 * 1024 * 1024 })
    return `${output.stdout}\n${output.stderr}`
  } catch {
    return ''
  }
}
