// Scans scripts in a temporary home directory, and summarizes the paths for comparison.

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { localFiles } from '../../../../cli/submit/local-files.ts'
import { scanJob } from '../../../../protocol/scripts/shell/scan-job.ts'
import type { Scan, ScanRequest } from '../../../../protocol/scripts/shell/scan-result.ts'

/**
 * Creates files below `home`, and scans a script that starts in `home/job`. In the script and the
 * files, `@@` stands for `home`.
 */
export function scanIn(
  home: string,
  files: Readonly<Record<string, string>>,
  script: string,
  request: Partial<ScanRequest> = {},
): Scan {
  const directory = join(home, 'job')
  mkdirSync(directory, { recursive: true })
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text.replaceAll('@@', home), { mode: 0o755 })
  }
  const env = {
    HOME: home,
    USER: 'ada',
    PATH: '/usr/bin:/bin',
    SCRATCH: join(home, 'scratch'),
    SLURM_SUBMIT_DIR: directory,
    ...request.env,
  }
  const given = { args: [], files: localFiles(() => true), ...request }
  return scanJob({ ...given, script: script.replaceAll('@@', home), directory, env })
}

/** Lists paths as `use path`, with `?` after a guess and `!` after a parent that is written. */
export function summary(home: string, { paths }: Scan): readonly string[] {
  return paths
    .map(({ use, path, isGuess, isWritten }) => {
      const name = path.replace(`${home}/job/`, '').replace(`${home}/job`, '.').replace(home, '~')
      return `${use} ${name}${isGuess ? '?' : ''}${isWritten ? '!' : ''}`
    })
    .toSorted((a, b) => (a < b ? -1 : 1))
}
