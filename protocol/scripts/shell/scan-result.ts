// Defines what the scan of a job script finds. The same result determines which files are sent and
// what is reported, so the two cannot differ.

export interface ScanRequest {
  readonly script: string
  readonly args: readonly string[]
  /** The absolute path at which the script starts. */
  readonly directory: string
  /** The variables with which the script starts, including HOME, USER and the submission directory. */
  readonly env: Readonly<Record<string, string | undefined>>
  /** The script's path as Slurm reports it. */
  readonly slurmCommand?: string | undefined
  /** Without it, the scan finds no file. */
  readonly files?: FileAccess
  /** Lowers the limits, for a scan that blocks a daemon. */
  readonly isBrief?: boolean
}

/** The file system of the submitter. Paths are absolute, and no function throws. */
export interface FileAccess {
  readonly uid: number | undefined
  /** Whether the scan may read a file that the job names. */
  mayFollow(path: string): boolean
  statusOf(path: string): FileStatus | undefined
  textOf(path: string): string | undefined
  /** Returns the constants of a compiled program, as Latin-1. */
  constantsOf?(path: string): string | undefined
  namesIn(directory: string): Iterable<string>
  /** Resolves symbolic links. Returns the path itself if it does not exist. */
  realPathOf(path: string): string
}

export interface FileStatus {
  readonly size: number
  readonly mode: number
  readonly uid: number
  isFile(): boolean
  isDirectory(): boolean
}

/** A line of the job script, whose `file` is '', or of a file that the scan followed. */
export interface Origin {
  readonly file: string
  readonly line: number
}

/**
 * - `read`: an argument or input redirection. A program may also create or replace it.
 * - `write`: a path that is known to be created, changed or removed.
 * - `run`: a program, or a script that is run, sourced or imported.
 * - `enter`: the script changes to this directory.
 * - `parent`: the fixed directory above a pattern or a name that is unknown before the job runs.
 * - `search`: an entry that the script adds to PATH, PYTHONPATH or another search path.
 */
export type PathUse = 'read' | 'write' | 'run' | 'enter' | 'parent' | 'search'

export interface NamedPath extends Origin {
  /** Absolute and normalized, with symbolic links unresolved. It may not exist. */
  readonly path: string
  readonly use: PathUse
  /**
   * The path only matches a word with an unknown part, or is a string in a file that is not a shell
   * script. The job may not use it.
   */
  readonly isGuess: boolean
  /** Set on a `parent` below which the job is known to write. */
  readonly isWritten?: boolean
  /** Set on a `write` by a program's option, because the program may also resume from the file. */
  readonly mayBeRead?: boolean
  /** Set if only `find` lists the path. Whether its output leads to a read is unknown. */
  readonly isListed?: boolean
  /** Set if a pattern matches the path. A loop over the matches also reports it by name. */
  readonly isMatch?: boolean
}

/** A simple command, without wrappers such as `srun`, `mpirun`, `time` and `env`. */
export interface ScannedCommand extends Origin {
  /** The expanded words, starting with the program. An unknown part of a word is `*`. */
  readonly words: readonly string[]
  /** The working directory, if it is known. */
  readonly directory: string | undefined
  /** It runs under a condition that is unknown before the job runs. */
  readonly isConditional: boolean
}

/**
 * - `append`: the job adds to the file, whatever the file contains.
 * - `header`: it writes one line if the file is missing.
 * - `overwrite`: it changes or removes the file in any other way.
 * - `replace`: the same, also for all files below the path.
 */
export type WriteMode = 'append' | 'header' | 'overwrite' | 'replace'

export interface ScannedWrite {
  /** Absolute, with the marks of values.ts for its unknown parts. */
  readonly path: string
  readonly mode: WriteMode
  /** The number of paths that the same word may name. */
  readonly alternatives: number
}

/** Both values have the marks of values.ts, and are the first of the possible ones. */
export interface ScannedAssignment {
  readonly name: string
  readonly value: string
  readonly previous: string
  /** The value is entirely known, and no other is possible. */
  readonly isCertain: boolean
  /** The number of entries of `Scan.commands` before it. */
  readonly commandCount: number
}

/** A call of `module` or `ml`, for one of its operands. */
export interface ModuleCall extends Origin {
  /** Every command that needs the module to exist is `load`. An addition to MODULEPATH is `use`. */
  readonly action: string
  /** An unknown part is `*`. It is '' for a command without operands. */
  readonly name: string
  /** The script handles a failure of the call, or uses it only as an alternative. */
  readonly isFailureHandled: boolean
  /** A directory of the user has this module, or has modules that the scan cannot list. */
  readonly mayBeOwn: boolean
}

/** A line without its comment. The first line is 1. */
export interface ScriptLine {
  readonly line: number
  readonly text: string
}

export interface Scan {
  /** One entry for each path and use. */
  readonly paths: readonly NamedPath[]
  /** In script order, including those of helper scripts and command substitutions. */
  readonly commands: readonly ScannedCommand[]
  /** The wrappers of these commands, with their own options. */
  readonly wrappers: readonly ScannedCommand[]
  readonly writes: readonly ScannedWrite[]
  /** The words with wildcards: absolute, or a single name if the directory is unknown. They have the marks of values.ts. */
  readonly patterns: readonly string[]
  readonly assignments: readonly ScannedAssignment[]
  readonly moduleCalls: readonly ModuleCall[]
  /** The functions that are defined when the script ends. */
  readonly functions: readonly string[]
  /** The first use of each variable that the job has not set, whether or not `env` has it. */
  readonly references: ReadonlyMap<string, Origin>
  /** The variables of `env` that the script or a followed file reads. */
  readonly variables: ReadonlySet<string>
  /** The job script and the shell scripts that it runs. */
  readonly scripts: readonly { readonly file: string; readonly lines: readonly ScriptLine[] }[]
  /** A workflow manager has listed all inputs of this step, as Snakemake does. */
  readonly declaresInputs: boolean
  /** The directory of a Snakemake workflow, if the paths include all records that this step needs. */
  readonly recordsDirectory?: string
  /** The scan reached a limit that left statements uninterpreted. */
  readonly isTruncated: boolean
  /** Set if the scan reached a limit, so that the job may use other paths. Names that limit. */
  readonly incomplete?: string
}
