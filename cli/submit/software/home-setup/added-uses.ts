// Finds where a job uses a variable or directory that its home adds when the job starts. A shell
// continues with an empty variable or after a failed `cd`, and may then delete the job's inputs.
//
// Only the record of a run shows whether a program reads one of the other variables [VAR-14].

import {
  isSchedulerVariable,
  searchPathNames,
} from '../../../../protocol/rules/jobs/job-variables.ts'
import type { Dialect } from '../../../../protocol/rules/jobs/job.ts'
import { threadNames } from '../../../../protocol/rules/jobs/platform/home-facts.ts'
import { isInside } from '../../../../protocol/rules/jobs/roots.ts'
import { isModuleVariable } from '../../../../protocol/rules/jobs/site-variables.ts'
import type { Origin, Scan } from '../../../../protocol/scripts/shell/scan-result.ts'
import type { Obstacle } from '../../share/share-draft.ts'
import type { SiteAdditions } from './site-additions.ts'

export interface JobLine extends Origin {
  readonly text: string
}

export interface JobText {
  readonly scan: Scan
  /** The lines of the job's scripts, and of the programs and settings that they name. */
  readonly lines: readonly JobLine[]
  readonly dialect?: Dialect | undefined
  /** The job's directory and the user's home directory. */
  readonly own: readonly string[]
}

export interface JobUses {
  /** The first use of each variable that the job takes from its environment. */
  readonly variables: ReadonlyMap<string, Origin>
  /** The fixed starts of the absolute paths that end in the job's ID, such as `/local/job.`. */
  readonly jobDirectories: ReadonlyMap<string, Origin>
  /** The paths outside the user's directories. */
  readonly paths: ReadonlyMap<string, Origin>
  /** Tells whether the job's programs would get the value that a variable has when the job starts. */
  isInherited(name: string): boolean
}

/** Every host sets these. Sites give the same prefixes to their own, such as SLURM_TMPDIR. */
const schedulerNames = new RegExp(
  '^(SLURM_(ARRAY_\\w+|CLUSTER_NAME|CPUS_\\w+|GPUS\\w*|GTIDS|JOB_?ID|LOCALID|MEM_PER_\\w+|NNODES|' +
    'NODE(ID|LIST)|NPROCS|NTASKS\\w*|PROCID|RESTART_COUNT|STEP\\w+|SUBMIT_(DIR|HOST)|TASKS_PER_NODE|' +
    'TASK_PID|JOB_(ACCOUNT|CPUS_PER_NODE|(END|START)_TIME|GPUS|NAME|NODELIST|NUM_NODES|PARTITION|' +
    'QOS|USER))|SLURMD_NODENAME|PBS_(O_\\w+|ARRAY\\w+|JOB(ID|NAME|DIR)|NODE(FILE|NUM)|NP|NUM_\\w+|' +
    'QUEUE|ENVIRONMENT|TASKNUM|VNODENUM|WALLTIME)|SGE_(O_\\w+|TASK_\\w+|CWD_PATH)|' +
    'LSB_(JOB(ID|INDEX\\w*|NAME)|BATCH_JID|DJOB_\\w+|(MCPU_)?HOSTS|MAX_NUM_PROCESSORS|QUEUE)|' +
    'LS_(SUBCWD|JOBPID)|JOB_(ID|NAME|SCRIPT)|N(CPUS|HOSTS|SLOTS)|PE_HOSTFILE|QUEUE|RESTARTED|' +
    '\\w+_VISIBLE_DEVICES|(OMPI_COMM_WORLD|PMIX?|GRIDNODE)_\\w+)$',
)
const shellNames = new RegExp(
  '^(HOME|USER|LOGNAME|SHELL|(OLD)?PWD|HOST(NAME|TYPE)?|(OS|MACH)TYPE|S?RANDOM|SECONDS|LINENO|' +
    'EPOCH\\w+|BASH\\w*|FUNCNAME|PIPESTATUS|OPT(ARG|IND)|REPLY|IFS|PS\\d|PPID|E?UID|SHLVL)$',
)
/** [VAR-7] These describe a node's disk, its network or the terminal, so the host's values apply. */
const hostNames =
  /^(TERM|TMP(DIR)?|TEMP|XDG_RUNTIME_DIR|(UCX|NCCL|FI|I_MPI|(OMPI|PRTE)_MCA)_\w+|\w+_(proxy|PROXY))$/
const environmentNames = /^(CONDA_\w+|VIRTUAL_ENV)$/
/** A host creates a directory for each task of these dialects, as their schedulers do. */
const withTemporary: readonly (Dialect | undefined)[] = ['pbs', 'torque', 'grid_engine']

const expansion = /\$\{?[#!]?([A-Za-z_]\w*)/g
/** As in `getenv("X")`, `$ENV{X}`, `process.env.X` and `$(X)`, but not `environ["X"] = 1`. */
const lookup = /(?:["']|ENV\{|env[.( ]|\$\()([A-Z_][A-Z\d_]*)\b(?!["']?[\]})]?\s*=(?!=))/g
/** At the start of a line, or after other assignments there. An indented one may be conditional. */
const assignment = /(?:export\s+)?(\w+)=[^;]*(?:; *|$)/gy
const compound =
  /(?:^|[;&|({]|\b(?:then|do|else)\s)\s*(?:(if|case|for|while|until)|fi|esac|done)\b/g
const arithmetic = /\(\(.*\)\)|\blet\s.*/g
const jobDirectory =
  /(?<=^|[\s="'])(\/[\w./-]+)[^\s;]*?\$\{?(?:SLURM_JOB_?ID|PBS_JOBID|JOB_ID|LSB_JOBID)\}?(?=$|[\s/"';])/g
const lineLengthMax = 4_096

export function jobUses({ scan, lines, dialect, own }: JobText): JobUses {
  const variables = new Map<string, Origin>()
  const jobDirectories = new Map<string, Origin>()
  const paths = new Map<string, Origin>()
  const note = (found: Map<string, Origin>, key: string, { file, line }: Origin): void => {
    found.getOrInsert(key, { file, line })
  }
  const isOutside = (path: string): boolean => !own.some((one) => isInside(path, one))
  const assigned = new Set(scan.scripts.flatMap((script) => certainAssignments(script.lines)))
  const isInherited = (name: string): boolean =>
    (scan.references.has(name) || !assigned.has(name)) &&
    ![schedulerNames, shellNames, searchPathNames].some((names) => names.test(name)) &&
    !(name === 'TMPDIR' && withTemporary.includes(dialect))
  for (const one of lines) {
    const short = one.text.slice(0, lineLengthMax)
    const names = [
      ...[...one.text.matchAll(expansion), ...one.text.matchAll(lookup)].map(([, name]) => name!),
      ...(short
        .match(arithmetic)
        ?.join(' ')
        .match(/\b[A-Z_]\w*/g) ?? []),
    ]
    for (const name of names.filter(isInherited)) note(variables, name, one)
    for (const [, start] of short.matchAll(jobDirectory)) {
      if (isOutside(start!)) note(jobDirectories, start!, one)
    }
  }
  for (const one of scan.paths) if (isOutside(one.path)) note(paths, one.path, one)
  return { variables, jobDirectories, paths, isInherited }
}

/** Omits the assignments in branches and loops, which may not run. */
function certainAssignments(lines: readonly { readonly text: string }[]): string[] {
  let [depth, isContinued] = [0, false]
  return lines.flatMap(({ text }) => {
    const found = depth > 0 || isContinued ? [] : [...text.matchAll(assignment)]
    for (const [, opener] of text.slice(0, lineLengthMax).matchAll(compound)) {
      depth = Math.max(0, depth + (opener ? 1 : -1))
    }
    isContinued = /(&&|\|\|) ?[{(]?$/.test(text.trimEnd())
    if (isContinued && /[{(]$/.test(text.trimEnd())) depth++
    return found.map(([, name]) => name!)
  })
}

/** Returns the variables that the job's programs would get at its home, and lack elsewhere. */
export function lackedAdditions(
  uses: JobUses,
  site: SiteAdditions,
  { provided, isDefined }: { provided: ReadonlySet<string>; isDefined(name: string): boolean },
): string[] {
  // The probe also finds what every login sets, which the submission then has too.
  const isOfLogin = (name: string): boolean =>
    (isDefined(name) || isModuleVariable(name)) && !site.text.includes(name)
  return [...site.variables.difference(provided)]
    .filter((name) => uses.isInherited(name) && !isOfLogin(name))
    .filter((name) => !hostNames.test(name) && !isSchedulerVariable(name))
    // Without such a count, a program uses the cores of its allocation, which depend on the node anyway.
    .filter((name) => !threadNames.test(name))
}

/** @param isDefined tells whether the submission or a module sets a variable */
export function addedUse(
  { variables, jobDirectories, paths }: JobUses,
  site: SiteAdditions,
  {
    scan,
    provided,
    isDefined,
  }: {
    readonly scan: Scan
    readonly provided?: ReadonlySet<string> | undefined
    isDefined(name: string): boolean
  },
): Obstacle | undefined {
  const stays = (origin: Origin, text: string, advice: string, subject?: string): Obstacle => ({
    text,
    cause: { code: 'site_addition', subject },
    advice: `to let the job run elsewhere, ${advice}`,
    origin,
  })
  const hasPrivate = site.privateDirectories.length > 0
  const assigned = new Set(scan.assignments.map(({ name }) => name))
  for (const [name, origin] of variables) {
    if (provided?.has(name)) continue
    // The value at submission says nothing about the job's, because Slurm replaces it.
    const isTemporary = name === 'TMPDIR'
    if (site.variables.has(name) || (isTemporary && hasPrivate)) {
      const text = `it uses $${name}, which this cluster sets when a job starts`
      return stays(origin, text, `set ${name} in the script`, name)
    }
    const isUndefined =
      scan.references.has(name) &&
      /^[A-Z][A-Z\d_]+$/.test(name) &&
      !(assigned.has(name) || environmentNames.test(name) || isDefined(name))
    if (site.maySetOthers && (isUndefined || isTemporary)) {
      const text = `it uses $${name}, which a prolog or plugin of this cluster may set`
      return stays(origin, text, `set ${name} in the script`)
    }
  }
  const created = scan.commands.flatMap(({ words }) => (words[0] === 'mkdir' ? words : []))
  for (const [start, origin] of jobDirectories) {
    const isCreated = created.some((word) => word.startsWith(start))
    if (site.text.includes(`${start}$`) || (site.mayCreateOthers && !isCreated)) {
      const text = `it uses ${start}JOBID, which this cluster may create when a job starts`
      return stays(origin, text, 'use mktemp -d')
    }
  }
  for (const [path, origin] of paths) {
    const directory = site.privateDirectories.find((one) => isInside(path, one))
    if (directory === undefined) continue
    return stays(
      origin,
      `it uses ${directory}, which is private to each job here`,
      'use mktemp -d',
      directory,
    )
  }
  return undefined
}
