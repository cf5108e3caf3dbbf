// Tests that the startup phases close what they have opened, in reverse order, even after a
// failure.

import type { Logger } from '../../../node/system/logger.ts'
import { openPhase, type Opened } from '../../../node/system/opened.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('cleanup after a failed startup')
const logger = {} as Logger

t(
  'a failed startup phase closes its own services, and then those of earlier phases, in reverse order',
  async () => {
    const closed: string[] = []
    const add = (opened: Opened, ...names: string[]): void => {
      for (const name of names) opened.add(name, () => void closed.push(name))
    }
    const failure = new Error('the port is in use')
    const outcome = await openPhase(logger, async (phases) => {
      const storage = await openPhase(logger, async (opened) => {
        add(opened, 'lock', 'database')
        return {}
      })
      phases.add(storage, (phase) => phase.close())
      assert.equal(closed, [])
      return openPhase(logger, async (opened) => {
        add(opened, 'driver', 'loop')
        throw failure
      })
    }).catch((error: unknown) => error)
    assert.equal(outcome, failure)
    assert.equal(closed, ['loop', 'driver', 'database', 'lock'])
  },
)
