// Tests that overflow reads the same meanings from the captured output of each Slurm release.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from '../../harness.ts'
import { assertMeanings, recordsDirectory, type Records } from './slurm-records.ts'

const t = suite("the output of Slurm's releases")

for (const version of ['22.05', '24.11', '26.05']) {
  t(`[FORWARD-2] [ADMIT-7] Slurm ${version}`, () => {
    const text = readFileSync(join(recordsDirectory, `${version}.json`), 'utf8')
    assertMeanings(JSON.parse(text) as Records)
  })
}
