// Collects the files and directories that the user drops or selects. Every skipped file is reported
// with a reason.

import { systemFileReason, type Dropped, type DroppedFile } from './dropped.ts'

const filesMax = 100_000
/** Metadata files that operating systems create in directories. */
const systemNames = /(^|\/)(\.DS_Store|Thumbs\.db|desktop\.ini)$/
const invalidCharacters = /[\u0000-\u001f\u007f-\u009f\\]/

/**
 * Collects dropped files. Must be called during the drop event, after which the browser invalidates
 * the items.
 */
export async function fromDrop(
  items: DataTransferItemList,
  onProgress: (files: number) => void,
): Promise<Dropped> {
  const entries = [...items].map((item) => item.webkitGetAsEntry()).filter((one) => one !== null)
  const found: Found = { files: [], directories: [], leftOut: [] }
  for (const entry of entries) await walk(entry, found, onProgress)
  return found
}

export function fromChosen(list: Iterable<File>): Dropped {
  const found: Found = { files: [], directories: [], leftOut: [] }
  for (const file of list) {
    const path = file.webkitRelativePath || file.name
    add({ path, bytes: file.size, open: async () => file }, found)
  }
  return found
}

interface Metadata {
  readonly size: number
}

/** Firefox lacks `getMetadata`, but opens files quickly. */
interface Described {
  getMetadata?(take: (metadata: Metadata) => void, fail: (error: unknown) => void): void
}

interface Found {
  readonly files: DroppedFile[]
  readonly directories: string[]
  readonly leftOut: { path: string; why: string }[]
}

async function walk(
  entry: FileSystemEntry,
  found: Found,
  onProgress: (files: number) => void,
): Promise<void> {
  const path = entry.fullPath.replace(/^\/+/, '')
  if (entry.isFile) {
    try {
      const open = (): Promise<File> =>
        new Promise((resolve, reject) => {
          ;(entry as FileSystemFileEntry).file(resolve, reject)
        })
      const described = entry as unknown as Described
      const { size } = described.getMetadata
        ? await new Promise<Metadata>((resolve, reject) => {
            described.getMetadata!(resolve, reject)
          })
        : await open()
      add({ path, bytes: size, open }, found)
    } catch {
      found.leftOut.push({ path, why: 'cannot be read' })
    }
    return
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  let isEmpty = true
  for (;;) {
    // Each call returns only a batch of the entries.
    const some = await new Promise<FileSystemEntry[]>((resolve, reject) => {
      reader.readEntries(resolve, reject)
    }).catch(() => {
      found.leftOut.push({ path, why: 'cannot be read' })
      return []
    })
    if (some.length === 0) break
    isEmpty = false
    await Promise.all(some.map((one) => walk(one, found, onProgress)))
    onProgress(found.files.length)
  }
  if (isEmpty) found.directories.push(path)
}

function add(file: DroppedFile, { files, leftOut }: Found): void {
  const { path } = file
  const why = systemNames.test(path)
    ? systemFileReason
    : invalidCharacters.test(path)
      ? 'the name contains an unsupported character'
      : path.startsWith('.gridnode/')
        ? 'the name is reserved for gridnode'
        : files.length >= filesMax
          ? `more than ${filesMax} files; put them in an archive`
          : undefined
  if (why === undefined) files.push(file)
  else leftOut.push({ path, why })
}
