// Models the files of LevelDB: a manifest that names one table, and write-ahead logs. Like LevelDB,
// it compacts in the background, and silently opens a database that lacks the end of its log. A
// commit is one line, `NUMBER ID`, and every read returns the ids of all commits.

import type { OpenedDatabase, Store } from '../../../../../node/store/level.ts'
import { StoreError } from '../../../../../node/store/store-error.ts'
import { append, type FileSystem, type Lines } from './file-system.ts'
import type { Process } from './process.ts'

export const manifestName = 'MANIFEST'

/** Creates a database with one commit. */
export function createDatabase(files: FileSystem, database: string, id: string): void {
  files.create(database)
  files.create(`${database}/${manifestName}`, [])
  files.create(`${database}/0.log`, [`1 ${id}`])
  files.create(`${database}.commits`, ['1'])
}

export function openDatabase(
  files: FileSystem,
  process: Pick<Process, 'name' | 'perform'>,
  database: string,
): OpenedDatabase {
  const { name, perform } = process
  const lines = recover(
    (path) => files.read(name, `${database}/${path}`, 0),
    [...(files.read(name, database, 0) ?? [])],
  )
  const path = (file: string): string => `${database}/${file}`
  const count = files.open(`${database}.commits`)
  const manifest = files.read(name, path(manifestName), 0)
    ? files.open(path(manifestName))
    : files.create(path(manifestName))
  let log = files.create(path(`${name}.log`))
  let compacting: Promise<void> = Promise.resolve()

  const compact = async (prefix: string): Promise<void> => {
    const { obsolete, table } = await perform(() => {
      const names = files.read(name, database, 0) ?? []
      log = files.create(path(`${prefix}.log`))
      return { obsolete: names.filter((one) => one !== manifestName), table: [...lines] }
    })
    await perform(() => files.create(path(`${prefix}.ldb`), table))
    await perform(() => manifest.versions.push([`${prefix}.ldb`]))
    for (const file of obsolete) await perform(() => files.remove(path(file)))
  }
  const ids = (): Promise<Lines> => perform(() => lines.map((line) => line.split(' ')[1]!))
  const store: Store = {
    scanError: new Promise(() => undefined),
    async commit([write]) {
      const number = lines.length + 1
      await perform(() => {
        lines.push(`${number} ${write!.key}`)
        append(log, lines.at(-1)!)
      })
      await perform(() => count.versions.push([String(number)]))
      if (number % 3 !== 0) return
      compacting = compacting.then(() => compact(`${name}-${number}`)).catch(() => undefined)
    },
    get: ids,
    async *range() {
      for (const id of await ids()) yield [id, true]
    },
    loadAll: async () => new Map([['ids', new Map((await ids()).map((id) => [id, true]))]]),
    copyTo: async () => ({ commits: (await ids()).length, records: 0 }),
    close: () => compacting,
  }
  return { store, commits: lines.length }
}

/** Returns all commits in order. Throws CORRUPT where the real store does. */
function recover(read: (name: string) => Lines | undefined, names: Lines): string[] {
  if (names.length === 0) return []
  const required = (name: string): Lines => {
    const lines = read(name)
    if (!lines) throw new StoreError('CORRUPT', `the database has lost ${name}`)
    return lines
  }
  const sources = [...required(manifestName), ...names.filter((name) => name.endsWith('.log'))]
  const lines = [...new Set(sources.flatMap(required))].toSorted(
    (left, right) => Number.parseInt(left) - Number.parseInt(right),
  )
  const gap = lines.findIndex((line, at) => Number.parseInt(line) !== at + 1)
  if (gap >= 0) throw new StoreError('CORRUPT', `commit ${gap + 1} is missing`)
  return lines
}
