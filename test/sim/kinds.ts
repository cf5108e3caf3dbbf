// Lists the kinds of runs, and the rates of the faults in each.

export interface Faults {
  /** Per thousand messages. */
  readonly loss: number
  readonly doubled: number
  readonly overtaking: number
  readonly delayMsMax: number
  /** The mean time between such events across all sites; 0 means never. */
  readonly crashEveryMs: number
  readonly breakEveryMs: number
  readonly partitionEveryMs: number
  readonly outageEveryMs: number
  /** A site is stopped or cut off from all others for up to six leases. */
  readonly silenceEveryMs: number
  readonly diskFailureEveryMs: number
  /** The disk of one or two sites is restored to an earlier state. */
  readonly restoreEveryMs: number
  readonly garbageEveryMs: number
  /** One direction of a link fails; a link is slow; a clock is set; a site drains. */
  readonly deafEveryMs: number
  readonly slowEveryMs: number
  readonly clockEveryMs: number
  readonly drainEveryMs: number
  /** A record on a disk is corrupt, so no process can start on it. */
  readonly rotEveryMs: number
  /** The share of batches in progress at a crash that are partly written, and later discarded. */
  readonly torn: number
  /** An authority grants allocations, which jobs name; an operator creates a snapshot. */
  readonly grantEveryMs: number
  readonly snapshotEveryMs: number
  /** One site leaves permanently after this time. */
  readonly leaveAfterMs: number
  /** Lost tasks, submissions that schedulers refuse, and failed collections; per thousand. */
  readonly lost: number
  readonly refused: number
  readonly collectFails: number
  readonly stagingFails: number
  /** Restarts that change the clock, the price or the credit limit. */
  readonly changes: number
  /** Crashes after which a standby on another machine takes over; per thousand. */
  readonly takeovers: number
}

interface Kind {
  readonly name: string
  readonly faults: Partial<Faults>
}

export const kinds: readonly Kind[] = [
  { name: 'calm', faults: {} },
  {
    name: 'lossy',
    faults: {
      loss: 150,
      doubled: 80,
      overtaking: 300,
      delayMsMax: 400,
      breakEveryMs: 30_000,
    },
  },
  {
    name: 'crashes',
    faults: {
      crashEveryMs: 8_000,
      diskFailureEveryMs: 120_000,
      changes: 150,
      clockEveryMs: 60_000,
      drainEveryMs: 90_000,
    },
  },
  {
    name: 'partitions',
    faults: {
      partitionEveryMs: 40_000,
      breakEveryMs: 30_000,
      deafEveryMs: 20_000,
      slowEveryMs: 25_000,
      loss: 20,
      delayMsMax: 150,
    },
  },
  {
    name: 'schedulers',
    faults: { outageEveryMs: 30_000, lost: 120, refused: 60, collectFails: 60, stagingFails: 150 },
  },
  {
    name: 'restores',
    faults: {
      restoreEveryMs: 40_000,
      rotEveryMs: 90_000,
      crashEveryMs: 40_000,
      breakEveryMs: 60_000,
      partitionEveryMs: 60_000,
      loss: 30,
      doubled: 30,
      overtaking: 100,
      delayMsMax: 150,
    },
  },
  {
    name: 'liars',
    faults: { loss: 20, doubled: 20, delayMsMax: 150, breakEveryMs: 60_000, crashEveryMs: 60_000 },
  },
  {
    name: 'all',
    faults: {
      restoreEveryMs: 120_000,
      rotEveryMs: 240_000,
      loss: 80,
      doubled: 60,
      overtaking: 200,
      delayMsMax: 300,
      crashEveryMs: 15_000,
      breakEveryMs: 30_000,
      partitionEveryMs: 40_000,
      outageEveryMs: 60_000,
      diskFailureEveryMs: 200_000,
      garbageEveryMs: 4_000,
      deafEveryMs: 60_000,
      slowEveryMs: 60_000,
      clockEveryMs: 90_000,
      drainEveryMs: 120_000,
      lost: 60,
      refused: 30,
      collectFails: 30,
      stagingFails: 80,
      changes: 250,
    },
  },
]

/** These run only on request, so that the kind of each seed stays the same. */
export const askedKinds: typeof kinds = [
  // A disconnected host starts its tasks whenever it can, so this kind has no partitions.
  {
    name: 'deadlines',
    faults: {
      loss: 30,
      doubled: 30,
      overtaking: 100,
      delayMsMax: 200,
      lost: 60,
      collectFails: 30,
    },
  },
  {
    name: 'allowances',
    faults: {
      crashEveryMs: 15_000,
      diskFailureEveryMs: 60_000,
      clockEveryMs: 60_000,
      changes: 250,
      loss: 50,
      doubled: 50,
      overtaking: 100,
      delayMsMax: 200,
      breakEveryMs: 30_000,
      lost: 60,
      refused: 30,
      collectFails: 30,
      stagingFails: 50,
    },
  },
  {
    name: 'tokens',
    faults: {
      crashEveryMs: 15_000,
      diskFailureEveryMs: 60_000,
      partitionEveryMs: 60_000,
      changes: 250,
      loss: 50,
      doubled: 50,
      overtaking: 100,
      delayMsMax: 200,
      lost: 60,
      refused: 30,
      stagingFails: 50,
    },
  },
  {
    name: 'sources',
    faults: {
      crashEveryMs: 30_000,
      loss: 50,
      doubled: 50,
      overtaking: 100,
      delayMsMax: 200,
      breakEveryMs: 30_000,
      stagingFails: 50,
    },
  },
  { name: 'defects', faults: { crashEveryMs: 90_000, loss: 20, doubled: 50, overtaking: 100 } },
  {
    name: 'platforms',
    faults: { crashEveryMs: 30_000, loss: 100, doubled: 50, overtaking: 100, breakEveryMs: 30_000 },
  },
]

/** Also run only on request. They have the faults of the seed's own kind, except for the calm one. */
export const rentalKinds: readonly string[] = ['rentals', 'calm-rentals', 'interruptible']
