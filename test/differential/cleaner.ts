// Acts as the scratch cleaner of a host, once, while the first task of a case is queued or running.

import { closeSync, constants, lstatSync, openSync, readdirSync, rmSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Submission } from '../../node/scheduler/driver.ts'
import { codeOf } from '../../node/system/failure.ts'
import type { Cleaner } from './case.ts'
import type { Shell } from './direct.ts'

export interface Host {
  /** A directory that tasks can read. */
  readonly pipes: string
  /** By home directory: called when a job's tasks have been staged and enter the queue. */
  readonly onQueued: Map<string, (submission: Submission) => void>
  /** The home directories whose jobs get the view of a batch host. */
  readonly batchHomes: Set<string>
}

interface ArmedCleaner extends Disposable {
  /** The named pipe on which the task must wait for the cleaner. */
  readonly pause: string | undefined
}

const ageMsMin = 60 * 86_400_000
const pollMs = 10

export async function armCleaner(
  { host, shell, home }: { readonly host: Host; readonly shell: Shell; readonly home: string },
  { when, by }: Cleaner,
): Promise<ArmedCleaner> {
  const pause = when === 'running' ? join(host.pipes, basename(home)) : undefined
  if (pause) await shell.run(host.pipes, [`mkfifo ${basename(pause)}`])
  let timer: NodeJS.Timeout | undefined
  host.onQueued.set(home, ({ tasks, inputTree }) => {
    host.onQueued.delete(home)
    const cacheEntry = inputTree ? [dirname(dirname(inputTree.files))] : []
    const strike = (): void => {
      for (const path of [dirname(tasks[0]!.directory), ...cacheEntry]) clean(path, by)
    }
    if (!pause) return strike()
    timer = setInterval(() => {
      ignoring(['ENXIO'], () => {
        const pipe = openSync(pause, constants.O_WRONLY | constants.O_NONBLOCK)
        clearInterval(timer)
        rmSync(pause)
        strike()
        closeSync(pipe)
      })
    }, pollMs)
  })
  return { pause, [Symbol.dispose]: () => clearInterval(timer) }
}

function clean(path: string, by: Cleaner['by']): void {
  ignoring(['ENOENT', 'ENOTDIR', 'EACCES'], () => {
    const stats = lstatSync(path)
    const usedEpochMs = Math.max(stats.mtimeMs, by === 'access' ? stats.atimeMs : 0)
    if (stats.isDirectory()) for (const name of readdirSync(path)) clean(join(path, name), by)
    else if (Date.now() - usedEpochMs > ageMsMin) rmSync(path)
  })
}

function ignoring(codes: readonly string[], work: () => void): void {
  try {
    work()
  } catch (error) {
    if (!codes.includes(codeOf(error) ?? '')) throw error
  }
}
