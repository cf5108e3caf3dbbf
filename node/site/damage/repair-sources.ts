// Lists the places from which the daemon repairs ledger entries: the directories that the
// administrator names, the logs of other sites, and the latest backup.

import { existsSync } from 'node:fs'
import { readFile, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { isRetired } from '../../../protocol/machine/ledger/credit-limits.ts'
import { directionKey, openHead } from '../../../protocol/rules/ledger/tables.ts'
import { storedCopy, tiledCopy, type LogCopy } from '../../ledger/damage/log-copies.ts'
import { remoteLog } from '../../ledger/remote-log.ts'
import { viewOf } from '../../loop/tables.ts'
import type { Network } from '../../net/interface.ts'
import { openReadOnly } from '../../store/damage/salvage.ts'
import { clock } from '../../system/clock.ts'
import { codeOf } from '../../system/failure.ts'
import { readLastBackup } from '../last-backup.ts'
import { databaseName } from '../open-site.ts'

interface SourceParts {
  readonly directory: string
  readonly tables: Tables
  readonly network: Pick<Network, 'fetch'>
  readonly signal: AbortSignal
}

/** A slow site must not keep the repair from the other copies. */
const siteMsMax = 10 * 60_000

export function* repairCopies(
  parts: SourceParts,
  { named, likely }: { readonly named: readonly string[]; readonly likely: readonly SiteName[] },
): Iterable<LogCopy> {
  for (const path of named) yield directoryCopy(parts, path)
  const view = viewOf(parts.tables)
  const own = openHead(view).site
  const partners = Array.from(view.entries('ledgerMembers'), ([site]) => site as SiteName).filter(
    (site) =>
      view.get('ledgerDirections', directionKey(site, own)) ??
      view.get('ledgerDirections', directionKey(own, site)),
  )
  for (const site of new Set([...likely, ...partners])) {
    if (site === own || isRetired(view, site) || parts.signal.aborted) continue
    const signal = AbortSignal.any([parts.signal, clock.deadline(siteMsMax)])
    yield tiledCopy(remoteLog(parts.network, site, { signal }))
  }
  const backup = readLastBackup(parts.directory)
  if (backup) yield directoryCopy(parts, backup.target)
}

function directoryCopy({ directory, signal }: SourceParts, name: string): LogCopy {
  const [source, scratch] = [join(name, databaseName), join(directory, '.repairing')]
  const read = async (path: string, bytesMax: number): Promise<Uint8Array | undefined> => {
    try {
      const stats = await stat(join(name, path))
      return stats.isFile() && stats.size <= bytesMax
        ? await readFile(join(name, path), { signal })
        : undefined
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') throw error
      return undefined
    }
  }
  if (!existsSync(source)) return tiledCopy({ name, read })
  return {
    name,
    async open() {
      let store: Awaited<ReturnType<typeof openReadOnly>> | undefined
      const close = async (): Promise<void> => {
        await store?.close()
        await rm(scratch, { recursive: true, force: true })
      }
      try {
        store = await openReadOnly({ source, scratch, signal })
        return { ...(await storedCopy(name, store).open()), close }
      } catch (error) {
        await close()
        throw error
      }
    },
  }
}
