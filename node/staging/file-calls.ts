// Provides the calls with which a task's directory is read, in two forms. The main thread uses the
// asynchronous ones. The small-file thread runs the same code with blocking calls, which cost a
// tenth as much. A handle determines the form of all calls below it.
//
// Invariant: blocking work changes no file, so the main thread can repeat whatever it abandons.

import {
  closeSync,
  fstatSync,
  lstatSync,
  opendirSync,
  openSync,
  readlinkSync,
  readSync,
  type BigIntStats,
  type Dirent,
  type OpenDirOptions,
  type StatOptions,
} from 'node:fs'
import { chmod, lstat, open, opendir, readlink, type FileHandle } from 'node:fs/promises'

interface FileCalls {
  open(path: string | Buffer, flags: number): Promise<FileHandle>
  lstat(path: string | Buffer): Promise<BigIntStats>
  readlink(path: string | Buffer): Promise<string>
  /** The caller must iterate over the result, which closes it. */
  opendir(path: string, options: OpenDirOptions): Promise<AsyncIterable<Dirent>>
  chmod(path: string, mode: number): Promise<void>
}

const asynchronous: FileCalls = {
  open,
  lstat: (path) => lstat(path, { bigint: true }),
  readlink,
  opendir,
  chmod,
}

export function callsOf(handle: FileHandle): FileCalls {
  return handle instanceof BlockingHandle ? handle.calls : asynchronous
}

/** Other requests wait behind this work: tens of milliseconds on a local disk, and up to seconds on NFS. */
const stepsMax = 4_096
const readBytesMax = 2 * 2 ** 20

export class BlockingCalls implements FileCalls, Disposable {
  /** The result must be discarded, because the work may have caught the error. */
  isAbandoned = false
  readonly #handles: BlockingHandle[] = []
  #steps = 0
  #readBytes = 0

  abandon(): never {
    this.isAbandoned = true
    throw new Error('the work is left to the main thread')
  }

  count(readBytes = 0): void {
    this.#readBytes += readBytes
    if (this.isAbandoned || ++this.#steps > stepsMax || this.#readBytes > readBytesMax)
      this.abandon()
  }

  async open(path: string | Buffer, flags: number): Promise<FileHandle> {
    this.count()
    const handle = new BlockingHandle(openSync(path, flags), this)
    this.#handles.push(handle)
    // It has the methods that reading needs.
    return handle as unknown as FileHandle
  }

  async lstat(path: string | Buffer): Promise<BigIntStats> {
    this.count()
    return lstatSync(path, { bigint: true })
  }

  async readlink(path: string | Buffer): Promise<string> {
    this.count()
    return readlinkSync(path)
  }

  async opendir(path: string, options: OpenDirOptions): Promise<AsyncIterable<Dirent>> {
    const entries: Dirent[] = []
    using directory = opendirSync(path, options)
    for (let entry; (entry = directory.readSync());) {
      this.count()
      entries.push(entry)
    }
    return {
      async *[Symbol.asyncIterator]() {
        yield* entries
      },
    }
  }

  async chmod(): Promise<void> {
    this.abandon()
  }

  [Symbol.dispose](): void {
    for (const handle of this.#handles) handle.closeSync()
  }
}

class BlockingHandle {
  fd: number
  readonly calls: BlockingCalls

  constructor(fd: number, calls: BlockingCalls) {
    this.fd = fd
    this.calls = calls
  }

  async stat(options?: StatOptions) {
    return fstatSync(this.fd, options)
  }

  async read(bytes: Uint8Array, offset: number, length: number, position: number) {
    this.calls.count(length)
    return { bytesRead: readSync(this.fd, bytes, offset, length, position) }
  }

  /** Other threads reuse the number, so it must be closed only once. */
  closeSync(): void {
    const { fd } = this
    this.fd = -1
    if (fd >= 0) closeSync(fd)
  }

  async close(): Promise<void> {
    this.closeSync()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.closeSync()
  }
}
