// Identifies an image file by its content: a SquashFS file system, or a SIF file whose descriptor
// table gives the offset and architecture of one [IMAGE-2].

import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import type { Image } from '../../protocol/rules/jobs/data/data-list.ts'
import type { NamedImage } from '../../protocol/scripts/data-names.ts'
import { DataError } from './interface.ts'

export interface ImageFile {
  readonly format: 'sif' | 'squashfs'
  /** The offset of the SquashFS file system. */
  readonly offset: number
  /** Empty if the file does not state its architecture. */
  readonly archs: readonly string[]
}

/** Returns up to `length` bytes of the file. */
type ReadAt = (offset: number, length: number) => Buffer

const header = { bytes: 128, magic: 32, descriptorCount: 88, descriptorOffset: 96 }
const descriptor = { bytes: 585, isUsed: 4, offset: 17, size: 25, extra: 201 }
const descriptorsMax = 4_096
/** The file system of a SIF file usually starts within the first length. */
const startLengths = [128 * 1024, 16 * 1024 * 1024]
const partitionType = 0x4004
const primarySystemPartition = 2
const squashFileSystem = 1

/** SIF architecture codes, with the names that `uname -m` prints. */
const architectures = new Map([
  ['01', 'i686'],
  ['02', 'x86_64'],
  ['03', 'armv7l'],
  ['04', 'aarch64'],
  ['05', 'ppc64'],
  ['06', 'ppc64le'],
  ['11', 's390x'],
  ['12', 'riscv64'],
])

/** The refusal completes the sentence "the image ...". */
export function identifyImage(read: ReadAt, sizeBytes: number): Outcome<ImageFile, string> {
  const start = read(0, header.bytes)
  if (isSquashFs(start)) {
    return isComplete(start, sizeBytes)
      ? ok({ format: 'squashfs', offset: 0, archs: [] })
      : refuse('is truncated')
  }
  if (start.length < header.bytes || !start.includes('SIF_MAGIC\0', header.magic)) {
    return refuse('is neither a SIF nor a SquashFS file')
  }
  const count = numberAt(start, header.descriptorCount)
  const tableOffset = numberAt(start, header.descriptorOffset)
  if (count > descriptorsMax || tableOffset > sizeBytes) {
    return refuse('has an invalid descriptor table')
  }
  const table = read(tableOffset, count * descriptor.bytes)
  for (let at = 0; at + descriptor.bytes <= table.length; at += descriptor.bytes) {
    const one = table.subarray(at, at + descriptor.bytes)
    const extra = one.subarray(descriptor.extra)
    if (one[descriptor.isUsed] === 0 || one.readInt32LE(0) !== partitionType) continue
    if (extra.readInt32LE(4) !== primarySystemPartition) continue
    const offset = numberAt(one, descriptor.offset)
    if (offset + numberAt(one, descriptor.size) > sizeBytes) return refuse('is truncated')
    if (extra.readInt32LE(0) !== squashFileSystem || !isSquashFs(read(offset, 4))) {
      return refuse('is encrypted, or its file system is not SquashFS')
    }
    const arch = architectures.get(extra.toString('latin1', 8, 10))
    return ok({ format: 'sif', offset, archs: arch === undefined ? [] : [arch] })
  }
  return refuse(
    table.length < count * descriptor.bytes
      ? 'is truncated'
      : 'has no root file system (an OCI-SIF is not supported; use --image docker://REFERENCE)',
  )
}

/**
 * [IMAGE-7] Identifies an image file on a server by its start, which needs no support for ranges.
 *
 * @throws DataError `bad_image`, and the errors of `readStart`
 */
export async function identifyRemoteImage(
  name: string,
  file: Extract<Image, { kind: 'url' }>['file'],
  readStart: (length: number) => Promise<Buffer>,
): Promise<NamedImage> {
  const sizeBytes = file.size_bytes
  if (sizeBytes === 0) throw new DataError('bad_image', `image ${name} is empty`)
  for (const length of startLengths) {
    const start = await readStart(Math.min(length, sizeBytes))
    let end = 0
    const found = identifyImage((at, count) => start.subarray(at, (end = at + count)), sizeBytes)
    if (found.ok) {
      const { format, offset, archs } = found.value
      return { listed: { kind: 'url', format, offset, file }, image: { name, archs, sizeBytes } }
    }
    if (Math.min(end, sizeBytes) <= length) {
      throw new DataError('bad_image', `image ${name} ${found.refusal}`)
    }
  }
  const advice = 'download it, and pass the file to --image'
  throw new DataError('bad_image', `image ${name} has no file system near its start; ${advice}`)
}

function isSquashFs(start: Buffer): boolean {
  return start.toString('latin1', 0, 4) === 'hsqs'
}

/** The superblock has the size of the file system at offset 40. */
function isComplete(superblock: Buffer, sizeBytes: number): boolean {
  return superblock.length >= 48 && numberAt(superblock, 40) <= sizeBytes
}

function numberAt(bytes: Buffer, offset: number): number {
  return Number(bytes.readBigUInt64LE(offset))
}
