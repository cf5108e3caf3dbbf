// Encodes a job's variables in the `environment` of its document, and decodes them.
//
// Two reserved entries carry what the list cannot express. A host that does not recognize them sets
// them as ordinary variables.
//   GRIDNODE_NAMED    the names that the user gave; all others come from the submitter's shell
//   GRIDNODE_MORE_<n> parts of a JSON list of [name, value]: functions, long values, the overflow

import { exceedsBytes } from '../../base/encoding.ts'
import { idsVariable, moreEntry, namedEntry } from './carried-fields.ts'
import type { JobDocument } from './job.ts'

export interface JobVariables {
  /** Given explicitly, or derived from options. */
  readonly named: ReadonlyMap<string, string>
  /** From the submitter's shell. No name is in both maps. */
  readonly inherited: ReadonlyMap<string, string>
}

type Entries = JobDocument['environment']

/** [VAR-11] Selects the MPI plugin of srun. */
export const mpiTypeVariable = 'SLURM_MPI_TYPE'

/** The paths that the home's Slurm would report for the job. They travel in `slurmPathsVariable`. */
export interface SlurmPaths {
  /** The script, or `(null)`. */
  readonly command: string
  readonly directory: string
  /** Filename patterns, which may be relative to `directory`. */
  readonly out: string
  readonly error: string
}

const valueBytesMax = 32_768
/** Leaves space for the reserved entries in a list of 512. */
const plainEntriesMax = 400
const partLength = 32_000

/** [HOST-15] Returns the numbers of the job's owner at its home. */
export function ownerIdsIn(
  variables: ReadonlyMap<string, string>,
): { readonly uid: number; readonly gid: number } | undefined {
  const match = /^(\d{1,10}):(\d{1,10})$/.exec(variables.get(idsVariable) ?? '')
  return match ? { uid: Number(match[1]), gid: Number(match[2]) } : undefined
}

/** Checks whether a shell can set a variable with this name. */
export function isPlainName(name: string): boolean {
  return /^[A-Za-z_][A-Za-z0-9_]{0,255}$/.test(name)
}

/** Checks whether this variable can be passed to a process. Linux limits each to 128 KiB. */
export function isPossibleVariable(name: string, value: string): boolean {
  return (
    /^[^-=\s\0][^=\s\0]{0,255}$/.test(name) &&
    !value.includes('\0') &&
    !exceedsBytes(value, 130_000)
  )
}

export function encodeVariables({ named, inherited }: JobVariables): Entries {
  const plain: { name: string; value: string }[] = []
  const more: (readonly [string, string])[] = []
  for (const [name, value] of [...named, ...inherited]) {
    const fits = isPlainName(name) && !exceedsBytes(value, valueBytesMax)
    if (fits && plain.length < plainEntriesMax) plain.push({ name, value })
    else more.push([name, value])
  }
  // Escape to ASCII, so that the text can be split anywhere and has one byte per character.
  const text =
    more.length === 0
      ? ''
      : JSON.stringify(more).replaceAll(
          /[\u007f-\uffff]/g,
          (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
        )
  for (let part = 0; part * partLength < text.length; part++) {
    const value = text.slice(part * partLength, (part + 1) * partLength)
    plain.push({ name: `${moreEntry}${part}`, value })
  }
  if (inherited.size === 0 && !named.has('PATH')) return plain
  return [...plain, { name: namedEntry, value: [...named.keys()].join(' ') }]
}

/**
 * Decodes a job's variables. Ignores malformed packed entries; only a modified client sends them.
 */
export function decodeVariables(
  document: Pick<JobDocument, 'environment' | 'dialect' | 'script'>,
): JobVariables {
  const all = new Map(document.environment.map(({ name, value }) => [name, value]))
  const names = all.get(namedEntry)?.split(' ') ?? namedInOldDocument(document)
  all.delete(namedEntry)
  let text = ''
  for (let part = 0; all.has(`${moreEntry}${part}`); part++) {
    text += all.get(`${moreEntry}${part}`)
    all.delete(`${moreEntry}${part}`)
  }
  for (const [name, value] of unpackedVariables(text)) all.set(name, value)
  const given = new Set(names ?? all.keys())
  return {
    named: new Map([...all].filter(([name]) => given.has(name))),
    inherited: new Map([...all].filter(([name]) => !given.has(name))),
  }
}

/** Parses the value of `slurmPathsVariable`. Returns undefined if it is absent or malformed. */
export function slurmPathsIn(value = '{}'): SlurmPaths | undefined {
  try {
    const paths = JSON.parse(value) as SlurmPaths
    const isValid = [paths.command, paths.directory, paths.out, paths.error].every(
      (path: unknown) => typeof path === 'string' && !path.includes('\0'),
    )
    return isValid ? paths : undefined
  } catch {
    return undefined
  }
}

export function unpackedVariables(text: string): [string, string][] {
  try {
    const pairs: unknown = text === '' ? [] : JSON.parse(text)
    return !Array.isArray(pairs)
      ? []
      : pairs.filter(
          (pair: unknown): pair is [string, string] =>
            Array.isArray(pair) &&
            typeof pair[0] === 'string' &&
            typeof pair[1] === 'string' &&
            isPossibleVariable(pair[0], pair[1]),
        )
  } catch {
    return []
  }
}

/**
 * COMPAT(0.2) Infers the named variables for version 0.2.0 and older, which do not mark them. Those versions
 * list the submitter's variables first; for a batch command, the first named variable is the
 * submission directory. Returns undefined if all variables are named.
 */
function namedInOldDocument({
  environment,
  dialect,
  script,
}: Parameters<typeof decodeVariables>[0]): string[] | undefined {
  if (dialect === undefined) return undefined
  const names = environment.map(({ name }) => name)
  const where = names.findIndex((name) =>
    /^(SLURM_SUBMIT_DIR|(PBS|SGE)_O_WORKDIR|LS_SUBCWD)$/.test(name),
  )
  const exportsAll =
    where >= 0 ||
    /^#(SBATCH\b.*--export\b.*\ball\b|(PBS|\$).*\s-V\b|BSUB\b.*-env\b.*\ball\b)/im.test(script)
  if (!exportsAll) return undefined
  return names.filter(
    (name, at) => (where >= 0 && at >= where) || /^(SLURM|PBS|LSB|SGE|GRIDNODE)_/.test(name),
  )
}

/** Detects variables of a session, machine or scheduler, which are never exported to a task. */
export function isSessionVariable(name: string): boolean {
  return sessionNames.test(name) || isSchedulerVariable(name)
}

export function isSchedulerVariable(name: string): boolean {
  return /^((SLURMD?|SBATCH|PBS|LSB|SGE)_.*|LS_(SUBCWD|JOBPID|EXEC_T|EXECCWD))$/.test(name)
}

/**
 * Detects what Slurm 23.11 and later set in every job for mpirun. An earlier srun rejects the
 * option, and other schedulers have no srun.
 */
export function isSlurmLauncherSetting(name: string, value: string | undefined): boolean {
  return (
    /^((I_MPI_)?HYDRA_\w+|(OMPI|PRTE)_MCA_plm_slurm_args)$/.test(name) &&
    (value === 'slurm' || value === '--external-launcher')
  )
}

const sessionNames = new RegExp(
  '^(_|PWD|OLDPWD|SHLVL|HOME|USER|LOGNAME|SHELL|MAIL|TERM|TMPDIR|' +
    'TMP|TEMP|HOSTNAME|DISPLAY|XAUTHORITY|LS_COLORS|BASHOPTS|SHELLOPTS|PPID|UID|EUID|' +
    'NODE_(DISABLE_)?COMPILE_CACHE|(SSH|XDG|DBUS|GPG|SUDO|GRIDNODE|GNOME|KDE|WAYLAND)_.*)$',
)

/** The variables that list directories in which programs search. */
export const searchPathNames = new RegExp(
  '^(|MAN|INFO|PYTHON|C|CLASS|(LD_)?LIBRARY_|LD_RUN_|' +
    'PKG_CONFIG_|(C|CPLUS)_INCLUDE_|CMAKE_PREFIX_)PATH$|^(PERL5LIB|R_LIBS(_USER|_SITE)?)$',
)

/** The recorder has the same limit. */
export const supplementaryGroupsMax = 64
