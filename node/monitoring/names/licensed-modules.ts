// [EXPORT-10] Compares `data.licensed_modules` with the software that the site has, and reports
// the exported modulefiles that users can change [TRUST-4].

import type { UnknownName } from '../../../protocol/api/health.ts'
import { isTypoOf } from '../../../protocol/base/nearest.ts'
import { licenseOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import type { Config } from '../../config/config.ts'
import { openPackers } from '../../home/software/packers.ts'
import { refusalAdvice } from '../../packing/module-guard/guarded-shell.ts'
import { restricted } from '../../packing/propose-export.ts'
import { messageOf } from '../../system/failure.ts'

const key = 'data.licensed_modules'

/** Never rejects. `profile` replaces /etc/profile in tests. */
export async function checkLicensedModules(
  { data, accounts }: Config,
  profile?: string,
): Promise<UnknownName[]> {
  const { exportedSoftware: exported, noExport, licensedModules: licensed = [] } = data
  if (exported.length === 0) return []
  const done = new AbortController()
  try {
    const request = { exported, noExport, licensed, profile, maintainers: data.moduleMaintainers }
    const { unmatched, unlisted, refused } = await openPackers(done.signal)('compare', request)
    // The site's license may allow copies, so this is only a note.
    const names = unlisted.join(', ')
    const note = data.licensedModules
      ? `omits ${names}, which jobs can take to other sites although the license usually forbids copies`
      : `is not set, so a job that names ${names} by path can take it to other sites`
    return [
      ...untrusted(refusalAdvice(refused), data.moduleMaintainers !== undefined),
      ...(names ? [finding(names, 'pending', note)] : []),
      ...unmatched.flatMap((name) => {
        const text = `${name} matches no module`
        // A personal site lists all well-known names in advance.
        if (licenseOf(restricted.join('/'), [name]))
          return accounts.ownSites?.length ? [] : finding(name, 'pending', text)
        const intended = unlisted.find((one) => isTypoOf(name.toLowerCase(), one))
        return intended
          ? finding(name, 'misspelled', `${text}; did you mean ${intended}?`)
          : finding(name, 'missing', text)
      }),
    ]
  } catch (error) {
    return uncheckedModules(messageOf(error))
  } finally {
    done.abort()
  }
}

export function uncheckedModules(why: string): UnknownName[] {
  return [finding('', 'unchecked', `cannot check module names: ${why}`)]
}

/** A site may have users' modulefiles on purpose, so this warns only until the key is set. */
function untrusted(advice: string | undefined, isSet: boolean): UnknownName[] {
  if (advice === undefined) return []
  const text = isSet ? advice : `${advice}; otherwise set that key to []`
  return [
    { key: 'data.module_maintainers', name: '', verdict: isSet ? 'pending' : 'missing', text },
  ]
}

function finding(name: string, verdict: UnknownName['verdict'], text: string): UnknownName {
  return { key, name, verdict, text: `${key}: ${text}` }
}
