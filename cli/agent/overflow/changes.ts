// [FORWARD-9] Changes a job through the service, because a submit filter may forbid that to its owner.

import { readStatus } from '../../../node/overflow/service/status.ts'
import { changeBytesMax, type Change } from '../../../node/overflow/spool.ts'
import { clip } from '../../../protocol/base/clip.ts'
import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { readReply, removeChange, writeChange } from './spool.ts'

/** Returns the refusal, if any. @throws CommandFailure `service_down` */
export type ChangeJob = (id: number, change: Change) => Promise<string | undefined>

const pollMs = 100
const pollsMax = 200

export function openChanges({ terminal }: Context, spool: string): ChangeJob {
  async function ask(id: number, change: Change): Promise<string | undefined> {
    try {
      writeChange(spool, id, clip(printable(change), changeBytesMax / 2))
      for (let left = readStatus().state === 'stopped' ? 0 : pollsMax; left > 0; left--) {
        await terminal.sleep(pollMs)
        const reply = readReply(spool, id)
        if (reply !== undefined) return reply || undefined
      }
    } finally {
      removeChange(spool, id)
    }
    throw failure('service_down', 'the overflow service does not respond')
  }
  // A job has one request at a time.
  const latest = new Map<number, Promise<unknown>>()
  return (id, change) => {
    const send = () => ask(id, change)
    const reply = (latest.get(id) ?? Promise.resolve()).then(send, send)
    latest.set(id, reply)
    return reply.finally(() => {
      if (latest.get(id) === reply) latest.delete(id)
    })
  }
}
