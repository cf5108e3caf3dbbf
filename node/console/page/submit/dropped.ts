// The input files of a job, under the paths that they will have in its working directory.

export interface DroppedFile {
  readonly path: string
  readonly bytes: number
  /** Opens the file on demand, because browsers take milliseconds per file of a directory. */
  open(): Promise<Blob>
}

export interface Dropped {
  readonly files: readonly DroppedFile[]
  /** Empty directories only. */
  readonly directories: readonly string[]
  readonly leftOut: readonly { readonly path: string; readonly why: string }[]
}

export const nothingDropped: Dropped = { files: [], directories: [], leftOut: [] }

export function isEmpty({ files, directories }: Dropped): boolean {
  return files.length + directories.length === 0
}

/** Merges two sets of files. A file in `other` replaces one with the same path. */
export function joined(one: Dropped, other: Dropped): Dropped {
  const later = new Set(other.files.map(({ path }) => path))
  return {
    files: [...one.files.filter(({ path }) => !later.has(path)), ...other.files],
    directories: [...new Set([...one.directories, ...other.directories])],
    leftOut: [...one.leftOut, ...other.leftOut],
  }
}

const topOf = (path: string): string => path.replace(/\/.*/, '')

export interface Item {
  readonly name: string
  readonly isDirectory: boolean
  readonly files: number
  readonly bytes: number
}

/** Returns the top-level items: each dropped file, and each directory as a whole. */
export function itemsOf({ files, directories }: Dropped): readonly Item[] {
  const items = new Map<string, Item>()
  for (const directory of directories) {
    const name = topOf(directory)
    items.set(name, { name, isDirectory: true, files: 0, bytes: 0 })
  }
  for (const { path, bytes } of files) {
    const name = topOf(path)
    const item = items.get(name)
    items.set(name, {
      name,
      isDirectory: path !== name,
      files: (item?.files ?? 0) + 1,
      bytes: (item?.bytes ?? 0) + bytes,
    })
  }
  return [...items.values()]
}

export function without({ files, directories, leftOut }: Dropped, name: string): Dropped {
  const stays = (path: string): boolean => topOf(path) !== name
  return {
    files: files.filter(({ path }) => stays(path)),
    directories: directories.filter(stays),
    leftOut: leftOut.filter(({ path }) => stays(path)),
  }
}

/** The reason given for skipping operating system metadata files. */
export const systemFileReason = 'system file'

export function skipping(
  { files, directories, leftOut }: Dropped,
  paths: readonly string[],
  why: string,
): Dropped {
  const skipped = new Set(paths)
  return {
    directories,
    files: files.filter(({ path }) => !skipped.has(path)),
    leftOut: [...leftOut, ...paths.map((path) => ({ path, why }))],
  }
}

/** Maps an input path of the script to a path among the dropped files; '' means all of them. */
export function droppedAs(path: string): string {
  const plain = path.replace(/^(\.\/+)+/, '').replace(/\/+$/, '')
  const isOutside = plain.startsWith('/') || plain.startsWith('..')
  const from = isOutside ? plain.replace(/^.*\//, '') : plain
  return from === '.' ? '' : from
}

/** Renames files as the script specifies, and lists the required inputs that are missing. */
export function placed(
  { files, directories, leftOut }: Dropped,
  required: readonly { readonly path: string; readonly name?: string }[],
): Dropped & { readonly missing: readonly string[] } {
  const missing: string[] = []
  let named = files
  let empty = directories
  for (const { path, name } of required) {
    const from = droppedAs(path)
    const isAll = from === ''
    const matches = (one: string): boolean => isAll || one === from || one.startsWith(`${from}/`)
    if (![...files.map((file) => file.path), ...directories].some(matches)) missing.push(path)
    if (name === undefined || isAll) continue
    const renamed = (one: string): string =>
      matches(one) ? name.replace(/\/+$/, '') + one.slice(from.length) : one
    named = named.map((file) => ({ ...file, path: renamed(file.path) }))
    empty = empty.map(renamed)
  }
  return { leftOut, files: named, directories: empty, missing }
}
