// Reads ledger files from the daemon, or from directories and archives that the user drops on the
// page.

import type { LogFiles } from '../../../../protocol/accounting/verify/log-files.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import { call, Refused } from '../shared/session.ts'

/** Returns a site's ledger files, read live through the local daemon. */
export function siteFiles(site: string): LogFiles {
  return {
    name: `${site} (live)`,
    isLive: true,
    async read(path, bytesMax) {
      const bytes = await call('GET /v1/sites/:site/log', { site, query: { path } }).catch(
        (error: unknown) => {
          if (error instanceof Refused && error.code === 'not_found') return undefined
          throw error
        },
      )
      return bytes?.subarray(0, bytesMax + 1)
    },
  }
}

/**
 * Returns whether a site's ledger is reachable. Unreachable sites are skipped and listed in the
 * report.
 */
export function isReachable(site: string): Promise<boolean> {
  return siteFiles(site)
    .read('checkpoint', 1)
    .then(
      (bytes) => bytes !== undefined,
      () => false,
    )
}

interface Named {
  readonly path: string
  readonly file: Blob
}

const filesMax = 200_000

/**
 * Finds the ledgers among the files: every directory with a checkpoint or entries, as written by
 * `gridnode billing ledger export`.
 */
export async function ledgersIn(given: readonly Named[]): Promise<readonly LogFiles[]> {
  const files = new Map<string, Blob>()
  for (const { path, file } of given) {
    const all = /\.(tar|tgz|tar\.gz)$/.test(path) ? await filesOfTar(file) : [{ path, file }]
    for (const one of all) files.set(one.path.replace(/^(\.?\/)+/, ''), one.file)
    if (files.size > filesMax) throw new Error(`more than ${filesMax} files; select fewer ledgers`)
  }
  const ledgerFile = /^(|.*\/)(?:checkpoint$|decided$|tile\/entries\/)/
  const directories = [
    ...new Set([...files.keys()].flatMap((path) => ledgerFile.exec(path)?.[1] ?? [])),
  ].toSorted()
  if (directories.length === 0) {
    return [
      {
        name: given[0]?.path.split('/')[0] ?? 'nothing',
        read: () => Promise.resolve(undefined),
      },
    ]
  }
  const bytesOf = cacheFiles(files)
  return directories.map((directory) => ({
    name: directory.replace(/\/$/, '') || 'the ledger',
    async read(path, bytesMax) {
      const bytes = await bytesOf(directory + path, bytesMax + 1)
      return bytes?.subarray(0, bytesMax + 1)
    },
  }))
}

const smallBytes = 1024 * 1024
const cachedFilesMax = 64

/** Caches small files, because an audit reads them repeatedly and each disk read is slow. */
function cacheFiles(files: ReadonlyMap<string, Blob>) {
  const known = new Map<string, Promise<Uint8Array>>()
  return async (path: string, bytes: number): Promise<Uint8Array | undefined> => {
    const cached = known.get(path)
    if (cached) return cached
    const file = files.get(path)
    if (!file) return undefined
    const read = async (part: Blob) => new Uint8Array(await part.arrayBuffer())
    if (file.size > smallBytes) return read(file.slice(0, bytes))
    if (known.size >= cachedFilesMax) known.clear()
    const found = read(file)
    known.set(path, found)
    return found
  }
}

/** Lists the dropped files, including the contents of directories recursively. */
export async function filesDropped(items: DataTransferItemList): Promise<readonly Named[]> {
  // The browser invalidates the list after the first await.
  const entries = [...items].flatMap((item) => item.webkitGetAsEntry() ?? [])
  const found: Named[] = []
  const walk = async (entry: FileSystemEntry): Promise<void> => {
    if (found.length > filesMax) return
    const path = entry.fullPath.slice(1)
    if (entry.isFile) {
      const file = await new Promise<File>((resolve, reject) => {
        ;(entry as FileSystemFileEntry).file(resolve, reject)
      })
      found.push({ path, file })
      return
    }
    const reader = (entry as FileSystemDirectoryEntry).createReader()
    for (;;) {
      const some = await new Promise<FileSystemEntry[]>((resolve, reject) => {
        reader.readEntries(resolve, reject)
      })
      if (some.length === 0) return
      for (const one of some) await walk(one)
    }
  }
  for (const entry of entries) await walk(entry)
  return found
}

const blockBytes = 512
const tarBytesMax = 4 * 1024 ** 3

/** Lists the regular files in a tar archive, which may be compressed with gzip. */
async function filesOfTar(packed: Blob): Promise<readonly Named[]> {
  const head = new Uint8Array(await packed.slice(0, 2).arrayBuffer())
  const isZipped = head[0] === 0x1f && head[1] === 0x8b
  const tar = isZipped
    ? await new Response(packed.stream().pipeThrough(new DecompressionStream('gzip'))).blob()
    : packed
  if (tar.size > tarBytesMax)
    throw new Error('the archive is too large; drop the extracted directory instead')
  const found: Named[] = []
  let longName = ''
  for (let at = 0; at + blockBytes <= tar.size && found.length <= filesMax;) {
    const header = new Uint8Array(await tar.slice(at, at + blockBytes).arrayBuffer())
    const text = (from: number, length: number): string =>
      new TextDecoder().decode(header.subarray(from, from + length)).replace(/\0.*$/s, '')
    const [name, prefix, kind] = [text(0, 100), text(345, 155), text(156, 1)]
    if (name === '') break
    const size = Number.parseInt(text(124, 12), 8) || 0
    const content = tar.slice(at + blockBytes, at + blockBytes + size)
    at += blockBytes * (1 + Math.ceil(size / blockBytes))
    if (kind === 'L') {
      longName = (await content.slice(0, limits.pathBytes).text()).replace(/\0/g, '')
    } else {
      const path = longName || (prefix === '' ? name : `${prefix}/${name}`)
      if (kind === '' || kind === '0') found.push({ path, file: content })
      longName = ''
    }
  }
  return found
}
