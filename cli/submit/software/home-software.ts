// [PLATFORM-8] Tells whether a job should skip its home's queue, because another site has software
// that the home lacks. It reads no file, and asks the daemon only if the script needs such software.

import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import { scanWithoutFiles } from '../../../protocol/scripts/script-facts.ts'
import { requiredModules, requiredRepositories } from '../../../protocol/scripts/script-modules.ts'
import type { Context } from '../../base/command.ts'
import { sharePolicy } from '../share/share-settings.ts'

interface Script {
  readonly script: string
  readonly args: readonly string[]
  readonly options: JobOptions
}

/** Returns a clause such as "the site lacks the module fftw/3.3, which b.example has". */
export async function softwareOnlyElsewhere(
  context: Context,
  job: Script,
): Promise<string | undefined> {
  const { options } = job
  if (options.image !== undefined || options.place === 'home') return undefined
  if (!/\b(module|ml)\b|\/cvmfs\//.test(job.script)) return undefined
  const scan = scanWithoutFiles({ ...job, env: context.terminal.env })
  const software = { modules: requiredModules(scan), cvmfs: requiredRepositories(scan) }
  if (software.modules.length + software.cvmfs.length === 0) return undefined
  return (await sharePolicy(context, options, software)).softwareElsewhere
}
