// [SOFT-3] Finds a loaded module that must not leave, or that would have another effect at a host.

import { hasCredential } from '../../../../node/packing/modulefiles.ts'
import { licenseOf } from '../../../../protocol/rules/jobs/platform/home-software.ts'
import type { StayCode } from '../../../../protocol/rules/jobs/stay-reasons.ts'
import type { Terminal } from '../../../base/terminal.ts'
import { isWorldReadable } from '../../local-paths.ts'
import type { Obstacle } from '../../share/share-draft.ts'
import { realPathOf, textOf } from '../file-lookup.ts'
import { ownDefaultsFiles } from '../home-setup/module-versions.ts'
import { addedModules, codeOfModule } from './module-paths.ts'
import type { ModuleStep } from './resolve-modules.ts'

/** A task has the groups of a job account. Such a module may load with another effect, which SOFT-8 misses. */
const groupTest =
  /\b(userInGroups?|module-info\s+user(groups|name))\b|(\bexec\s+|(capture|subprocess|popen)\W+)(\S*\/)?(id|groups)\b/

export function moduleObstacle(
  steps: readonly ModuleStep[],
  { licensed, env }: { readonly licensed: readonly string[]; readonly env: Terminal['env'] },
): Obstacle | undefined {
  const defaults = ownDefaultsFiles(env)
    .map((path) => textOf(path))
    .join('\n')
  for (const step of steps.filter(({ isChosen }) => isChosen)) {
    const { before, after, origin } = step
    // The stand-in of a modulefile cannot undo the module's variables.
    const removed = origin ? addedModules({ ...step, before: after, after: before }) : []
    for (const module of [...addedModules(step), ...removed]) {
      const { name, file } = module
      const verb = removed.includes(module) ? 'unloads' : 'needs'
      const stay = (code: StayCode, clause: string): Obstacle => ({
        text: `it ${verb} the module ${name}, ${clause}`,
        origin,
        cause: { code, subject: name },
      })
      if (licenseOf(name, licensed))
        return stay('software_licensed', 'which is licensed to this site')
      if (hasCredential(textOf(file)))
        return stay('software_unpacked', 'whose modulefile may contain credentials')
      if (!isWorldReadable(realPathOf(file)) || groupTest.test(codeOfModule(file)))
        return stay('software_restricted', "which depends on the user's groups")
      const isNamed = !origin || verb === 'unloads' || origin.name === name
      if (!isNamed && defaults.includes(`${name.split('/', 1)[0]}/`))
        return stay('modules_unknown', 'whose version your own .modulerc may change')
    }
  }
  return undefined
}
