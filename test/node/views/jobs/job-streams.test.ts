// The event stream of a job whose tasks finish quickly.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { openWatchers } from '../../../../node/loop/watchers.ts'
import { clock } from '../../../../node/system/clock.ts'
import { jobEvents } from '../../../../node/views/jobs/job-streams.ts'
import type { Job } from '../../../../protocol/machine/model/home-records.ts'
import { assert, suite } from '../../../harness.ts'
import { federation, submitJob, view } from '../../../protocol/machine/pair.ts'
import { jobWith } from '../../../sim/actors/users.ts'

const t = suite('event stream of a job')

t(
  'progress events are coalesced over an interval, but the end event is sent immediately',
  async (ctx) => {
    const [world, home] = federation(2)
    submitJob(world, home!, jobWith({ tasks: '1-500', array: 1 }))
    const [, job] = [...view(home!).entries('jobs')][0]! as [string, Job]
    const real = { ...clock }
    ctx.after(() => void Object.assign(clock, real))
    let endPause = (): void => {}
    Object.assign(clock, {
      after(_: number, fn: () => void) {
        endPause = fn
        return { stop() {} }
      },
    })
    const watchers = openWatchers()
    const sent: string[] = []
    const reading = (async () => {
      for await (const event of jobEvents(home!.tables, watchers, job.id, ctx.signal)) {
        if ('summary' in event) sent.push(`${event.kind} ${event.summary.tasks.done}`)
      }
    })()
    const change = async (fields: Partial<Job>): Promise<void> => {
      await nextTurn()
      home!.tables.get('jobs')!.set(job.id, { ...job, waiting: [], ...fields })
      watchers.changed(job.id)
      await nextTurn()
    }
    for (let done = 1; done <= 50; done++) await change({ done })
    endPause()
    await change({ done: 500, state: { kind: 'ended', how: 'done', epochMs: 1 } })
    await reading
    assert.equal(sent, ['state 0', 'state 1', 'state 50', 'end 500'])
  },
)
