// Reads a file that the programs around a task have written to its `.gridnode` directory.

import type { Workspace } from '../../staging/workspace.ts'

/** Returns what can be read, up to `bytesMax`. The task may have removed or replaced the file. */
export async function readOwnFile(
  workspace: Pick<Workspace, 'peek'>,
  directory: string,
  { name, bytesMax }: { readonly name: string; readonly bytesMax: number },
): Promise<Buffer> {
  const pieces: Uint8Array[] = []
  for (let offset = 0, size = 1; offset < Math.min(size, bytesMax);) {
    const range = { offset, bytesMax: bytesMax - offset }
    const read = await workspace.peek(directory, name, range).catch(() => undefined)
    if (!read?.bytes.length) break
    pieces.push(read.bytes)
    ;[offset, size] = [read.offset, read.sizeBytes]
  }
  return Buffer.concat(pieces)
}
