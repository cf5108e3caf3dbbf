// [SYSTEM-5] Provides the program with which a task enters its home's system layer, and determines
// whether this site can run it.

import { readFile } from 'node:fs/promises'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { systemLayerPath } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import type { Config } from '../../config/config.ts'
import type { Driver } from '../../scheduler/driver.ts'
import { heldPrefix, heldVariables, mergedNames } from '../../scheduler/system-entry.ts'
import { readProgram } from '../../system/program-file.ts'
import { launcherNames } from '../foreign-scripts/host-launchers.ts'
import { missingRecorder, recorderFiles } from '../lookups/recorder.ts'

/** The files that must match the kernel's NVIDIA driver. awk reads the expression too. */
export const driverLibraries =
  /^lib(cuda|cudadebugger|nvcuvid|nvoptix|nvidia-[a-z0-9-]+|[A-Za-z0-9_]+_nvidia)[.]so/
export const driverPrograms = ['nvidia-smi', 'nvidia-cuda-mps-control', 'nvidia-cuda-mps-server']

const renaming = ({ from, to }: Readonly<Record<'from' | 'to', string>>): string =>
  heldVariables
    .map((name) => [from + name, to + name])
    .map(([old, name]) => `[ -z "\${${old}+set}" ] || export ${name}="$${old}"; unset ${old}`)
    .join('\n')

export const entryProgram = `${Object.entries({
  gn_top: systemLayerPath,
  gn_names: mergedNames.join(' '),
  gn_hold: renaming({ from: '', to: heldPrefix }),
  gn_release: renaming({ from: heldPrefix, to: '' }),
  gn_launchers: ['scontrol', ...launcherNames].join(' '),
  gn_libraries: driverLibraries.source,
  gn_programs: driverPrograms.join(' '),
})
  .map(([name, value]) => `${name}=${quotedWord(value)}`)
  .join('\n')}
${readProgram('../foreign-scripts/programs/quote.sh', import.meta.url)}
${readProgram('./enter.sh', import.meta.url)}
`

/** Returns the files for `.gridnode`, by name. The recorder's binary also performs the mounts. */
export function systemFiles(isRecorded = false): Map<string, string | Buffer> {
  const files = recorderFiles()
  if (!isRecorded) files.delete('record')
  return files.set('system', entryProgram)
}

/** [SYSTEM-8] The nodes of a cluster usually have the policy of this machine. */
export async function canMountSystem(
  config: Config,
  { kind, abilities }: Pick<Driver, 'kind' | 'abilities'>,
): Promise<boolean> {
  const is = async (setting: string, value: string): Promise<boolean> =>
    (await readFile(`/proc/sys/${setting}`, 'utf8').catch(() => '')).trim() === value
  const needed = [
    config.staging.jobsDirectory,
    ...Array.from(config.data.datasets.values(), (one) => one.path),
  ]
  // Without capabilities, root cannot keep its id in a new user namespace.
  const runsAsRoot = process.getuid?.() === 0 && config.accounts.map.length === 0
  return !(
    config.data.images === 'none' ||
    missingRecorder() !== undefined ||
    abilities.apptainer === 'setuid' ||
    (runsAsRoot && traitsOf(kind).sandbox === 'driver') ||
    needed.some((path) => systemDirectories.test(path)) ||
    (await is('user/max_user_namespaces', '0')) ||
    (await is('kernel/unprivileged_userns_clone', '0')) ||
    (await is('kernel/apparmor_restrict_unprivileged_userns', '1'))
  )
}
