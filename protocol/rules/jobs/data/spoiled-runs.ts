// [HOST-6] Defines the causes at a host for which a run does not count, whatever its exit code.

export const spoiledTexts = {
  recorder: 'was obstructed by the recorder of its file accesses',
  space: 'ran out of disk space or quota',
} as const

export type Spoiler = keyof typeof spoiledTexts

/** [MISS-10] Returns the least cost of recording that counts. Nodes differ in speed by more. */
export function notableCostMs(ranMs: number): number {
  return Math.max(1_000, ranMs / 20)
}
