// Tests how the agent treats a failure to send a job.

import { failure } from '../../../cli/base/failure.ts'
import { failureKindOf } from '../../../cli/jobs/stay-causes.ts'
import { SchedulerFailure } from '../../../node/scheduler/driver.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('failures to send a job')

const systemError = (fields: object): Error => Object.assign(new Error('failed'), fields)

t('[NATIVE-18] only a known outage is repeated without a limit', () => {
  const errors = {
    outage: [
      failure('busy', ''),
      new SchedulerFailure('unreachable', ''),
      new SchedulerFailure('timeout', ''),
      systemError({ code: 'ESTALE' }),
      systemError({ code: 'UNKNOWN', errno: -122 }),
    ],
    passing: [
      failure('timeout', ''),
      new SchedulerFailure('malformed', ''),
      systemError({ code: 'EACCES' }),
      systemError({ code: 'ERR_STRING_TOO_LONG' }),
      new TypeError('a bug'),
      undefined,
    ],
    lasting: [failure('not_portable', '')],
  }
  for (const [kind, all] of Object.entries(errors))
    for (const error of all) assert.equal([error, failureKindOf(error)], [error, kind])
})
