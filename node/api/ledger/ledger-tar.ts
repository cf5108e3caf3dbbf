// Streams the site's ledger as a tar archive with the same files as `gridnode billing ledger export`, for
// auditors who have no account on the machine.
//
// Invariant: the head is signed first, and all other files describe the log up to that head.

import { open } from 'node:fs/promises'
import { tilePath, tilesFor } from '../../../protocol/base/tiles.ts'
import { decisionsHeadName } from '../../../protocol/rules/ledger/decisions-head.ts'
import { decisionsName } from '../../../protocol/rules/ledger/decisions.ts'
import { exportTimeName } from '../../../protocol/rules/ledger/export-time.ts'
import type { LiveLog } from '../../ledger/live-log.ts'
import { tarEnd, tarHead, tarPadding } from '../../packing/tar.ts'
import { prunedName, snapshotsName } from '../../store/ledger-export.ts'
import type { SnapshotFiles } from '../../store/snapshot-files.ts'
import { clock } from '../../system/clock.ts'
import { ownLogFile } from './site-log.ts'

export async function* ledgerTar({
  liveLog,
  snapshots,
}: {
  readonly liveLog: Pick<LiveLog, 'self' | 'file' | 'exportHead'>
  readonly snapshots: Pick<SnapshotFiles, 'sizes' | 'pathOf'>
}): AsyncGenerator<Uint8Array, void, undefined> {
  // Waits until a daemon that has just started may publish its head.
  await ownLogFile(liveLog, 'checkpoint')
  const { head, note, time } = await liveLog.exportHead()
  const { size } = head.frontier
  const now = clock.now()
  yield* entry('checkpoint', Buffer.from(note))
  if (time !== undefined) yield* entry(exportTimeName, Buffer.from(time))
  for (const path of [decisionsHeadName, decisionsName]) {
    const file = await liveLog.file(path)
    if (file) yield* entry(path, file.bytes)
  }
  const pruned = await liveLog.file(prunedName)
  if (pruned) {
    yield* entry(prunedName, pruned.bytes)
    for (const one of snapshots.sizes()) if (one <= size) yield* snapshotEntry(one)
  }
  for (const path of tilesFor({ from: 0, size }).map(tilePath)) {
    // Pruned entries are available only in an earlier export.
    const file = await liveLog.file(path)
    if (file) yield* entry(path, file.bytes)
  }
  yield tarEnd

  function headOf(path: string, sizeBytes: number): Uint8Array {
    return tarHead({ path: `${liveLog.self}/${path}`, sizeBytes, executable: false }, now)
  }

  function* entry(path: string, bytes: Uint8Array): Generator<Uint8Array> {
    yield headOf(path, bytes.length)
    yield bytes
    yield tarPadding(bytes.length)
  }

  /** A snapshot may have gigabytes. */
  async function* snapshotEntry(index: number): AsyncGenerator<Uint8Array> {
    const path = snapshots.pathOf(index)
    if (path === undefined) return
    const file = await open(path)
    try {
      const { size: sizeBytes } = await file.stat()
      yield headOf(`${snapshotsName}/${index}`, sizeBytes)
      yield* file.createReadStream({ autoClose: false })
      yield tarPadding(sizeBytes)
    } finally {
      await file.close()
    }
  }
}
