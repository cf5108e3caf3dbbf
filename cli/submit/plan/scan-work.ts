// Scans a job with the variables that it will have, and removes the paths that every host provides
// itself: the scheduler's commands and the software of modules.

import { basename, dirname } from 'node:path'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { repositoryAt } from '../../../protocol/rules/jobs/platform/cvmfs.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { requiredRepositories } from '../../../protocol/scripts/script-modules.ts'
import { scanJob } from '../../../protocol/scripts/shell/scan-job.ts'
import type {
  NamedPath,
  Scan,
  ScannedCommand,
} from '../../../protocol/scripts/shell/scan-result.ts'
import { hasStartupName } from '../../../protocol/scripts/shell/startup-files.ts'
import type { Terminal } from '../../base/terminal.ts'
import { localFiles } from '../local-files.ts'
import { isOwn, resolveLinks, statusOf } from '../local-paths.ts'
import type { PathRules } from '../share/path-rules.ts'
import { schedulerCommands } from '../software/search.ts'
import { loginVariables } from '../software/startup-file.ts'

type Variables = Terminal['env']

export interface ScannedWork {
  readonly script: string
  readonly args: readonly string[]
  /** The real path at which the script starts. */
  readonly directory: string
  readonly options: JobOptions
  /** The job's owner and dialect, which determine the variables that its scheduler sets. */
  readonly user?: string
  readonly dialect?: Dialect | undefined
  /** Whether an environment that is active in the submitting shell applies to the job. */
  readonly inheritsEnvironment: boolean
}

const submissionDirectories = [
  'PWD',
  'SLURM_SUBMIT_DIR',
  'PBS_O_WORKDIR',
  'SGE_O_WORKDIR',
  'SGE_CWD_PATH',
  'LS_SUBCWD',
]

/** The variables that have the job's owner and its name. LSF and Torque add an array's index to the name. */
const identityNames: Readonly<Record<Dialect, readonly [user: string, name?: string]>> = {
  slurm: ['SLURM_JOB_USER', 'SLURM_JOB_NAME'],
  pbs: ['PBS_O_LOGNAME', 'PBS_JOBNAME'],
  torque: ['PBS_O_LOGNAME'],
  grid_engine: ['SGE_O_LOGNAME', 'JOB_NAME'],
  lsf: ['LSB_SUB_USER'],
}

const isHostCommand = (name: string): boolean =>
  schedulerCommands.test(name) || /^(gridnode|apptainer|singularity|nvidia-smi)$/.test(name)

/** The directories in which images commonly have their software. */
const imageDirectories = /^\/(app|gnu|nix|opt|srv|var)(\/|$)/

/** `login` has the variables that a login shell would add to those of the submitter. */
export function scanWithStartup(work: ScannedWork, own: Variables, rules: PathRules) {
  const given = jobVariables(work, own)
  const login = work.inheritsEnvironment ? {} : loginVariables(given)
  const [env, texts] = [{ ...login, ...given }, new Map<string, string>()]
  return { env, login, texts, scanned: scanWork(work, env, rules, texts) }
}

/** Scans a forwarded task of an array as if its index were unknown. */
export function scanForAnyTask(work: ScannedWork, own: Variables, rules: PathRules): Scan {
  const environment = work.options.environment!.filter(({ name }) => name !== 'SLURM_ARRAY_TASK_ID')
  return scanWithStartup({ ...work, options: { ...work.options, environment } }, own, rules).scanned
}

function jobVariables(
  { directory, options, inheritsEnvironment, user, dialect }: ScannedWork,
  env: Variables,
): Variables {
  const named = [...(options.runVariables ?? []), ...(options.environment ?? [])]
  const active = inheritsEnvironment
    ? []
    : [env['VIRTUAL_ENV'], env['CONDA_DEFAULT_ENV'] !== 'base' && env['CONDA_PREFIX']]
  const path = env['PATH']?.split(':').filter((entry) => !active.includes(dirname(entry)))
  const identity = (dialect ? identityNames[dialect] : []).map(
    (name, at) => [name!, [user, options.name][at]] as const,
  )
  return {
    ...env,
    ...Object.fromEntries(identity.filter(([, value]) => value !== undefined)),
    // An image has its own programs.
    PATH: options.image === undefined ? path?.join(':') : '/usr/bin:/bin',
    ...Object.fromEntries(submissionDirectories.map((name) => [name, directory])),
    ...Object.fromEntries(named.map(({ name, value }) => [name, value ?? env[name]])),
  }
}

/** @param texts receives the files that the scan reads */
function scanWork(
  work: ScannedWork,
  env: Variables,
  rules: PathRules,
  texts: Map<string, string>,
): Scan {
  const { script, args, directory, options } = work
  const files = localFiles(
    (path) =>
      !isHostCommand(basename(path)) &&
      repositoryAt(path) === undefined &&
      (rules.privacyOf(resolveLinks(path).real) ?? 'startup') === 'startup',
  )
  const textOf = (path: string): string | undefined => {
    const content = files.textOf(path)
    if (content !== undefined && !content.includes('\0')) texts.set(path, content)
    return content
  }
  const slurmCommand = work.options.facts?.slurm_paths?.command
  const scan = scanJob({ script, args, directory, env, slurmCommand, files: { ...files, textOf } })
  const text = scan.scripts.flatMap(({ lines }) => lines.map((one) => one.text)).join('\n')
  const usesModules =
    !!env['LOADEDMODULES'] ||
    scan.commands.some(({ words }) => /^(module|ml)$/.test(words[0] ?? ''))
  // A host's own module sets these paths, unless the script spells them out.
  const prefixes = (usesModules ? (env['PATH']?.split(':') ?? []) : [])
    .filter((entry) => /^(\/[^/]+){3}/.test(entry) && !isOwn(statusOf(entry)))
    .map(dirname)
    .filter(
      (prefix) =>
        !text.includes(prefix) && !isInside(rules.home, prefix) && !isInside(directory, prefix),
    )
  const repositories = options.image === undefined ? requiredRepositories(scan) : []
  const isProvided = ({ path, use, isGuess, file }: NamedPath): boolean =>
    !isInside(path, directory) &&
    // A start-up file sets up all of a user's work. The job needs only what it then uses.
    ((hasStartupName(file) && (use === 'search' || isGuess)) ||
      (use === 'run' && isHostCommand(basename(path)) && !text.includes(path)) ||
      (use === 'run' && basename(path) === 'gridnode') ||
      repositories.includes(repositoryAt(path) ?? '') ||
      prefixes.some((prefix) => isInside(path, prefix)) ||
      (options.image !== undefined && imageDirectories.test(path)))
  return {
    ...scan,
    paths: [...scan.paths.filter((one) => !isProvided(one)), ...repositoryOf(scan, directory)],
  }
}

/** Returns the first command that uses a repository. */
function gitCommandOf({ commands }: Scan): ScannedCommand | undefined {
  return commands.find(
    ({ words }) => words[0] === 'git' && !/^(clone|init|--version)$/.test(words[1] ?? ''),
  )
}

/** git searches the directories above its own. */
export function workTreeOf(scan: Scan, directory: string): string | undefined {
  const git = gitCommandOf(scan)
  for (let at = git && (git.directory ?? directory); at && at !== '/'; at = dirname(at))
    if (statusOf(`${at}/.git`)) return at
  return undefined
}

function repositoryOf(scan: Scan, directory: string): NamedPath[] {
  const tree = workTreeOf(scan, directory)
  if (tree === undefined) return []
  const { file, line } = gitCommandOf(scan)!
  return [{ file, line, use: 'read', isGuess: false, path: `${tree}/.git` }]
}
