// [EXPORT-10] Compares `data.licensed_modules` with the software that the site has.

import type { UnknownName } from '../../../protocol/api/health.ts'
import { isTypoOf } from '../../../protocol/base/nearest.ts'
import { licenseOf } from '../../../protocol/rules/jobs/platform/home-software.ts'
import type { Config } from '../../config/config.ts'
import { openPackers } from '../../home/software/packers.ts'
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
    const request = { exported, noExport, licensed, profile }
    const { unmatched, unlisted } = await openPackers(done.signal)('compare', request)
    // The site's license may allow copies, so this is only a note.
    const names = unlisted.join(', ')
    const note = data.licensedModules
      ? `omits ${names}, which jobs can take to other sites although the license usually forbids copies`
      : `is not set, so a job that names ${names} by path can take it to other sites`
    return [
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

function finding(name: string, verdict: UnknownName['verdict'], text: string): UnknownName {
  return { key, name, verdict, text: `${key}: ${text}` }
}
