// Fuzzes the search for secrets in the files of a job or of the site, and for paths in modulefiles.

import { settingsIn } from '../../../node/packing/module-tree.ts'
import { hasCredential } from '../../../node/packing/modulefiles.ts'
import { mustNotLeave } from '../../../node/packing/private-files.ts'
import { roleOf, secretIn } from '../../../node/packing/secret-text.ts'
import { secretFiles, tokenOf } from '../../cli/submit/secrets/secret-samples.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

export const secretTarget: Target = {
  name: 'secrets in files',
  cost: 1,
  seeds: () => [...Object.values(secretFiles), 'setenv A /a:/b\nprepend_path("PATH", "/c/bin")'],
  check(input) {
    const text = Buffer.from(input).toString('latin1')
    mustNotLeave(text.slice(0, 255), Buffer.from(input))
    requireThat(
      hasCredential(`${text}\nsetenv A ${tokenOf('ghp_', 36)}`),
      'no modulefile hides a token',
    )
    requireThat(
      settingsIn(text).every(({ path }) => path.startsWith('/')),
      'paths are absolute',
    )
    for (const role of [roleOf(text.slice(0, 255)), 'login', 'settings'] as const) {
      secretIn(text, role)
      requireThat(!!secretIn(`${text}\n${tokenOf('ghp_', 36)}`, role), 'no text hides a token')
    }
  },
}
