// Parses `--share` and $GRIDNODE_SHARE, which list paths that a job sees outside its directory.

import { type StatedRedirection } from '../../rules/jobs/redirections.ts'

export interface ShareOption {
  /** As written. The client expands `~` and variables. */
  readonly path: string
  readonly isReadOnly: boolean
}

/** What a job's document states about its script and the files that the script runs. */
export interface ScriptFacts {
  readonly modules: readonly string[]
  readonly cvmfs: readonly string[]
  /** The script unloads the modules of the submitting shell. */
  readonly resetsModules: boolean
  readonly containerProgram: string | undefined
  readonly redirections: readonly StatedRedirection[]
}

export interface ShareOptions {
  /** Set by a client that has scanned the script with the user's files. */
  readonly scriptFacts?: ScriptFacts
  readonly share?: readonly ShareOption[]
  /** Software and files outside the job's directory are sent only if `share` lists them. */
  readonly noShare?: boolean
  /** Variables of the submitter that the job inherits even without `wholeEnvironment`. */
  readonly inheritedVariables?: readonly string[]
  /** [VAR-14] Set for a checked job: the only variables that it inherits, secret or not. */
  readonly selectedVariables?: readonly string[]
}

const readOnlySuffix = ',readonly'

/** Parses entries of the form `PATH[,readonly]`, separated by colons. */
export function readShare(text: string): readonly ShareOption[] {
  return text
    .split(':')
    .filter((entry) => entry !== '' && entry !== readOnlySuffix)
    .map((entry) => {
      const isReadOnly = entry.endsWith(readOnlySuffix)
      return { path: isReadOnly ? entry.slice(0, -readOnlySuffix.length) : entry, isReadOnly }
    })
}
