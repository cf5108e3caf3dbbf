// Brings the records of the chunk store up to date. Up to 0.3.0, the chunks that an owner retains were
// listed in files. Later releases lacked a total, and named the owner of site layers like a tranche.
//
// The files stay, because restoring a backup of that time needs them. An owner whose import is
// repeated lists a chunk twice, which the store allows.

import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseHash } from '../../protocol/base/ids.ts'
import type { Write } from '../../protocol/base/tables.ts'
import type { SpoolTotals } from '../../protocol/machine/model/spool-records.ts'
import { openChunkIndex } from '../staging/spool/chunk-index.ts'
import { openChunkOwners, ownerPattern } from '../staging/spool/chunk-owners.ts'
import { openRecordBuffer } from '../staging/spool/record-buffer.ts'
import { resident } from '../store/stored-records.ts'
import { clock } from '../system/clock.ts'
import { ignoreAbsent } from '../system/failure.ts'
import { spoolDirectories } from './job-data.ts'
import type { DatabaseStep, MigratingDatabase } from './step.ts'

const [formerLayersOwner, layersOwner] = ['stage-site-layers', 'site-layers']

export const spoolRecords: DatabaseStep = {
  name: 'spool-records',
  layout: 6,
  async run(database) {
    const totals = (await database.get('spoolTotals', 'totals')) as SpoolTotals | undefined
    if (totals) await sumRetained(database, totals)
    if (!totals?.isImported) await importOwners(database)
    await renameLayersOwner(database)
  },
}

async function sumRetained(database: MigratingDatabase, totals: SpoolTotals): Promise<void> {
  let retainedBytes = 0
  for await (const [, { references, sizeBytes }] of resident(database, 'spoolChunks'))
    if (references > 0) retainedBytes += sizeBytes
  await database.commit([
    { table: 'spoolTotals', key: 'totals', value: { ...totals, retainedBytes } },
  ])
}

/** Reads the files `owners/NAME`, `owners/NAME~2` and so on. The store then indexes the chunks. */
async function importOwners(database: MigratingDatabase): Promise<void> {
  const records = openRecordBuffer(database)
  const index = await openChunkIndex(records)
  const owners = openChunkOwners({ records, index, now: () => clock.now() })
  for (const spool of await spoolDirectories(database.directory)) {
    const directory = join(spool, 'owners')
    for (const name of (await readdir(directory).catch(ignoreAbsent)) ?? []) {
      const [path, owner] = [join(directory, name), name.replace(/~.*/s, '')]
      if (!ownerPattern.test(owner)) continue
      const lines = (await readFile(path, 'utf8')).split('\n').filter((line) => line !== '')
      const hashes = lines.flatMap((line) => parseHash(line) ?? [])
      if (hashes.length < lines.length) database.report(`skipped invalid chunk hashes in ${path}`)
      await owners.retain(owner, hashes)
    }
  }
  await records.flush()
}

async function renameLayersOwner(database: MigratingDatabase): Promise<void> {
  const writes: Write[] = []
  for (const table of ['spoolOwners', 'spoolOwnerPages']) {
    // `0` follows the slash in the key of a page.
    const found = database.range(table, formerLayersOwner, `${formerLayersOwner}0`)
    for await (const [key, value] of found) {
      const renamed = key.replace(formerLayersOwner, layersOwner)
      writes.push({ table, key, value: undefined }, { table, key: renamed, value })
    }
  }
  await database.commit(writes)
}
