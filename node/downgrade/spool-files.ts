// Writes the spool's records as the files that 0.3.0 reads: one for each small chunk, and lists of
// hashes for each owner. It changes no record, so this version can still use the site if it fails.

import { mkdir, readdir, rm, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { diskBudgetOf } from '../store/disk-budget.ts'
import type { Store } from '../store/level.ts'
import { syncDirectory } from '../system/files.ts'
import { inParallel } from '../system/parallel.ts'
import { find, resident } from './records.ts'

const concurrency = 16
/** The disk space of a small file, and an ample estimate for a record that is moved. */
const [fileBytes, recordBytes] = [4_096, 1_024]

export async function writeSpoolFiles(store: Store, directory: string): Promise<void> {
  if (!(await hasRecords(store))) return
  const spool = join(directory, 'chunks')
  const [chunks, owners] = [join(spool, 'chunks'), join(spool, 'owners')]
  // Without this mark, this version removes the duplicate chunks at its next start.
  await rm(join(spool, 'closed'), { force: true })
  await rm(owners, { recursive: true, force: true })
  for (const path of [chunks, owners]) await mkdir(path, { recursive: true, mode: 0o700 })
  const options = { mode: 0o600, flush: true }
  await inParallel(smallChunks(store), concurrency, async (hash) => {
    const group = join(chunks, hash.slice(0, 2))
    await mkdir(group, { recursive: true, mode: 0o700 })
    const contents = (await find(store, 'spoolContents', hash))!
    await writeFile(join(group, hash), Buffer.from(contents, 'base64'), options)
  })
  await inParallel(
    resident(store, 'spoolOwners'),
    concurrency,
    async ([owner, { pages, hashes }]) => {
      let files = 0
      for (let at = 0; at <= pages; at++) {
        const page = at === pages ? hashes : await find(store, 'spoolOwnerPages', `${owner}/${at}`)
        if (!page?.length) continue
        const name = ++files === 1 ? owner : `${owner}~${files}`
        await writeFile(join(owners, name), `${page.join('\n')}\n`, options)
      }
    },
  )
  for (const group of await readdir(chunks)) syncDirectory(join(chunks, group))
  for (const path of [chunks, owners, spool]) syncDirectory(path)
}

/** Estimates how much more free disk space the conversion needs; 0 if there is enough. */
export async function missingBytes(store: Store, directory: string): Promise<number> {
  if (!(await hasRecords(store))) return 0
  const disk = await statfs(directory)
  let bytes = diskBudgetOf(disk).reserveBytes
  for await (const _ of smallChunks(store)) bytes += fileBytes
  for await (const [, { pages }] of resident(store, 'spoolOwners'))
    bytes += (1 + 3 * pages) * fileBytes
  for await (const [, { records }] of resident(store, 'archivedTables'))
    bytes += records * recordBytes
  return Math.max(0, bytes - disk.bavail * disk.bsize)
}

/** Before the import and after the export, the files are authoritative. */
async function hasRecords(store: Store): Promise<boolean> {
  return (await find(store, 'spoolTotals', 'totals'))?.isImported === true
}

/** Chunks without an owner are only a cache, and are omitted. */
async function* smallChunks(store: Store): AsyncIterable<string> {
  for await (const [hash, { isFile, sizeBytes, references }] of resident(store, 'spoolChunks')) {
    if (!isFile && sizeBytes > 0 && references > 0) yield hash
  }
}
