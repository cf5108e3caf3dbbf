// Defines the software that a job uses at its home, as the search of its scan finds it.

import type { Origin } from '../../../protocol/scripts/shell/scan-result.ts'

/** A directory of installed software, which is sent whole and mounted read-only. */
export interface Installation {
  /** Absolute, as programs refer to it. It may lead through symbolic links. */
  readonly path: string
  /** A noun for messages, such as `conda environment`. */
  readonly kind: string
  /** Directories, relative to `path`, whose contents are not sent, such as conda's `pkgs`. */
  readonly omitted: readonly string[]
  /**
   * The installation belongs to the site, but a user's environment cannot work without it and its
   * license allows copies, as with the base interpreter of a venv.
   */
  readonly isPortable: boolean
  readonly origin?: Origin
}

export interface SoftwareRequest {
  /** The submitter's environment. */
  readonly env: Readonly<Record<string, string | undefined>>
  /** The absolute path at which the script starts. */
  readonly directory: string
  /** Whether the job starts with `env`, rather than with the variables of a login shell. */
  readonly inheritsEnvironment: boolean
  /** The text of the job script, for its `#!` line. */
  readonly script?: string
  /** The submitter, by default the user of this process. Other users' software is the site's. */
  readonly uid?: number
  /** Set if the job takes its modules along: their effects, and the real paths of their installations. */
  readonly sentModules?: {
    readonly steps: readonly (Readonly<Record<'before' | 'after', Pick<SoftwareRequest, 'env'>>> & {
      readonly origin?: Origin
    })[]
    readonly paths: readonly string[]
  }
}

export interface FoundSoftware {
  readonly installations: readonly Installation[]
  /** Other files and directories that the software needs, such as editable packages. */
  readonly paths: readonly string[]
  /** The user's settings that the software may read. The job leaves even if they cannot be sent. */
  readonly settings?: readonly string[]
  /** The lines that set up conda, mamba or micromamba, and a login's PATH; '' if there are none. */
  readonly shellSetup: string
  /**
   * Whether `shellSetup` must run before the script, which calls `conda activate` or the like
   * without first defining that function, or relies on the PATH of a login shell.
   */
  readonly needsShellSetup: boolean
  /** An installation depends on an interpreter or libraries of the home's distribution. */
  readonly needsDistribution: boolean
  /** The programs of the home's distribution that the script runs by name, such as `Rscript`. */
  readonly systemPrograms: readonly string[]
  /** The modules of the submitting shell whose programs or libraries the job uses. */
  readonly modules?: readonly string[]
  /** The real paths of other users' programs that the job finds through PATH, without a module. */
  readonly sitePrograms?: readonly string[]
  /** Why the job cannot be expected to work at another site, such as an unknown environment name. */
  readonly obstacles: readonly string[]
  /** Variables to set in the job. They replace settings in files that are not sent. */
  readonly variables: Readonly<Record<string, string>>
  /** The ELF programs outside the system directories that the job runs, and their libraries. */
  readonly programs: readonly string[]
}
