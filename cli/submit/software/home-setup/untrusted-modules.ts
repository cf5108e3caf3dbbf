// [TRUST-5] Keeps a job at its home if its modules depend on a file that the proxy machine does not evaluate.

import { basename, dirname } from 'node:path'
import { defaultsFiles } from '../../../../node/packing/modulefiles.ts'
import type { Obstacle } from '../../share/share-draft.ts'
import { textOf } from '../file-lookup.ts'
import type { ModuleRun, ModuleSteps } from './module-login.ts'

/** Without its cache, Lmod reads the directories. */
const spiderCache = /\/(spider|module)T(\.old)?\.lua(c_[\d.]+)?$/

export function untrustedModule(
  { refused = [], states }: ModuleRun,
  { loaded, commands }: ModuleSteps,
): Obstacle | undefined {
  const names = [
    ...loaded,
    ...commands.map(([, name]) => name),
    ...states.flatMap((one) => one.loaded),
  ]
  const packages = new Set(names.flatMap((name) => name.split(/[/@]/, 1)[0] || []))
  // Lmod reads the defaults of all modules for each command.
  const selectsVersion = (file: string): boolean =>
    [basename(dirname(file)), ...textOf(file).split(/[^\w+.-]+/)].some((word) => packages.has(word))
  const needed = refused.find(({ file, isSearched }) =>
    defaultsFiles.test(file) ? selectsVersion(file) : !isSearched && !spiderCache.test(file),
  )
  return (
    needed && {
      text: needed.part
        ? `its modules need ${needed.file}, which users can change`
        : 'the module system is too old for overflow',
      advice: "to let the job run elsewhere, submit it with gridnode's sbatch",
      cause: { code: 'software_untrusted' },
    }
  )
}
