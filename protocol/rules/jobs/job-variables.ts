// Defines a job's variables, and the classes of names that its home and its hosts treat alike.

import { exceedsBytes } from '../../base/encoding.ts'
import { integer, list, optional, record, text, type Shaped } from '../../base/shape.ts'

export interface Variable {
  readonly name: string
  readonly value: string
}

export const variablesMax = 20_000
/** Linux limits each variable of a process to 128 KiB. */
const valueBytesMax = 130_000
const namePattern = /^[^-=\s\0][^=\s\0]{0,255}$/

export const variableFields = {
  name: text({ bytesMax: 1_024, pattern: namePattern }),
  value: text({ bytesMax: valueBytesMax, pattern: /^[^\0]*$/ }),
}

export const environmentShape = list(
  record({
    ...variableFields,
    /** 1: from the submitter's shell. The others were given explicitly, or derived from options. */
    inherited: optional(integer({ min: 1, max: 1 })),
  }),
  { max: variablesMax },
)
type Environment = Shaped<typeof environmentShape>

export interface JobVariables {
  /** Given explicitly, or derived from options. */
  readonly named: ReadonlyMap<string, string>
  /** From the submitter's shell. No name is in both maps. */
  readonly inherited: ReadonlyMap<string, string>
}

/** A job gets these only if it refers to them. bash looks for OLDPWD whenever it starts. */
export const locationNames: readonly string[] = ['TMP', 'TEMP', 'MAIL', 'DISPLAY', 'OLDPWD']

/** [VAR-11] Selects the MPI plugin of srun. */
export const mpiTypeVariable = 'SLURM_MPI_TYPE'

/** Checks whether a shell can set a variable with this name. */
export function isPlainName(name: string): boolean {
  return /^[A-Za-z_][A-Za-z0-9_]{0,255}$/.test(name)
}

/** Checks whether this variable can be passed to a process. */
export function isPossibleVariable(name: string, value: string): boolean {
  return namePattern.test(name) && !value.includes('\0') && !exceedsBytes(value, valueBytesMax)
}

export function encodeVariables({ named, inherited }: JobVariables): Environment {
  return [
    ...Array.from(named, ([name, value]) => ({ name, value })),
    ...Array.from(inherited, ([name, value]) => ({ name, value, inherited: 1 })),
  ]
}

export function decodeVariables({
  environment,
}: {
  readonly environment: Environment
}): JobVariables {
  const [named, inherited] = [new Map<string, string>(), new Map<string, string>()]
  for (const one of environment) (one.inherited ? inherited : named).set(one.name, one.value)
  return { named, inherited }
}

/**
 * Detects variables of a session, machine or scheduler, which are never exported to a task. Users
 * give their parameters such names as TEMP too, so these count only if the value is a location.
 */
export function isSessionVariable(name: string, value = '/'): boolean {
  if (locationNames.includes(name)) return /^\/|:\d/.test(value)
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
  '^(_|PWD|SHLVL|HOME|USER|LOGNAME|SHELL|TMPDIR|' +
    'HOSTNAME|XAUTHORITY|LS_COLORS|BASHOPTS|SHELLOPTS|PPID|UID|EUID|' +
    'NODE_(DISABLE_)?COMPILE_CACHE|(SSH|XDG|DBUS|GPG|SUDO|GRIDNODE|GNOME|KDE|WAYLAND)_.*)$',
)

/** The variables that list directories in which programs search. */
export const searchPathNames = new RegExp(
  '^(|MAN|INFO|PYTHON|C|CLASS|(LD_)?LIBRARY_|LD_RUN_|' +
    'PKG_CONFIG_|(C|CPLUS)_INCLUDE_|CMAKE_PREFIX_)PATH$|^(PERL5LIB|R_LIBS(_USER|_SITE)?)$',
)

/** The recorder has the same limit. */
export const supplementaryGroupsMax = 64
