// The child process that reads the site's software for the daemon, one task at a time [EXPORT-1].

import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import { Readable } from 'node:stream'
import type { RefusedLayer, SiteLayer } from '../../../protocol/api/site-software.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { Hash } from '../../../protocol/base/ids.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import { blockBytes, compress, inChunks } from '../../packing/archive-stream.ts'
import { quietMs } from '../../packing/file-version.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, messageOf } from '../../system/failure.ts'
import { describeLayer } from './describe-layer.ts'
import { compareLicensed, findLicensedPaths } from './licensed-paths.ts'
import { listEntries, type ListRequest } from './list-entries.ts'
import { tarBlocks } from './write-archive.ts'

interface LayerTask extends ListRequest {
  readonly bytesMax: number
  readonly known: SiteLayer | undefined
  readonly packs: boolean
}

/** The daemon acknowledges each chunk with a message. */
export type PackerMessage =
  | { readonly kind: 'chunk'; readonly hash: Hash; readonly bytes: Uint8Array }
  | { readonly kind: 'done'; readonly result: unknown }
  | { readonly kind: 'failed'; readonly code: string; readonly message: string }

const tasks = {
  survey: findLicensedPaths,
  compare: compareLicensed,
  file: (path: string) => sendChunks(createReadStream(path, { highWaterMark: blockBytes })),
  async layer(task: LayerTask): Promise<SiteLayer | RefusedLayer> {
    const { path, content, bytesMax } = task
    const listedEpochMs = clock.systemNow()
    const listing = listEntries(task)
    if ('refusal' in listing) return { path, ...listing }
    const layer = describeLayer({ path, content, listedEpochMs }, listing, task.known)
    if (layer.sizeBytes > bytesMax)
      return { path, refusal: 'too_large', detail: `exceeds ${formatBytes(bytesMax)}` }
    if (!task.packs) return layer
    const changedEpochMs = listing.entries.reduce(
      (most, { status }) => Math.max(most, Number(status.ctimeMs)),
      0,
    )
    await clock.sleep(Math.max(0, quietMs + Math.min(0, changedEpochMs - clock.systemNow())))
    await sendChunks(compress(Readable.from(tarBlocks(layer, listing.entries))))
    return layer
  },
}
export type PackerTasks = typeof tasks

const send = (message: PackerMessage): void => void process.send!(message)

async function sendChunks(blocks: AsyncIterable<Buffer>): Promise<void> {
  let stored: Promise<unknown> | undefined
  for await (const bytes of inChunks(blocks)) {
    const hash = sha256Hex(bytes)
    await stored
    stored = once(process, 'message')
    send({ kind: 'chunk', hash, bytes })
  }
  await stored
}

process.on('disconnect', () => process.exit())
process.on('message', ({ name, task }: { name?: keyof PackerTasks; task: never }) => {
  if (name === undefined) return
  tasks[name](task).then(
    (result) => send({ kind: 'done', result }),
    (error: unknown) => send({ kind: 'failed', code: codeOf(error), message: messageOf(error) }),
  )
})
