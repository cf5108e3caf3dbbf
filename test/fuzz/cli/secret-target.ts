// Fuzzes the search for secrets in the files of a job.

import { roleOf, secretIn } from '../../../node/packing/secret-text.ts'
import { secretFiles, tokenOf } from '../../cli/submit/secrets/secret-samples.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

export const secretTarget: Target = {
  name: 'secrets in files',
  cost: 1,
  seeds: () => Object.values(secretFiles),
  check(input) {
    const text = Buffer.from(input).toString('latin1')
    for (const role of [roleOf(text.slice(0, 255)), 'login', 'settings'] as const) {
      secretIn(text, role)
      requireThat(!!secretIn(`${text}\n${tokenOf('ghp_', 36)}`, role), 'no text hides a token')
    }
  },
}
