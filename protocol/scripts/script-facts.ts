// Derives from the scan of a script what its job document states. The command line scans with the
// user's files. The API and the console have only the script.

import { listedRedirections } from '../rules/jobs/redirections.ts'
import { treePathOf } from '../rules/jobs/roots.ts'
import { containerProgram } from './container-calls.ts'
import type { JobOptions } from './options/job-options.ts'
import type { ScriptFacts } from './options/share-option.ts'
import { requiredModules, requiredRepositories, resetsModules } from './script-modules.ts'
import { scanJob } from './shell/scan-job.ts'
import type { Scan } from './shell/scan-result.ts'
import { statedRedirections } from './shell/writes/appended-files.ts'

interface ScriptAlone {
  readonly script: string
  readonly args: readonly string[]
  readonly options: Pick<JobOptions, 'environment' | 'runVariables' | 'facts'>
  readonly env: Readonly<Record<string, string | undefined>>
  readonly seenAt?: string | undefined
}

/** Placeholders for directories that the host chooses. Both are recognized as a user's. */
const [someHome, someDirectory] = ['/home/.user', '/work/.job']

export function scanWithoutFiles({ script, args, options, env, seenAt }: ScriptAlone): Scan {
  const named = [...(options.runVariables ?? []), ...(options.environment ?? [])]
  return scanJob({
    script,
    args,
    directory: seenAt ?? someDirectory,
    env: {
      HOME: someHome,
      ...env,
      ...Object.fromEntries(named.map(({ name, value }) => [name, value ?? env[name]])),
    },
    slurmCommand: options.facts?.slurm_paths?.command,
    isBrief: true,
  })
}

export function factsWithoutFiles(job: ScriptAlone): ScriptFacts {
  const layout = { seen_at: job.seenAt ?? someDirectory }
  return scriptFacts(scanWithoutFiles(job), (path) => [treePathOf(layout, path) ?? []].flat())
}

/** @param treePathsOf returns the paths that an absolute path may have in the job's tree */
export function scriptFacts(
  scan: Scan,
  treePathsOf: (path: string) => readonly string[],
): ScriptFacts {
  return {
    modules: requiredModules(scan),
    cvmfs: requiredRepositories(scan),
    resetsModules: resetsModules(scan),
    containerProgram: containerProgram(scan),
    redirections: listedRedirections(statedRedirections(scan, treePathsOf)),
  }
}
