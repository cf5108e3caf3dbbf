// The embedded executor by itself: an array of tasks that do nothing.

import { spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { EmbeddedDriver } from '../../node/scheduler/embedded/driver.ts'
import { eventually } from '../harness.ts'
import { paired, rateFigure, seconds, type Figure } from './results.ts'
import { benchContext } from './submit.ts'

const never = new AbortController().signal

/** Against as many starts of `true` one after the other as one shell manages. */
export async function embeddedFigures(): Promise<Figure[]> {
  const ctx = benchContext()
  try {
    const count = 2_000
    let made = 0
    const ours = async (): Promise<number> => {
      const root = ctx.tmp()
      const driver = new EmbeddedDriver({
        stateDirectory: join(root, 'state'),
        cores: 8,
        memoryBytes: 2 ** 34,
        walltimeSecondsMax: 3_600,
        speedPermille: 1_000,
      })
      await driver.start()
      const run = async (tasks: number): Promise<number> => {
        const tag = (++made).toString(16).padStart(16, '0')
        const submission = {
          tag,
          jobName: 'bench',
          command: ['true'],
          environment: {},
          tasks: Array.from({ length: tasks }, (_, taskIndex) => {
            const directory = join(root, tag, String(taskIndex))
            mkdirSync(directory, { recursive: true })
            return { taskIndex, directory }
          }),
          resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 60 },
        }
        return seconds(async () => {
          await driver.submit(submission, never)
          await eventually(
            async () => {
              const seen = await driver.query(never)
              return seen.every(({ status }) => status.kind === 'ended')
            },
            { timeoutSeconds: 600, what: 'all tasks have ended' },
          )
        })
      }
      // As on a node that has been up for a while.
      await run(1)
      await sleep(1_000)
      const took = await run(count)
      await driver.stop()
      return count / took
    }
    const peer = async (): Promise<number> =>
      count /
      (await seconds(() => {
        const script = `i=0; while [ $i -lt ${count} ]; do /bin/true; i=$((i + 1)); done`
        spawnSync('sh', ['-c', script])
      }))
    return [
      rateFigure(
        'tasks of the embedded executor',
        'shell loop running true',
        'tasks/s',
        await paired(3, ours, peer),
      ),
    ]
  } finally {
    await ctx.end()
  }
}
