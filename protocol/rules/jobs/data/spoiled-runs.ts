// [HOST-6] Defines the causes at a host for which a run does not count, whatever its exit code.

export const spoiledTexts = {
  recorder: 'was obstructed by the recorder of its file accesses',
  space: 'ran out of disk space or quota',
  network: 'was stopped before it used the network',
  file: 'was stopped before it read a private file',
} as const

export type Spoiler = keyof typeof spoiledTexts

/** [OUTSIDE-1] Returns a clause that follows "it". */
export function blockedText(peer: string): string {
  return (
    `was stopped before it reached ${peer}; to allow that, add '#GRID --network=allow', ` +
    "or if the job needs no network, '#GRID --network=none'"
  )
}

/** [MISS-10] Returns the least cost of recording that counts. Nodes differ in speed by more. */
export function notableCostMs(ranMs: number): number {
  return Math.max(1_000, ranMs / 20)
}
