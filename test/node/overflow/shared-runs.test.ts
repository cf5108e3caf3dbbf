// Tests which calls share a run.

import { sharedRuns } from '../../../node/overflow/shared-runs.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('shared runs')

t('a call never gets a run that has begun, and a failure ends only its own run', async () => {
  const [begun, first] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()]
  const events: string[] = []
  const call = sharedRuns(
    async (items: readonly number[]) => {
      events.push(items.join())
      begun.resolve()
      return items.includes(1) ? first.promise : 'later'
    },
    async () => events.push('pause'),
  )
  const early = [call(1), call(2)]
  await begun.promise
  const late = [call(3), call(4)]
  first.reject('down')
  assert.equal(await Promise.all([...early, ...late].map((one) => one.catch(String))), [
    'down',
    'down',
    'later',
    'later',
  ])
  assert.equal(events.slice(0, 3), ['1,2', 'pause', '3,4'])
})
