// Keeps a task running after its operations, by means of a named pipe that it reads.

import { closeSync, constants, openSync, rmSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { codeOf } from '../../node/system/failure.ts'
import type { Shell } from './direct.ts'

/** Disposing of it lets the task end. */
export interface Pause extends Disposable {
  readonly path: string
  /** Waits until a task has opened the pipe. Later runs do not pause. */
  reached(): Promise<void>
}

const pollMs = 15
const pollsMax = 8_000

export async function openPause(shell: Shell, path: string): Promise<Pause> {
  await shell.run(dirname(path), [`mkfifo ${basename(path)}`])
  let pipe: number | undefined
  return {
    path,
    async reached() {
      for (let polls = 0; pipe === undefined; polls++) {
        try {
          pipe = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK)
          rmSync(path)
        } catch (error) {
          if (codeOf(error) !== 'ENXIO' || polls === pollsMax) throw error
          await delay(pollMs)
        }
      }
    },
    [Symbol.dispose]() {
      rmSync(path, { force: true })
      if (pipe !== undefined) closeSync(pipe)
      pipe = undefined
    },
  }
}
