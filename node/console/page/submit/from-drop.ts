// Takes the files and folders that a person drops or chooses. What cannot come along is named, and
// nothing is lost in silence.

import { ofTheSystem, type Dropped, type DroppedFile } from './dropped.ts'

const filesMax = 100_000
/** What systems put into folders for themselves. */
const systemNames = /(^|\/)(\.DS_Store|Thumbs\.db|desktop\.ini)$/
const impossible = /[\u0000-\u001f\u007f-\u009f\\]/

/** To be called while the event is handled: later the browser has forgotten the items. */
export async function fromDrop(
  items: DataTransferItemList,
  tell: (files: number) => void,
): Promise<Dropped> {
  const entries = [...items].map((item) => item.webkitGetAsEntry()).filter((one) => one !== null)
  const found: Found = { files: [], directories: [], leftOut: [] }
  for (const entry of entries) await walk(entry, found, tell)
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

/** Not in Firefox, where a file is opened quickly. */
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
  tell: (files: number) => void,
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
      found.leftOut.push({ path, why: 'it cannot be read' })
    }
    return
  }
  const reader = (entry as FileSystemDirectoryEntry).createReader()
  let isEmpty = true
  for (;;) {
    // It gives some at a time.
    const some = await new Promise<FileSystemEntry[]>((resolve, reject) => {
      reader.readEntries(resolve, reject)
    }).catch(() => {
      found.leftOut.push({ path, why: 'it cannot be read' })
      return []
    })
    if (some.length === 0) break
    isEmpty = false
    await Promise.all(some.map((one) => walk(one, found, tell)))
    tell(found.files.length)
  }
  if (isEmpty) found.directories.push(path)
}

function add(file: DroppedFile, { files, leftOut }: Found): void {
  const { path } = file
  const why = systemNames.test(path)
    ? ofTheSystem
    : impossible.test(path)
      ? 'its name has a character that jobs cannot have'
      : path.startsWith('.gridnode/')
        ? 'this name belongs to gridnode'
        : files.length >= filesMax
          ? `more than ${filesMax} files; pack them first`
          : undefined
  if (why === undefined) files.push(file)
  else leftOut.push({ path, why })
}
