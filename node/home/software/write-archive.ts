// Writes the tar archive of a site layer, without the files whose content must not leave.
//
// Invariant: only the listed version of a file is read, at its listed path. tar(1) could be led
// elsewhere by a user who replaces a directory with a link.

import { closeSync, fstatSync, openSync, readlinkSync, readSync } from 'node:fs'
import type { SiteLayer } from '../../../protocol/api/site-software.ts'
import { blockBytes } from '../../packing/archive-stream.ts'
import { entryVersion } from '../../packing/file-version.ts'
import { hasCredential, isModulefile, standInFor } from '../../packing/modulefiles.ts'
import { inspectedBytesMax, mustNotLeave } from '../../packing/private-files.ts'
import { readFlags } from '../../packing/site-files.ts'
import { tarEnd, tarHead, tarPadding, type TarEntry } from '../../packing/tar.ts'
import { Failure } from '../../system/failure.ts'
import type { Entry } from './list-entries.ts'

type Layer = Pick<SiteLayer, 'path' | 'content'>

/** The real time of a directory changes with every temporary file. */
const directoryEpochMs = Date.UTC(2000, 0)

/** @throws Failure `changed`, `private` */
export function* tarBlocks(layer: Layer, entries: readonly Entry[]): Generator<Buffer> {
  let [pending, pendingBytes]: [Uint8Array[], number] = [[], 0]
  const written = new Map<string, string>()
  for (const entry of entries) {
    for (const piece of piecesOf(layer, entry, written)) {
      pending.push(piece)
      if ((pendingBytes += piece.length) < blockBytes) continue
      yield joined(pending)
      ;[pending, pendingBytes] = [[], 0]
    }
  }
  yield Buffer.concat([...pending, tarEnd])
}

/** @param written the names of the files that have hard links, by inode */
function* piecesOf(
  layer: Layer,
  entry: Entry,
  written: Map<string, string>,
): Generator<Uint8Array, void, void> {
  const { kind, path, source, status } = entry
  const name = path.slice(layer.path.lastIndexOf('/') + 1)
  const head = (fields: Partial<TarEntry>): Uint8Array =>
    tarHead(
      { path: name, sizeBytes: 0, executable: (status.mode & 0o001n) !== 0n, ...fields },
      kind === 'directory' ? directoryEpochMs : Math.max(0, Number(status.mtimeMs)),
    )
  const whole = (bytes: Buffer) => [
    head({ sizeBytes: bytes.length }),
    bytes,
    tarPadding(bytes.length),
  ]
  if (kind === 'directory') return yield head({ directory: true })
  if (kind === 'link') return yield head({ link: { target: source, isHard: false } })
  if (kind === 'stand_in') return yield* whole(Buffer.from(standInFor(path)))
  const [inode, sizeBytes] = [`${status.dev} ${status.ino}`, Number(status.size)]
  const target = written.get(inode)
  if (target !== undefined) return yield head({ link: { target, isHard: true } })
  const isModules = layer.content === 'modulefiles'
  if (sizeBytes > (isModules ? blockBytes : inspectedBytesMax)) {
    if (status.nlink > 1n) written.set(inode, name)
    yield head({ sizeBytes })
    yield* contentOf(entry)
    return yield tarPadding(sizeBytes)
  }
  const bytes = joined([...contentOf(entry)])
  const text = isModules ? bytes.toString() : ''
  if (!mustNotLeave(`/${name}`, bytes) && !(isModules && hasCredential(text))) yield* whole(bytes)
  else if (isModules && isModulefile(path, text)) yield* whole(Buffer.from(standInFor(path)))
  else if (path === layer.path) throw new Failure('private', 'it may contain credentials')
}

function* contentOf({ source, status }: Entry): Generator<Buffer> {
  const descriptor = openSync(source, readFlags)
  const check = (isValid: boolean): void => {
    if (
      !isValid ||
      entryVersion(fstatSync(descriptor, { bigint: true }), '') !== entryVersion(status, '')
    )
      throw new Failure('changed', `${source} keeps changing`)
  }
  try {
    check(readlinkSync(`/proc/self/fd/${descriptor}`) === source)
    for (let left = Number(status.size); left > 0;) {
      const block = Buffer.allocUnsafe(Math.min(left, blockBytes))
      const length = readSync(descriptor, block)
      check(length > 0)
      left -= length
      yield block.subarray(0, length)
    }
  } finally {
    closeSync(descriptor)
  }
}

/** Each copy brings the next garbage collection closer, which must visit the entire listing. */
function joined(pieces: readonly Uint8Array[]): Buffer {
  return pieces.length === 1 && Buffer.isBuffer(pieces[0]) ? pieces[0] : Buffer.concat(pieces)
}
