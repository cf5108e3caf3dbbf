// Tests the search for other users' dependent jobs when LSF lists none, or fails.

import { batchShell } from '../../../../node/scheduler/batch/shell.ts'
import { lsfDependents } from '../../../../node/scheduler/native/lsf-dependents.ts'
import type { RunResult } from '../../../../node/scheduler/processes/exec.ts'
import { clock } from '../../../../node/system/clock.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('dependents of LSF jobs')

t("a failed listing of other users' jobs does not count as an empty one", async (ctx) => {
  // A listing that takes no time is not reused.
  const [real, nowMs] = [{ ...clock }, clock.monotonicMs()]
  clock.monotonicMs = () => nowMs
  ctx.after(() => Object.assign(clock, real))
  const search = (ofAllUsers: string) => {
    const shell = batchShell({}, {}, async (argv) => {
      const stderr = argv.includes('all') ? ofAllUsers : 'No unfinished job found'
      return { code: 255, stdout: '', stderr } as RunResult
    })
    const job = { id: 7, user: 'ada' } as Parameters<typeof lsfDependents.unsafeDependent>[1]
    return lsfDependents.unsafeDependent(shell, job, ctx.signal)
  }
  await assert.rejects(search('LSF is down. Please wait ...'), /LSF is down/)
  assert.equal(await search('No pending job found'), undefined)
})
