// Records the load, price and free cores of the federation's sites: every five minutes for two
// days, and hourly for 90 days. For this site it also records pending tasks, bid outcomes and
// finished tasks.
//
// Invariants: the history is one file of at most 2.9 MB, with one row for each of 64 sites and two
// more for this one. The site also works without the file.

import { constants } from 'node:fs'
import { open, type FileHandle } from 'node:fs/promises'
import type { HistoryPoint, HistoryResponse, OwnPoint } from '../../../protocol/api/console.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { isBuyerOnly } from '../../../protocol/rules/market/offer.ts'
import { sorted } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { writeAll } from '../../system/write-all.ts'
import {
  nameBytes,
  readPoint,
  readRing,
  rings,
  ringSince,
  rowBytes,
  slotOf,
  writePoint,
  type Numbers,
  type RingPoint,
} from './history-rings.ts'
import { askedCoreHour } from './prices-view.ts'

/** The current values of a site. */
export interface HistorySample {
  readonly site: string
  /** Fraction of busy cores, in thousandths. */
  readonly loadPermille: number
  readonly coresFree: number
  /** Microcredits. */
  readonly coreHour: bigint
}

/** The currently pending tasks, and the outcomes of calls and tasks since the last sample. */
export type OwnSample = Omit<OwnPoint, 'epochMs'>

export interface History {
  /** Records the values of `sample` and `own`. Runs automatically every five minutes. */
  take(): Promise<void>
  /** Returns this site's own statistics up to now. */
  readOwn(fromEpochMs: number): Promise<readonly OwnPoint[]>
  /** Returns undefined if the site has no history. */
  read(
    site: string,
    fromEpochMs: number,
    untilEpochMs: number,
  ): Promise<HistoryResponse | undefined>
  stop(): Promise<void>
}

export const historyName = 'history'
const rowsMax = 64
/** These rows follow the site rows. */
const ownRows = [rowsMax, rowsMax + 1] as const
const firstMs = 15_000

/** Samples all sites with a current offer, this one first. */
export function historySamples(tables: Tables, own: SiteName, epochMs: number): HistorySample[] {
  const all = sorted(tables, 'offers')
    .filter(([site, { expiresEpochMs }]) => site === own || expiresEpochMs > epochMs)
    .filter(([, { offer }]) => !isBuyerOnly(offer))
    .map(([site, { offer }]) => ({
      site,
      loadPermille:
        offer.cores_total === 0
          ? 0
          : Math.round((1 - offer.cores_free / offer.cores_total) * 1_000),
      coresFree: offer.cores_free,
      coreHour: BigInt(askedCoreHour(offer, own, epochMs)),
    }))
  return [...all.filter(({ site }) => site === own), ...all.filter(({ site }) => site !== own)]
}

export function openHistory(parts: {
  readonly path: string
  readonly logger: Pick<Logger, 'warn'>
  readonly now?: () => number
  /** Sites beyond the first 64 are omitted until a recorded site has been absent for 90 days. */
  sample(): readonly HistorySample[]
  own?(): OwnSample
}): History {
  const { path, logger, now = () => clock.now() } = parts
  let opening: Promise<{ file: FileHandle; rows: Map<string, number> }> | undefined
  let isReported = false
  /** Serializes access to the file. */
  let last: Promise<unknown> = Promise.resolve()
  const serialize = <T>(work: () => Promise<T>): Promise<T> => {
    const next = last.then(work)
    last = next.catch(() => undefined)
    return next
  }

  const opened = () =>
    (opening ??= openRows(path).catch((error: unknown) => {
      opening = undefined
      throw error
    }))

  const takeOwn = async (file: FileHandle): Promise<void> => {
    const sample = parts.own?.()
    if (sample) await writeOwnSample(file, sample, now())
  }

  const take = (): Promise<void> =>
    serialize(async () => {
      const { file, rows } = await opened()
      const at = now()
      await takeOwn(file)
      const samples = parts.sample()
      const known = new Set(samples.map(({ site }) => site))
      let isFull = false
      for (const sample of samples) {
        let row = rows.get(sample.site)
        if (row === undefined && !isFull) {
          row = await freeRow(file, rows, known, at)
          if (row !== undefined) await nameRow(file, rows, row, sample.site)
          isFull = row === undefined
        }
        if (row !== undefined) await writeSample(file, row, sample, at)
      }
      isReported = false
    }).catch((error: unknown) => {
      if (!isReported)
        logger.warn('cannot record the load and price history', {
          error: messageOf(error),
        })
      isReported = true
    })

  const first = clock.after(firstMs, () => void take())
  const timer = clock.every(rings[0].stepMs, () => void take())
  return {
    take,
    read: (site, fromEpochMs, untilEpochMs) =>
      serialize(async () => {
        const { file, rows } = await opened()
        const row = rows.get(site)
        if (row === undefined) return undefined
        const ring = ringSince(fromEpochMs, now())
        const points = await readRing(file, row, ring, now())
        return {
          site,
          stepSeconds: ring.stepMs / 1_000,
          points: points
            .map(pointOf)
            .filter(({ epochMs }) => epochMs >= fromEpochMs && epochMs <= untilEpochMs),
        }
      }),
    readOwn: (fromEpochMs) =>
      serialize(async () => {
        const { file } = await opened()
        await takeOwn(file)
        const ring = ringSince(fromEpochMs, now())
        const [first, second] = await Promise.all(
          ownRows.map((row) => readRing(file, row, ring, now())),
        )
        const work = new Map(second!.map(({ epochMs, numbers }) => [epochMs, numbers]))
        return first!
          .filter(({ epochMs }) => epochMs >= fromEpochMs)
          .map(({ epochMs, numbers }) =>
            ownPointOf(epochMs, numbers, work.get(epochMs) ?? [0, 0, 0]),
          )
      }),
    async stop() {
      first.stop()
      timer.stop()
      // Also record the tasks that finished since the last sample.
      if (opening)
        await serialize(async () => takeOwn((await opened()).file)).catch(() => undefined)
      await last
      await (await opening?.catch(() => undefined))?.file.close()
    },
  }
}

async function openRows(path: string): Promise<{ file: FileHandle; rows: Map<string, number> }> {
  await using onError = new AsyncDisposableStack()
  const file = onError.use(await open(path, constants.O_RDWR | constants.O_CREAT, 0o600))
  const rows = new Map<string, number>()
  for (let row = 0; row < rowsMax; row++) {
    const name = Buffer.alloc(nameBytes)
    const { bytesRead } = await file.read(name, 0, nameBytes, row * rowBytes)
    if (bytesRead === 0) break
    const site = name.toString('latin1').replace(/\0+$/, '')
    if (site !== '') rows.set(site, row)
  }
  onError.move()
  return { file, rows }
}

/**
 * Returns an unused row, or else that of a departed site whose history has expired. Returns
 * undefined if all rows are in use.
 */
async function freeRow(
  file: FileHandle,
  rows: Map<string, number>,
  known: ReadonlySet<string>,
  at: number,
): Promise<number | undefined> {
  const taken = new Set(rows.values())
  for (let row = 0; row < rowsMax; row++) if (!taken.has(row)) return row
  for (const [site, row] of rows) {
    if (!known.has(site) && (await readRing(file, row, rings[1], at)).length === 0) return row
  }
  return undefined
}

/** Clears a row and assigns it to a site. */
async function nameRow(
  file: FileHandle,
  rows: Map<string, number>,
  row: number,
  site: string,
): Promise<void> {
  const empty = Buffer.alloc(rowBytes)
  empty.write(site, 'latin1')
  await writeAll(file, empty, row * rowBytes)
  for (const [before, its] of rows) if (its === row) rows.delete(before)
  rows.set(site, row)
}

function pointOf({ epochMs, numbers }: RingPoint): HistoryPoint {
  const [loadPermille, coresFree, coreHour] = numbers
  return { epochMs, loadPermille, coresFree, coreHour: String(coreHour) }
}

async function writeSample(
  file: FileHandle,
  row: number,
  sample: HistorySample,
  epochMs: number,
): Promise<void> {
  const [fine, coarse] = rings
  const { loadPermille, coresFree, coreHour } = sample
  await writePoint(file, row, fine, {
    epochMs,
    numbers: [loadPermille, coresFree, Number(coreHour)],
  })
  const hour = slotOf(coarse, epochMs)
  const ofHour = (await readRing(file, row, fine, epochMs)).filter(
    (point) => slotOf(coarse, point.epochMs) === hour,
  )
  const mean = (at: 0 | 1 | 2): number =>
    Math.round(
      ofHour.reduce((sum, { numbers }) => sum + numbers[at], 0) / Math.max(1, ofHour.length),
    )
  await writePoint(file, row, coarse, { epochMs, numbers: [mean(0), mean(1), mean(2)] })
}

function ownPointOf(
  epochMs: number,
  [tasksWaiting, callsWon, callsLost]: Numbers,
  [tasksOwn, tasksOfOthers, tasksLost]: Numbers,
): OwnPoint {
  return { epochMs, tasksWaiting, callsWon, callsLost, tasksOwn, tasksOfOthers, tasksLost }
}

/**
 * Merges a sample into its slots: the maximum of pending tasks, and the sum of the other counts.
 */
async function writeOwnSample(file: FileHandle, sample: OwnSample, epochMs: number): Promise<void> {
  const { tasksWaiting, callsWon, callsLost, tasksOwn, tasksOfOthers, tasksLost } = sample
  for (const ring of rings) {
    const [first, second] = [
      (await readPoint(file, ownRows[0], ring, epochMs)) ?? [0, 0, 0],
      (await readPoint(file, ownRows[1], ring, epochMs)) ?? [0, 0, 0],
    ]
    await writePoint(file, ownRows[0], ring, {
      epochMs,
      numbers: [Math.max(first[0], tasksWaiting), first[1] + callsWon, first[2] + callsLost],
    })
    await writePoint(file, ownRows[1], ring, {
      epochMs,
      numbers: [second[0] + tasksOwn, second[1] + tasksOfOthers, second[2] + tasksLost],
    })
  }
}
