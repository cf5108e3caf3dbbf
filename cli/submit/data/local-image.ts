// Opens a local image for upload. A directory is first packed into a temporary SquashFS file, which
// has the same bytes each time, so that an unchanged directory is not transferred again.

import { execFile } from 'node:child_process'
import { closeSync, existsSync, fstatSync, mkdtempSync, openSync, readSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { clearInterval, setInterval } from 'node:timers'
import { promisify } from 'node:util'
import { identifyImage, type ImageFile } from '../../../node/data/image-file.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import { failure, messageOf } from '../../base/failure.ts'
import type { LiveLine } from '../../base/progress.ts'
import type { Terminal } from '../../base/terminal.ts'
import { statusOf } from '../local-paths.ts'

export interface LocalImage extends ImageFile {
  /** The path from which the file can be read until `close` is called. */
  readonly source: string
  readonly sizeBytes: number
  close(): void
}

const progressEveryMs = 250
const packTimeoutMs = 6 * 3_600_000

/** @throws CommandFailure `bad_image` */
export async function openLocalImage(
  { path, shown }: { readonly path: string; readonly shown: string },
  env: Terminal['env'],
  line: LiveLine,
): Promise<LocalImage> {
  const status = statusOf(path)
  if (!status) {
    const hint = /^[^./][^]*[:@]/.test(shown) ? `; for a registry, write docker://${shown}` : ''
    throw failure('bad_image', `image ${shown} not found${hint}`)
  }
  if (!status.isFile() && !status.isDirectory()) {
    throw failure('bad_image', `image ${shown} is neither a file nor a directory`)
  }
  const fd = status.isFile() ? openFile(path) : await pack(path, env, line)
  const sizeBytes = fstatSync(fd).size
  const image = identifyImage((offset, length) => {
    const bytes = Buffer.alloc(length)
    return bytes.subarray(0, readSync(fd, bytes, 0, length, offset))
  }, sizeBytes)
  if (!image.ok) {
    closeSync(fd)
    throw failure('bad_image', `image ${shown} ${image.refusal}`)
  }
  const source = status.isFile() ? path : `/dev/fd/${fd}`
  return { ...image.value, source, sizeBytes, close: () => closeSync(fd) }
}

function openFile(path: string): number {
  try {
    return openSync(path, 'r')
  } catch (error) {
    throw failure('bad_image', `cannot read image ${path}: ${messageOf(error)}`)
  }
}

/** Returns the descriptor of a deleted file, so that an interrupted upload leaves nothing behind. */
async function pack(root: string, env: Terminal['env'], line: LiveLine): Promise<number> {
  if (existsSync(join(root, 'oci-layout'))) {
    const fix = "unpack it with 'umoci raw unpack', or push it to a registry"
    throw failure('bad_image', `${root} is an OCI layout, not a root file system; ${fix}`)
  }
  const directory = mkdtempSync(join(env['TMPDIR'] || tmpdir(), 'gridnode-image-'))
  const file = join(directory, 'image.sqsh')
  const mksquashfs = (args: readonly string[]) =>
    promisify(execFile)('mksquashfs', args, {
      env: { PATH: `${env['PATH'] ?? '/usr/bin'}:/usr/sbin:/sbin` },
      timeout: packTimeoutMs,
      maxBuffer: 64 * 2 ** 20,
    })
  const progress = setInterval(() => {
    line.show(`packing the image  ${formatBytes(statusOf(file)?.size ?? 0)} written`)
  }, progressEveryMs)
  try {
    // Before 4.4, as in RHEL 8, mksquashfs cannot produce the same bytes twice.
    const { stdout } = await mksquashfs(['-version'])
    const time = /version 4\.[0-3]\b/.test(stdout) ? [] : ['-mkfs-time', '0']
    // File times are preserved, because Python ignores compiled modules whose source time differs.
    const options = ['-all-root', '-no-xattrs', '-noappend', '-no-progress', '-exit-on-error']
    await mksquashfs([root, file, ...options, ...time])
    return openSync(file, 'r')
  } catch (error) {
    const { code, stderr } = error as { code?: unknown; stderr?: string }
    const reason =
      code === 'ENOENT'
        ? 'mksquashfs not found; install squashfs-tools, or specify a .sif or .sqsh file'
        : stderr?.trim().split('\n').slice(0, 3).join('; ') || messageOf(error)
    throw failure('bad_image', `cannot pack image ${root}: ${reason}`)
  } finally {
    clearInterval(progress)
    line.clear()
    rmSync(directory, { recursive: true, force: true })
  }
}
