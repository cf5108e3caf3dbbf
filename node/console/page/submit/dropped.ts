// The files that go along with a job, under the paths that they will have in its directory.

export interface DroppedFile {
  readonly path: string
  readonly bytes: number
  /** Browsers take milliseconds for each file of a folder, so that is done as they are read. */
  open(): Promise<Blob>
}

export interface Dropped {
  readonly files: readonly DroppedFile[]
  /** Only empty ones. */
  readonly directories: readonly string[]
  readonly leftOut: readonly { readonly path: string; readonly why: string }[]
}

export const nothingDropped: Dropped = { files: [], directories: [], leftOut: [] }

export function isEmpty({ files, directories }: Dropped): boolean {
  return files.length + directories.length === 0
}

/** What comes later takes the place of what has its path. */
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
  readonly isFolder: boolean
  readonly files: number
  readonly bytes: number
}

/** As they were dropped: each file, and each folder as a whole. */
export function itemsOf({ files, directories }: Dropped): readonly Item[] {
  const items = new Map<string, Item>()
  for (const directory of directories) {
    const name = topOf(directory)
    items.set(name, { name, isFolder: true, files: 0, bytes: 0 })
  }
  for (const { path, bytes } of files) {
    const name = topOf(path)
    const item = items.get(name)
    items.set(name, {
      name,
      isFolder: path !== name,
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

/** Why files of the system do not come along, which nobody misses. */
export const ofTheSystem = 'of the system'

export function leavingOut(
  { files, directories, leftOut }: Dropped,
  paths: readonly string[],
  why: string,
): Dropped {
  const gone = new Set(paths)
  return {
    directories,
    files: files.filter(({ path }) => !gone.has(path)),
    leftOut: [...leftOut, ...paths.map((path) => ({ path, why }))],
  }
}

/** Where a path of the script is among what was dropped; '' is all of it. */
export function droppedAs(path: string): string {
  const plain = path.replace(/^(\.\/+)+/, '').replace(/\/+$/, '')
  const isFar = plain.startsWith('/') || plain.startsWith('..')
  const from = isFar ? plain.replace(/^.*\//, '') : plain
  return from === '.' ? '' : from
}

/** Gives files the names that the script wants for them, and tells what it wants besides. */
export function placed(
  { files, directories, leftOut }: Dropped,
  wanted: readonly { readonly path: string; readonly name?: string }[],
): Dropped & { readonly missing: readonly string[] } {
  const missing: string[] = []
  let named = files
  let empty = directories
  for (const { path, name } of wanted) {
    const from = droppedAs(path)
    const isAll = from === ''
    const isMeant = (one: string): boolean => isAll || one === from || one.startsWith(`${from}/`)
    if (![...files.map((file) => file.path), ...directories].some(isMeant)) missing.push(path)
    if (name === undefined || isAll) continue
    const renamed = (one: string): string =>
      isMeant(one) ? name.replace(/\/+$/, '') + one.slice(from.length) : one
    named = named.map((file) => ({ ...file, path: renamed(file.path) }))
    empty = empty.map(renamed)
  }
  return { leftOut, files: named, directories: empty, missing }
}
